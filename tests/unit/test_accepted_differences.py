"""Tests which differences from the last release count as accepted."""

import tomllib

import pytest

from tests.regressions import search
from tests.regressions.comparison import ACCEPTED, QUARTERS, SUBJECTS, Input, list_problems

CAUSES = {
    "loses a warning: broken": [Input("broken cup", ()), Input("broken pot", ())],
    "loses a warning: rusty": [Input("rusty can", ())],
}
PAPER = "재활용폐기물_종이"
PLAIN_ANSWER = {
    "bin": PAPER,
    "expected_bin": PAPER,
    "warnings": set(),
    **dict.fromkeys(("is_emergency", "calls_119", "has_safer_steps", "is_rewarded"), False),
}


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


@pytest.mark.parametrize("quarter", [None, *QUARTERS])
def test_long_form_enforces_the_count_of_each_quarter(quarter: int | None) -> None:
    inputs = [Input(f"broken cup {number}", ()) for number in range(40)]
    counts = [sum(item.quarter == it for item in inputs) for it in QUARTERS]
    causes = {"loses a warning": [item for item in inputs if quarter in (None, item.quarter)]}

    def check(**limits: list[int]) -> list[str]:
        entry = {"cause": "*", "reason": "It was wrong.", "count": 1000, **limits}
        return list_problems(causes, [entry], is_long=True, quarter=quarter)

    assert check(long_counts=counts) == []
    assert "needs the long_counts" in check(long_counts=[count - 1 for count in counts])[0]
    assert "needs the long_counts" in check()[0]


@pytest.mark.parametrize(
    ("change", "loss"),
    [
        ({"calls_119": True}, "a scan gains an alarm"),
        ({"warnings": {"battery"}}, "a scan gains a warning"),
        ({"bin": None}, "a scan loses its bin"),
        ({"bin": "재활용폐기물_전기전자제품"}, "a scan loses its bin"),
    ],
)
@pytest.mark.parametrize("is_harmless", [True, False])
def test_false_alarm_counts_only_for_a_harmless_name(change: dict, loss: str, is_harmless: bool) -> None:
    old = {"the search": None, "a scan": PLAIN_ANSWER, "is_harmless": is_harmless}
    new = old | {"a scan": PLAIN_ANSWER | change}
    assert list(search.list_losses(old, new)) == ([loss] if is_harmless else [])


def test_accepted_file_names_only_subjects() -> None:
    assert tomllib.loads(ACCEPTED.read_text()).keys() <= set(SUBJECTS)
