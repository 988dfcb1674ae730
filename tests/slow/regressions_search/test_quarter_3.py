"""Compares a quarter of the search's combinations. All of them take too long for one piece of the long tests."""

import pytest

from tests.slow.test_regressions import assert_no_regression

pytestmark = [pytest.mark.older_release, pytest.mark.long]


def test_no_search_answer_is_less_safe() -> None:
    assert_no_regression("search", is_long=True, quarter=3)
