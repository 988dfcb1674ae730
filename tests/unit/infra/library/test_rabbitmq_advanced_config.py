"""Stacks get the advanced broker settings that the container tests check with Compose."""

import re

import pytest

from tests.common.recording import Recording
from tests.common.stacks import ROOT


@pytest.mark.parametrize("key", ["dead_letter_worker_publisher_confirm_timeout", "quorum_wal_max_size_bytes"])
def test_advanced_setting_matches_compose(each_stack: Recording, key: str) -> None:
    in_compose = (ROOT / "compose" / "advanced.config").read_text()
    [setting] = re.findall(rf"\{{{key}, \d+\}}", in_compose)
    assert setting in each_stack.one("RabbitmqCluster", "eco2-rabbitmq").spec["rabbitmq"]["advancedConfig"]
