"""Tests that a new Redis password reaches the stack's pods."""

import pytest

from tests.common.infra import variants
from tests.common.recording import Recording
from tests.common.stacks import run_stack


@pytest.mark.parametrize(
    ("kind", "name"), [("StatefulSet", "redis"), ("Deployment", "scan-api"), ("Deployment", "scan-worker")]
)
def test_redis_password_change_restarts_pods(kind: str, name: str, dev: Recording) -> None:
    other = run_stack("dev", **variants.TRACED_AND_AUTOSCALED)
    before, after = (stack.one(kind, name).spec["template"]["metadata"]["annotations"] for stack in (dev, other))
    assert before != after, "the pods would keep the old password"
