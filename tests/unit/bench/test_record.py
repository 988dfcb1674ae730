"""Tests how a figure is reported: its median, the comparison with alternatives, and whether it met its goal."""

import json
from pathlib import Path

import pytest

from tests.bench.record import ALL, OURS, Figure, Goal, line, measure_contenders, save_entry

AT_MOST = Goal(10)
AT_LEAST = Goal(10, is_least=True)
AS_RIVAL = Goal(rival="other", factor=1.2)


@pytest.mark.parametrize(
    ("goal", "value", "verdict"),
    [
        (AT_MOST, 10.4, "met"),
        (AT_MOST, 10.6, "draw"),
        (AT_MOST, 11.6, "missed"),
        (AT_LEAST, 9.6, "met"),
        (AT_LEAST, 9.4, "draw"),
        (AT_LEAST, 8.6, "missed"),
        (AS_RIVAL, 12.5, "met"),
        (AS_RIVAL, 14.0, "missed"),
        (ALL, 100.0, "met"),
        (ALL, 99.9, "missed"),
        (None, 1.0, ""),
    ],
)
def test_verdict_tolerates_noise(goal: Goal | None, value: float, verdict: str) -> None:
    assert Figure("a figure", "s", {OURS: [value], "other": [10.0]}, goal).verdict == verdict


@pytest.mark.parametrize(
    ("values", "verdict"),
    [
        ([9.0, 10.0, 10.5], "met"),
        ([9.0, 10.0, 20.0], "draw"),
        ([11.0, 20.0, 30.0], "draw"),
        ([12.0, 20.0, 30.0], "missed"),
    ],
)
def test_verdict_considers_all_rounds(values: list[float], verdict: str) -> None:
    assert Figure("a figure", "s", {OURS: values}, AT_MOST).verdict == verdict


@pytest.mark.parametrize(
    ("goal", "values", "stolen", "verdict"),
    [
        (AT_MOST, [9.0, 20.0], [1.0, 30.0], "met"),
        (AT_MOST, [20.0, 9.0], [1.0, 30.0], "missed"),
        (AT_MOST, [20.0, 20.0], [6.0, 30.0], "disturbed"),
        (AT_MOST, [9.0, 9.0], [6.0, 30.0], "met"),
        (AS_RIVAL, [9.0, 9.0], [6.0, 30.0], "disturbed"),
        (ALL, [100.0, 99.0], [1.0, 30.0], "draw"),
        (ALL, [99.0, 99.0], [30.0, 30.0], "missed"),
    ],
)
def test_disturbed_rounds_do_not_excuse_missed_goal(
    goal: Goal, values: list[float], stolen: list[float], verdict: str
) -> None:
    figure = Figure("a figure", "s", {OURS: values, "other": [10.0, 10.0]}, goal, stolen=stolen)
    assert figure.verdict == verdict


def test_disturbed_round_is_not_in_the_median() -> None:
    figure = Figure("a figure", "s", {OURS: [1.0, 2.0, 50.0], "other": [3.0, 3.0, 90.0]}, stolen=[0.0, 4.9, 5.1])
    assert (figure.result["value"], figure.result["most"], figure.result["rounds"]) == (1.5, 2.0, 2)
    assert figure.result["rivals"]["other"]["most"] == 3.0
    assert figure.result["stolen"] == [0.0, 4.9, 5.1]


def test_rounds_are_compared_pairwise() -> None:
    on_a_machine_that_gets_slower = {OURS: [5.0, 10.0], "other": [5.0, 10.0]}
    assert Figure("a figure", "s", on_a_machine_that_gets_slower, Goal(rival="other")).verdict == "met"


def test_result_reports_median_and_range() -> None:
    entry = Figure("a figure", "s", {OURS: [3.0, 1.0, 2.0], "other": [5.0, 4.0, 9.0]}, Goal(rival="other")).entry(
        "make"
    )
    assert (entry["value"], entry["least"], entry["most"], entry["rounds"]) == (2.0, 1.0, 3.0, 3)
    assert entry["rivals"]["other"]["value"] == 5.0
    assert (entry["goal"], entry["verdict"]) == ("≤ other", "met")
    assert entry["cores"]
    assert entry["versions"]["celery"]
    assert "other 5" in line(entry)


def test_rounds_accumulate() -> None:
    measured = iter([1.0, 2.0, 3.0, 4.0])
    contenders = dict.fromkeys((OURS, "other"), lambda: {"rate": next(measured)})
    first, second = (
        Figure("a figure", "1/s", measure_contenders(contenders)["rate"], core_seconds=(0.7,), stolen=(2.0,))
        for _ in range(2)
    )
    joined = second.after(first.after(None))
    assert joined.values == {OURS: [1.0, 3.0], "other": [2.0, 4.0]}
    assert (joined.core_seconds, joined.stolen) == ((0.7, 0.7), (2.0, 2.0))


def test_new_figure_replaces_previous_value(tmp_path: Path) -> None:
    results = tmp_path / "lab" / "bench.json"
    for value in (1.0, 2.0):
        for name in ("first", "second"):
            save_entry(Figure(name, "s", {OURS: [value]}).entry("make"), results)
    assert [(entry["figure"], entry["value"]) for entry in json.loads(results.read_text())] == [
        ("first", 2.0),
        ("second", 2.0),
    ]
