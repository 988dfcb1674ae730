"""Tests the topic consumer with a fake Kafka and a fake store."""

import json
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock
from uuid import uuid4

import pytest

from app import topology
from app.events import CONTENT_TYPE, FORMS, Event, ScanCompleted, write_event
from app.events.batch import Outage
from app.kafka import consumer
from app.kafka.__main__ import make_reward_saver
from app.kafka.consumer import TopicConsumer
from app.messaging.failures import PermanentFailure, TemporaryFailure

TOPIC = "scan.completed"


def scan(user: str) -> ScanCompleted:
    classification: Any = {"major_category": "재활용폐기물"}
    return ScanCompleted(
        user_id=user,
        task_id=str(uuid4()),
        classification=classification,
        has_rules=True,
        insufficient=False,
        completed_at=datetime.now(UTC),
    )


class FakeKafka:
    """A fake Kafka consumer with one partition.

    It returns messages from the current offset, which a seek can rewind.
    """

    def __init__(self, *bodies: bytes) -> None:
        self.stored = 0
        self.is_closed = False
        self._bodies = bodies
        self._next = 0

    def subscribe(self, topics: list[str]) -> None: ...

    def poll(self, _: float) -> Any:
        return next(iter(self.consume(1, 0)), None)

    def consume(self, count: int, _: float) -> list[Any]:
        first = self._next
        self._next = min(first + count, len(self._bodies))
        return [self._message(offset) for offset in range(first, self._next)]

    def _message(self, offset: int) -> Any:
        values = {
            "error": None,
            "topic": TOPIC,
            "partition": 0,
            "offset": offset,
            "value": self._bodies[offset],
            "headers": [("id", b"1"), ("content-type", CONTENT_TYPE.encode())],
        }
        return SimpleNamespace(**{name: lambda value=value: value for name, value in values.items()})

    def seek(self, partition: Any) -> None:
        self._next = partition.offset

    def store_offsets(self, message: Any) -> None:
        self.stored = message.offset() + 1

    def close(self) -> None:
        self.is_closed = True


Run = Callable[..., TopicConsumer]


@pytest.fixture
def run(monkeypatch: pytest.MonkeyPatch) -> Run:
    """Returns a function that consumes all messages in batches of three."""

    def consume(kafka: FakeKafka, save: Callable[[Sequence[Any]], None]) -> TopicConsumer:
        monkeypatch.setattr(consumer, "Consumer", lambda _: kafka)
        monkeypatch.setattr(consumer, "_FIRST_WAIT_SECONDS", 0.0)
        topic_consumer = TopicConsumer({"bootstrap.servers": "kafka:9092"}, "group", [TOPIC], save, size=3, seconds=0)
        poll = kafka.poll

        def poll_or_stop(seconds: float) -> Any:
            if (message := poll(seconds)) is None:
                topic_consumer.stop()
            return message

        monkeypatch.setattr(kafka, "poll", poll_or_stop)
        topic_consumer.run()
        return topic_consumer

    return consume


def test_offsets_are_stored_after_batch_save(run: Run) -> None:
    kafka = FakeKafka(*(write_event(scan(str(n))) for n in range(5)))
    batches = []

    def save(events: Sequence[Event]) -> None:
        assert kafka.stored == sum(map(len, batches)), "offsets were stored before their batch was saved"
        batches.append([event.user_id for event in events])

    run(kafka, save)
    assert batches == [["0", "1", "2"], ["3", "4"]]
    assert kafka.stored == 5
    assert kafka.is_closed


def test_batch_is_retried_during_store_outage(run: Run) -> None:
    kafka = FakeKafka(*(write_event(scan(str(n))) for n in range(4)))
    tries = []

    def save(events: Sequence[Event]) -> None:
        tries.append([event.user_id for event in events])
        if len(tries) < 3:
            assert kafka.stored == 0
            raise Outage("away")

    run(kafka, save)
    assert tries == [["0", "1", "2"]] * 3 + [["3"]]


def test_unreadable_and_rejected_events_are_skipped(run: Run) -> None:
    bad = scan("bad")
    kafka = FakeKafka(b"garbage", write_event(bad), write_event(scan("good")))
    saved = []

    def save(events: Sequence[Event]) -> None:
        if any(event.user_id == "bad" for event in events):
            raise ValueError("refused")
        saved.extend(event.user_id for event in events)

    run(kafka, save)
    assert saved == ["good"]
    assert kafka.stored == 3


@pytest.mark.parametrize(
    ("coordinator", "join_state", "is_ready"),
    [("up", "steady", True), ("up", "wait-join", False), ("init", "steady", False)],
)
def test_consumer_reports_readiness_and_lag(coordinator: str, join_state: str, is_ready: bool) -> None:
    topic_consumer = TopicConsumer(
        {"bootstrap.servers": "kafka:9092"}, "lagging", [TOPIC], lambda _: None, size=3, seconds=0
    )
    partitions = {str(number): {"consumer_lag_stored": lag} for number, lag in enumerate((4, 3, -1))}
    group = {"state": coordinator, "join_state": join_state}
    topic_consumer._on_statistics(json.dumps({"cgrp": group, "topics": {TOPIC: {"partitions": partitions}}}))
    assert topic_consumer.health.is_ready is is_ready
    assert consumer.WAITING.labels("lagging")._value.get() == 7


def test_kafka_consumer_reuses_reward_step() -> None:
    calls = []
    completed = scan("me")
    make_reward_saver(calls.append, threads=1)([completed])
    assert [request["task_id"] for request in calls] == [completed.task_id]
    with pytest.raises(Outage):
        make_reward_saver(Mock(side_effect=TemporaryFailure("Character: away")), threads=1)([completed])
    with pytest.raises(ValueError, match="refuses"):
        make_reward_saver(Mock(side_effect=PermanentFailure("Character refuses")), threads=1)([completed])


def test_every_event_type_has_topic() -> None:
    assert {kind.rpartition(".")[0] for kind in FORMS} == {topic.name for topic in topology.TOPICS}
