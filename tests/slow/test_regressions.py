"""Tests that no answer is less safe than the last release's. `python -m tests.regressions` compares any two commits."""

import pytest

from tests.regressions.assertions import assert_no_regression
from tests.regressions.comparison import SUBJECTS

pytestmark = pytest.mark.older_release


@pytest.mark.parametrize("subject", SUBJECTS)
def test_no_sampled_answer_is_less_safe(subject: str) -> None:
    assert_no_regression(subject, is_long=False)
