"""Tests a user's own rabbitmq.conf lines."""

from random import Random

import pytest
from eco2 import RabbitMQ

from infra.library.engine.errors import SettingsError
from infra.library.rabbitmq.config_file import format_config
from tests.common.recording import record
from tests.common.stacks import PINNED


def test_additional_config_adds_and_overrides_lines() -> None:
    stack = record(lambda: RabbitMQ("mq", cluster=PINNED, additional_config="channel_max = 256\nnet_ticktime = 60"))
    lines = stack.one("RabbitmqCluster", "mq").spec["rabbitmq"]["additionalConfig"].splitlines()
    assert {"channel_max = 256", "consumer_timeout = 1800000"} <= set(lines)
    assert [line for line in lines if line.startswith("net_ticktime")] == ["net_ticktime = 60"]


def test_additional_config_ignores_layout_and_comments() -> None:
    random = Random(1)
    for _ in range(200):
        settings = {f"a.b_{random.randrange(9)}": random.choice(["1", "cn=a, dc=b", "'x # y'"]) for _ in range(4)}
        text = random.choice(["", "\ufeff"])
        for key, value in settings.items():
            space = random.choice(["", "  ", "\t"])
            text += space.join(["", key, "=", value, random.choice(["\n", "\r\n", "\n\n  # a comment\n"])])
        assert format_config({}, text) == format_config(settings, "")


@pytest.mark.parametrize("line", ["secret", "secret =", "= secret", "key: secret", "[secret]"])
def test_malformed_line_is_refused_without_its_text(line: str) -> None:
    with pytest.raises(SettingsError, match="Line 2 of additional_config") as refusal:
        format_config({}, f"a = 1\n{line}")
    assert "secret" not in str(refusal.value)


def test_additional_config_must_be_a_string() -> None:
    with pytest.raises(SettingsError, match=r"must be a string .* \(got dict\)"):
        format_config({}, {"channel_max": 256})
