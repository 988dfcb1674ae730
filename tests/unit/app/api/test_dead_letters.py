"""Tests how the API fails the scans whose messages were dead-lettered."""

import json
from types import SimpleNamespace
from typing import Any

import pytest
from redis.exceptions import ConnectionError

from app import topology
from app.api.dead_letters import DeadLetters, FailScan
from app.state.record import Ending, Reason, Step

SCAN = "7c9e6679-7425-40de-944b-e07fc1f90ae7"
BODY = json.dumps([[SCAN], {}, {}]).encode()
RULE = topology.RULE.queue


def died(queue: str, reason: str = "rejected") -> dict[str, Any]:
    """Returns the headers of a message that was dead-lettered from ``queue`` after a retry.

    The broker lists the latest death first.
    """
    return {
        "x-death": [{"queue": queue, "reason": reason}, {"queue": topology.SCAN_LADDER[0].name, "reason": "expired"}]
    }


class Copy:
    """A message from the queue that holds copies of dead letters."""

    def __init__(
        self,
        headers: dict[str, Any] | None = None,
        *,
        key: str = topology.dead_letter_queue(RULE),
        body: bytes = BODY,
        **properties: Any,
    ) -> None:
        self.body = body
        self.properties = {**properties, "application_headers": died(RULE) if headers is None else headers}
        self.delivery_info = {"routing_key": key, "delivery_tag": 7}
        self.acknowledged: list[int] = []
        self.channel = SimpleNamespace(basic_ack=self.acknowledged.append)


def consumer(fail_scan: FailScan) -> DeadLetters:
    nothing: Any = None
    return DeadLetters(nothing, fail_scan)


def failed_by(copy: Copy) -> tuple[str, Step, Reason] | None:
    """Returns the scan that the message fails, with the step and reason. Asserts that the message is acknowledged."""
    failed = []

    def fail_scan(*scan: Any) -> Ending:
        failed.append(scan)
        return Ending.FAILED

    consumer(fail_scan).take(copy)
    assert copy.acknowledged == [7]
    return failed[0] if failed else None


@pytest.mark.parametrize(
    ("cause", "reason"),
    [
        ("expired", Reason.WAITED_TOO_LONG),
        ("rejected", Reason.UNDELIVERABLE),
        ("delivery_limit", Reason.UNDELIVERABLE),
        ("maxlen", Reason.UNDELIVERABLE),
    ],
)
def test_a_letter_fails_its_scan_at_its_step_and_people_are_told_why(cause: str, reason: Reason) -> None:
    assert failed_by(Copy(died(RULE, cause))) == (SCAN, Step.RULE, reason)


def test_an_unrouted_message_tells_by_its_key_where_it_was_to_go() -> None:
    assert failed_by(Copy({}, key=topology.ANSWER.queue)) == (SCAN, Step.ANSWER, Reason.UNDELIVERABLE)


@pytest.mark.parametrize("where", [{"headers": died(RULE) | {"root_id": SCAN}}, {"correlation_id": SCAN}], ids=str)
def test_a_body_that_nobody_can_read_leaves_the_headers(where: dict[str, Any]) -> None:
    assert failed_by(Copy(**where, body=b"\x80\x04")) == (SCAN, Step.RULE, Reason.UNDELIVERABLE)


@pytest.mark.parametrize(
    "body", [b"", b"[]", b"[[]]", b'["x"]', b'[["not-a-uuid"]]', b'{"0": 1}', b"[[1]]", b"[" * 60_000, b"1", b"\xff"]
)
def test_a_letter_that_names_no_scan_is_let_go(body: bytes) -> None:
    assert failed_by(Copy(body=body)) is None


@pytest.mark.parametrize("queue", [topology.REWARD_TASK.queue, "something.else"])
def test_a_letter_of_no_step_of_a_scan_fails_none(queue: str) -> None:
    assert failed_by(Copy(died(queue), key=topology.dead_letter_queue(queue))) is None
    assert failed_by(Copy({}, key=queue)) is None


@pytest.mark.parametrize("task", topology.SCAN_TASKS, ids=lambda task: task.name)
def test_the_letters_of_every_step_are_understood(task: topology.Task) -> None:
    assert failed_by(Copy(died(task.queue))), f"a scan whose message dies in {task.queue} would never end"


@pytest.mark.parametrize("deaths", [None, [], "x", ["x"], [{}]])
def test_headers_that_make_no_sense_leave_the_key(deaths: object) -> None:
    assert failed_by(Copy({"x-death": deaths})) == (SCAN, Step.RULE, Reason.UNDELIVERABLE)


@pytest.mark.parametrize("ending", [ending for ending in Ending if ending is not Ending.BUSY])
def test_a_letter_whose_scan_is_settled_is_acknowledged(ending: Ending) -> None:
    copy = Copy()
    consumer(lambda *_: ending).take(copy)
    assert copy.acknowledged


@pytest.mark.parametrize("trouble", [Ending.BUSY, ConnectionError(), TimeoutError()])
def test_a_letter_is_looked_at_again_until_its_scan_is_settled(
    trouble: Ending | Exception, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers: list[Ending | Exception] = [trouble, trouble, Ending.FAILED]

    def fail_scan(*_: object) -> Ending:
        answer = answers.pop(0)
        if isinstance(answer, Exception):
            raise answer
        return answer

    now = 0.0
    monkeypatch.setattr("time.monotonic", lambda: now)
    copy, dead_letters = Copy(), consumer(fail_scan)
    dead_letters.take(copy)
    dead_letters.look_again()
    assert len(answers) == 2, "without a pause the state store would be asked all the time"
    for _ in range(2):
        assert not copy.acknowledged, "the scan would stay under way for ever"
        now += 1.5
        dead_letters.look_again()
    assert copy.acknowledged


def test_a_store_that_is_away_is_not_waited_for_with_every_letter(monkeypatch: pytest.MonkeyPatch) -> None:
    now, asked = 100.0, 0

    def fail_scan(*_: object) -> Ending:
        nonlocal asked
        asked += 1
        raise TimeoutError

    monkeypatch.setattr("time.monotonic", lambda: now)
    dead_letters = consumer(fail_scan)
    for _ in range(100):
        dead_letters.take(Copy())
    assert asked == 1, "the broker would hear no heartbeat for minutes"
    now += 1.5
    dead_letters.look_again()
    assert asked == 2
