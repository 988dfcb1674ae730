"""Tests how a fault's figures are computed from what the clients observed."""

import math

import pytest

from lab.chaos.balancer import Balancer
from lab.chaos.clients import Scan, reason
from lab.chaos.result import Rewards, longest_gap, refusals, summarised, table

SCANS = [
    Scan(posted=0.0, status=202, accepted=0.1, task_id="a", ended=2.0, state="completed"),
    Scan(posted=1.0, fault="no answer (TimeoutError)", refused=11.0),
    Scan(posted=2.0, status=503, fault="503 unavailable", refused=2.1),
    Scan(posted=3.0, status=202, accepted=3.6, task_id="b", ended=9.0, state="completed"),
    Scan(posted=4.0, status=202, accepted=4.1, task_id="c", state="processing"),
    Scan(posted=5.0, status=202, accepted=5.1, task_id="d", ended=6.0, state="failed"),
]
REWARDS = Rewards({0: 2.5, 3: 70.0}, duplicated=0)


def test_what_is_accepted_and_not_completed_is_lost_and_what_is_refused_is_not() -> None:
    result = summarised("x", SCANS, Rewards({}, duplicated=1), recovered_s=7.26)
    assert (result.attempted, result.accepted, result.completed, result.lost, result.duplicated) == (6, 4, 2, 2, 1)
    assert (result.post_gap_s, result.completion_gap_s, result.recovered_s) == (3.5, 7.0, 7.3)


def test_it_is_said_why_posts_were_not_accepted_and_for_how_long() -> None:
    result = summarised("x", [*SCANS[:3], SCANS[2]], Rewards({}, 0), 1.0)
    assert refusals(result) == "2 x 503 unavailable, 1 x no answer (TimeoutError)"
    assert (result.refusing_s, result.slowest_refusal_s) == (1.0, 10.0)
    problem = {"type": "urn:eco2:problem:overloaded", "cause": "outbox-full"}
    assert (reason(429, problem), reason(502, {})) == ("429 overloaded (outbox-full)", "502 without a problem document")


def test_a_reward_that_comes_after_the_load_is_slow_and_ends_no_gap() -> None:
    result = summarised("x", SCANS, REWARDS, 1.0)
    assert (result.unrewarded, result.reward_gap_s, result.slowest_reward_s) == (0, 2.5, 67.0)


def test_the_reward_of_a_refused_post_does_not_cover_for_a_missing_one() -> None:
    result = summarised("x", SCANS[:4], Rewards({0: 2.5, 1: 2.6}, 0), 1.0)
    assert (result.lost, result.unrewarded, result.has_harmed) == (0, 1, True)


def test_the_balancer_takes_two_checks_in_a_row_to_leave_an_address_out_or_take_it_in() -> None:
    balancer, called = Balancer(lambda: ["a", "b"]), []
    for passed in (False, True, False, False, True, True):
        balancer.note({"a": True, "b": passed})
        called.append(len({balancer.url(), balancer.url()}))
    assert called == [2, 2, 2, 1, 1, 2]


@pytest.mark.parametrize("times", [[], [1.0]])
def test_a_load_that_was_hardly_served_has_no_end_of_its_gap(times: list[float]) -> None:
    assert longest_gap(times) == math.inf


def test_the_table_has_a_line_a_fault_below_its_heads() -> None:
    lines = table([summarised("pod-kill", SCANS, REWARDS, 1.0), summarised("cut", SCANS, REWARDS, 100.0)]).splitlines()
    assert [line.split()[0] for line in lines] == ["fault", "pod-kill", "cut"]
    assert len({len(line) for line in lines}) == 1
    assert lines[2].split()[1:] == ["6", "4", "2", "2", "0", "3.5", "7", "100", "0", "2.5", "67", "1", "10"]
