"""Tests the routing rules with values of the wrong type."""

from typing import Any

import pytest

from policies.resources import UNKNOWN
from tests.common.policies.pack import changed, messages
from tests.common.policies.topologies import BROKER, DUPLICATE, IGNORED, INVALID, LOOP, LOSS, shop


@pytest.mark.parametrize("value", [UNKNOWN, None, 5, "text", ["a"], {"x-queue-type": [], "x-match": {}}], ids=repr)
def test_no_value_crashes_a_rule(value: Any) -> None:
    for resource in shop(BROKER):
        for path in ("spec", "metadata.namespace", *(f"spec.{name}" for name in resource.get("spec"))):
            for name in (INVALID, DUPLICATE, IGNORED, LOSS, LOOP, "require-quorum-queues"):
                assert "itself failed" not in str(messages(name, *shop(BROKER, changed(resource, path, value)))), path
