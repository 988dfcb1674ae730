"""Compares a quarter of the long form's inputs. Together, they take too long for one piece of the long tests."""

import pytest

from tests.regressions.assertions import assert_no_regression
from tests.regressions.comparison import SUBJECTS

pytestmark = [pytest.mark.older_release, pytest.mark.long]


@pytest.mark.parametrize("subject", SUBJECTS)
def test_no_answer_is_less_safe(subject: str) -> None:
    assert_no_regression(subject, is_long=True, quarter=2)
