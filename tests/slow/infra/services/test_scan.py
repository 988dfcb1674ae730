"""Tests that a new model key reaches only the workers."""

from typing import Any

from tests.common.infra import variants
from tests.common.recording import Recording
from tests.common.stacks import run_stack


def test_model_key_change_restarts_only_workers(dev: Recording) -> None:
    other = run_stack("dev", **variants.NEW_IMAGE_AND_KEY)

    def annotations(stack: Recording, name: str) -> Any:
        return stack.one("Deployment", name).spec["template"]["metadata"]["annotations"]

    assert annotations(other, "scan-worker") != annotations(dev, "scan-worker")
    assert annotations(other, "scan-api") == annotations(dev, "scan-api")
