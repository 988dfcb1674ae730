"""Fails a test if an answer has become less safe."""

import pytest

from tests.common.clients import ROOT
from tests.common.releases import LAST_RELEASE
from tests.regressions.comparison import compare, list_problems, read_accepted


def assert_no_regression(subject: str, *, is_long: bool, quarter: int | None = None) -> None:
    _, causes = compare(subject, LAST_RELEASE.root, ROOT, is_long=is_long, quarter=quarter)
    if problems := list_problems(causes, read_accepted(subject), is_long=is_long, quarter=quarter):
        pytest.fail("\n".join(["Fix these differences, or accept them in accepted.toml:", *problems]), pytrace=False)
