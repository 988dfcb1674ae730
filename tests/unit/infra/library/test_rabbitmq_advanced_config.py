"""Stacks get the advanced broker settings that the container tests check with Compose."""

import re

from tests.unit.conftest import ROOT, Recording


def test_dead_letter_resend_timeout_matches_compose(each_stack: Recording) -> None:
    in_compose = (ROOT / "compose" / "advanced.config").read_text()
    [setting] = re.findall(r"\{dead_letter_worker_publisher_confirm_timeout, \d+\}", in_compose)
    assert setting in each_stack.one("RabbitmqCluster", "eco2-rabbitmq").spec["rabbitmq"]["advancedConfig"]
