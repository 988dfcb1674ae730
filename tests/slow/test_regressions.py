"""Tests that no answer is less safe than the last release's. `python -m tests.regressions` compares any two commits."""

import pytest

from tests.common.clients import ROOT
from tests.common.releases import LAST_RELEASE
from tests.regressions.comparison import SUBJECTS, compare, list_problems, read_accepted

pytestmark = pytest.mark.older_release


def assert_no_regression(subject: str, *, is_long: bool, quarter: int | None = None) -> None:
    _, causes = compare(subject, LAST_RELEASE.root, ROOT, is_long=is_long, quarter=quarter)
    if problems := list_problems(causes, read_accepted(subject), is_long=is_long, quarter=quarter):
        pytest.fail("\n".join(["Fix these differences, or accept them in accepted.toml:", *problems]), pytrace=False)


@pytest.mark.parametrize("subject", SUBJECTS)
def test_no_sampled_answer_is_less_safe(subject: str) -> None:
    assert_no_regression(subject, is_long=False)
