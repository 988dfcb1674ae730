"""Tests the rule that keeps `make test` quick."""

import pytest

from tests.common.stacks import run_stack


def test_quick_test_may_not_record_another_stack() -> None:
    with pytest.raises(pytest.fail.Exception, match="move the test to tests/slow"):
        run_stack("dev", logLevel="INFO")  # This is the default, so it shares the recording of dev.
