"""Tests how a fault's figures are computed from what the clients observed."""

import math

import pytest

from lab.chaos.balancer import Balancer
from lab.chaos.clients import Scan, failure_reason
from lab.chaos.result import Rewards, find_longest_gap, format_refusals, format_table, summarize_fault_run

SCANS = [
    Scan(posted=0.0, status=202, accepted=0.1, task_id="a", ended=2.0, state="completed"),
    Scan(posted=1.0, fault="no answer (TimeoutError)", refused=11.0),
    Scan(posted=2.0, status=503, fault="503 unavailable", refused=2.1),
    Scan(posted=3.0, status=202, accepted=3.6, task_id="b", ended=9.0, state="completed"),
    Scan(posted=4.0, status=202, accepted=4.1, task_id="c", state="processing"),
    Scan(posted=5.0, status=202, accepted=5.1, task_id="d", ended=6.0, state="failed"),
]
REWARDS = Rewards({0: 2.5, 3: 70.0}, duplicated=0)


def test_only_accepted_incomplete_scans_count_as_lost() -> None:
    result = summarize_fault_run("x", SCANS, Rewards({}, duplicated=1), recovered_s=7.26)
    assert (result.attempted, result.accepted, result.completed, result.lost, result.duplicated) == (6, 4, 2, 2, 1)
    assert (result.post_gap_s, result.completion_gap_s, result.recovered_s) == (3.5, 7.0, 7.3)


def test_refusals_are_summarised_by_reason_and_duration() -> None:
    result = summarize_fault_run("x", [*SCANS[:3], SCANS[2]], Rewards({}, 0), 1.0)
    assert format_refusals(result) == "2 x 503 unavailable, 1 x no answer (TimeoutError)"
    assert (result.refusing_s, result.slowest_refusal_s) == (1.0, 10.0)
    problem = {"type": "urn:eco2:problem:overloaded", "cause": "outbox-full"}
    assert (failure_reason(429, problem), failure_reason(502, {})) == (
        "429 overloaded (outbox-full)",
        "502 without a problem document",
    )


def test_late_reward_counts_as_slow_not_as_gap() -> None:
    result = summarize_fault_run("x", SCANS, REWARDS, 1.0)
    assert (result.unrewarded, result.reward_gap_s, result.slowest_reward_s) == (0, 2.5, 67.0)


def test_refused_scan_reward_does_not_mask_missing_one() -> None:
    result = summarize_fault_run("x", SCANS[:4], Rewards({0: 2.5, 1: 2.6}, 0), 1.0)
    assert (result.lost, result.unrewarded, result.has_data_errors) == (0, 1, True)


def test_balancer_needs_two_consecutive_checks_to_switch() -> None:
    balancer = Balancer(lambda: ["a", "b"])
    called = []
    for passed in (False, True, False, False, True, True):
        balancer.record_health({"a": True, "b": passed})
        called.append(len({balancer.next_healthy_url(), balancer.next_healthy_url()}))
    assert called == [2, 2, 2, 1, 1, 2]


@pytest.mark.parametrize("times", [[], [1.0]])
def test_gap_is_infinite_with_too_few_responses(times: list[float]) -> None:
    assert find_longest_gap(times) == math.inf


def test_table_has_header_and_one_row_per_fault() -> None:
    lines = format_table(
        [summarize_fault_run("pod-kill", SCANS, REWARDS, 1.0), summarize_fault_run("cut", SCANS, REWARDS, 100.0)]
    ).splitlines()
    assert [line.split()[0] for line in lines] == ["fault", "pod-kill", "cut"]
    assert len({len(line) for line in lines}) == 1
    assert lines[2].split()[1:] == ["6", "4", "2", "2", "0", "3.5", "7", "100", "0", "2.5", "67", "1", "10", "0"]
