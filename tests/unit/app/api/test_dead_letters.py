"""Tests how the API fails the scans whose messages were dead-lettered."""

import json
from types import SimpleNamespace
from typing import Any

import pytest
from redis.exceptions import ConnectionError

from app import topology
from app.api.dead_letters import DeadLetterConsumer, FailScan
from app.state.record import FinishResult, Reason, Step

SCAN = "7c9e6679-7425-40de-944b-e07fc1f90ae7"
BODY = json.dumps([[SCAN], {}, {}]).encode()
RULE = topology.RULE.queue


def death_headers(queue: str, reason: str = "rejected") -> dict[str, Any]:
    """Returns the headers of a message that was dead-lettered from ``queue`` after a retry.

    The broker lists the latest death first.
    """
    return {
        "x-death": [{"queue": queue, "reason": reason}, {"queue": topology.SCAN_LADDER[0].name, "reason": "expired"}]
    }


class FakeDeadLetter:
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
        self.properties = {**properties, "application_headers": death_headers(RULE) if headers is None else headers}
        self.delivery_info = {"routing_key": key, "delivery_tag": 7}
        self.acknowledged: list[int] = []
        self.channel = SimpleNamespace(basic_ack=self.acknowledged.append)


def consumer(fail_scan: FailScan) -> DeadLetterConsumer:
    nothing: Any = None
    return DeadLetterConsumer(nothing, fail_scan)


def resulting_failure(copy: FakeDeadLetter) -> tuple[str, Step, Reason] | None:
    """Returns the scan that the message fails, with the step and reason. Asserts that the message is acknowledged."""
    failed = []

    def fail_scan(*scan: Any) -> FinishResult:
        failed.append(scan)
        return FinishResult.FAILED

    consumer(fail_scan).handle_message(copy)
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
def test_dead_letter_fails_scan_with_step_and_reason(cause: str, reason: Reason) -> None:
    assert resulting_failure(FakeDeadLetter(death_headers(RULE, cause))) == (SCAN, Step.RULE, reason)


def test_dead_letter_of_a_newer_releases_step_fails_scan() -> None:
    letter = FakeDeadLetter(
        death_headers("scan.new") | {"task": "scan.new"}, key=topology.dead_letter_queue("scan.new")
    )
    assert resulting_failure(letter) == (SCAN, "new", Reason.UNDELIVERABLE)


def test_unrouted_message_step_comes_from_routing_key() -> None:
    assert resulting_failure(FakeDeadLetter({}, key=topology.ANSWER.queue)) == (SCAN, Step.ANSWER, Reason.UNDELIVERABLE)


@pytest.mark.parametrize(
    "where", [{"headers": death_headers(RULE) | {"root_id": SCAN}}, {"correlation_id": SCAN}], ids=str
)
def test_unreadable_body_falls_back_to_headers(where: dict[str, Any]) -> None:
    assert resulting_failure(FakeDeadLetter(**where, body=b"\x80\x04")) == (SCAN, Step.RULE, Reason.UNDELIVERABLE)


@pytest.mark.parametrize(
    "body", [b"", b"[]", b"[[]]", b'["x"]', b'[["not-a-uuid"]]', b'{"0": 1}', b"[[1]]", b"[" * 60_000, b"1", b"\xff"]
)
def test_dead_letter_without_scan_id_is_ignored(body: bytes) -> None:
    assert resulting_failure(FakeDeadLetter(body=body)) is None


@pytest.mark.parametrize("queue", [topology.REWARD_TASK.queue, "something.else"])
def test_dead_letter_from_other_queue_is_ignored(queue: str) -> None:
    assert resulting_failure(FakeDeadLetter(death_headers(queue), key=topology.dead_letter_queue(queue))) is None
    assert resulting_failure(FakeDeadLetter({}, key=queue)) is None


@pytest.mark.parametrize("task", topology.SCAN_TASKS, ids=lambda task: task.name)
def test_dead_letters_of_every_step_are_handled(task: topology.Task) -> None:
    assert resulting_failure(FakeDeadLetter(death_headers(task.queue))), (
        f"a dead letter from {task.queue} does not fail its scan"
    )


@pytest.mark.parametrize("deaths", [None, [], "x", ["x"], [{}]])
def test_invalid_death_header_falls_back_to_routing_key(deaths: object) -> None:
    assert resulting_failure(FakeDeadLetter({"x-death": deaths})) == (SCAN, Step.RULE, Reason.UNDELIVERABLE)


@pytest.mark.parametrize("ending", [ending for ending in FinishResult if ending is not FinishResult.BUSY])
def test_dead_letter_is_acknowledged_once_scan_is_settled(ending: FinishResult) -> None:
    copy = FakeDeadLetter()
    consumer(lambda *_: ending).handle_message(copy)
    assert copy.acknowledged


@pytest.mark.parametrize("trouble", [FinishResult.BUSY, ConnectionError(), TimeoutError()])
def test_dead_letter_is_retried_until_scan_is_settled(
    trouble: FinishResult | Exception, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers: list[FinishResult | Exception] = [trouble, trouble, FinishResult.FAILED]

    def fail_scan(*_: object) -> FinishResult:
        answer = answers.pop(0)
        if isinstance(answer, Exception):
            raise answer
        return answer

    now = 0.0
    monkeypatch.setattr("time.monotonic", lambda: now)
    copy = FakeDeadLetter()
    dead_letters = consumer(fail_scan)
    dead_letters.handle_message(copy)
    dead_letters.retry_waiting()
    assert len(answers) == 2, "the store was queried again without a delay"
    for _ in range(2):
        assert not copy.acknowledged, "the dead letter was acknowledged before its scan was settled"
        now += 1.5
        dead_letters.retry_waiting()
    assert copy.acknowledged


def test_store_outage_is_not_retried_per_dead_letter(monkeypatch: pytest.MonkeyPatch) -> None:
    now = 100.0
    calls = 0

    def fail_scan(*_: object) -> FinishResult:
        nonlocal calls
        calls += 1
        raise TimeoutError

    monkeypatch.setattr("time.monotonic", lambda: now)
    dead_letters = consumer(fail_scan)
    for _ in range(100):
        dead_letters.handle_message(FakeDeadLetter())
    assert calls == 1, "the unavailable store was called again for other dead letters"
    now += 1.5
    dead_letters.retry_waiting()
    assert calls == 2
