"""Tests which RabbitMQ versions are rejected, for new brokers and for brokers with data."""

import random

import pytest

from eco2._routing.versions import rabbitmq_image_version
from infra.library.engine.errors import SettingsError
from infra.library.rabbitmq.cluster import check_update
from infra.library.rabbitmq.versions import find_upgrade_problem
from tests.common.recording import Recording
from tests.common.stacks import run_stack

DIGEST = f"@sha256:{'4' * 64}"


def update(old: str, new: str) -> None:
    before, after = ({"kind": "RabbitmqCluster", "spec": {"image": f"rabbitmq{name}"}} for name in (old, new))
    check_update(before, after)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (":4.0.5", ":4.2.5"),
        (":4.1.1-management", ":4.2.9-management"),
        (":4.2.6", ":4.2.9"),
        (":4.2.9", ":4.2.8"),
        (":4.2.9", ":4.3-management"),
        (":4.3.99", DIGEST),
        (":0123456789ab", ":4.3.6"),
    ],
)
def test_supported_or_unknown_upgrade_is_allowed(old: str, new: str) -> None:
    assert (
        find_upgrade_problem(rabbitmq_image_version(f"rabbitmq{old}"), rabbitmq_image_version(f"rabbitmq{new}")) == ""
    )
    update(old, new)


@pytest.mark.parametrize(
    ("old", "new", "sentence"),
    [
        (":4.1.1-management", f":4.3.6-management{DIGEST}", "from 4.1 to 4.3 in one step. Update to the newest 4.2.x"),
        (":4.0.5", ":4.10", "newest 4.2.x first"),
        (":3.12.14", ":4.3.6", "newest 3.13.x first"),
        (":4.2.9", ":4.1.1", "cannot go back from 4.2 to 4.1"),
    ],
)
def test_unsupported_version_change_is_rejected_with_fix(old: str, new: str, sentence: str) -> None:
    with pytest.raises(SettingsError, match=sentence):
        update(old, new)


@pytest.mark.parametrize(("version", "mended"), [("4.2.6", "4.2.7"), ("4.3.0", "4.3.1")])
def test_versions_that_break_dead_letter_listing_are_rejected(version: str, mended: str) -> None:
    with pytest.raises(SettingsError, match=f"Use {mended} or later"):
        run_stack("dev", rabbitmqImage=f"rabbitmq:{version}-management")


@pytest.mark.parametrize(
    ("old", "new", "count"),
    [
        (":4.2.9", ":4.4.0", 1),
        (":4.3.6", ":4.4", 1),
        (":4.3.7", ":4.4.0", 0),
        (":4.2.9", ":4.3.8", 0),
        (":4.4", ":4.4", 0),
    ],
)
def test_upgrade_across_the_erlang_change_warns(
    old: str, new: str, count: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    warnings = []
    monkeypatch.setattr("pulumi.log.warn", warnings.append)
    update(old, new)
    assert ["Update to 4.3.7" in warning for warning in warnings] == [True] * count


def test_feature_flags_are_enabled_automatically(each_stack: Recording) -> None:
    assert each_stack.one("RabbitmqCluster", "eco2-rabbitmq").spec["autoEnableAllFeatureFlags"] is True


def test_version_is_parsed_from_image_tag() -> None:
    rng = random.Random(1)
    for _ in range(500):
        version = (rng.randint(3, 9), rng.randrange(20), rng.randrange(200))[: rng.randint(2, 3)]
        name = rng.choice(["rabbitmq", "registry.example:5000/4.1/rabbitmq", "localhost/eco2/rabbitmq"])
        suffix = rng.choice(["", "-management", "-debian-12.4", "-0123ab"])
        digest = rng.choice(["", DIGEST])
        assert rabbitmq_image_version(f"{name}:{'.'.join(map(str, version))}{suffix}{digest}") == version
        assert rabbitmq_image_version(f"{name}{digest}") is None
        assert (
            rabbitmq_image_version(f"{name}:{rng.choice(['management', '4', '2026.12.1', '1.4.0', '4.2x'])}{digest}")
            is None
        )


@pytest.mark.parametrize("replicas", [1, 3])
def test_adding_brokers_warns_that_streams_do_not_grow(replicas: int, monkeypatch: pytest.MonkeyPatch) -> None:
    warnings = []
    monkeypatch.setattr("pulumi.log.warn", warnings.append)
    specs = ({"image": "rabbitmq:4.3.6", "replicas": count} for count in (1, replicas))
    check_update(*({"kind": "RabbitmqCluster", "spec": spec} for spec in specs))
    assert ("add_replica" in "".join(warnings)) == (replicas > 1)
