"""Compares all combinations for the search, which take as long as a piece of the long tests may."""

import pytest

from tests.slow.test_regressions import assert_no_regression

pytestmark = [pytest.mark.older_release, pytest.mark.long, pytest.mark.timeout(2700)]


def test_no_search_answer_is_less_safe() -> None:
    assert_no_regression("search", is_long=True)
