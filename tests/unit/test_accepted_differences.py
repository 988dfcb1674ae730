"""Tests which differences from the last release count as accepted."""

import tomllib

import pytest

from tests.regressions.comparison import ACCEPTED, SUBJECTS, list_problems

CAUSES = {"loses a warning: broken": ["broken cup", "broken pot"], "loses a warning: rusty": ["rusty can"]}


@pytest.mark.parametrize(
    ("cause", "reason", "count", "expected"),
    [
        ("loses a warning: *", "It was wrong.", 3, ""),
        ("loses a warning: *", "It was wrong.", 2, "the count 3"),
        ("loses a warning: *", "", 3, "needs a reason"),
        ("*: broken", "It was wrong.", 2, "rusty can"),
        ("has no answer", "It was wrong.", 1, "the count 0"),
    ],
)
def test_difference_needs_its_reason_and_count(cause: str, reason: str, count: int, expected: str) -> None:
    text = "\n".join(list_problems(CAUSES, [{"cause": cause, "reason": reason, "count": count}], is_long=False))
    assert expected in text if expected else not text


def test_accepted_file_names_only_subjects() -> None:
    assert tomllib.loads(ACCEPTED.read_text()).keys() <= set(SUBJECTS)
