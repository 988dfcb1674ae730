"""Provides a fake broker that records published messages, and a helper that processes them like a worker."""

from collections import defaultdict
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any, Self
from unittest.mock import Mock

import pytest
from celery import Celery
from celery.app.trace import reset_worker_optimizations, setup_worker_optimizations
from celery.worker import state
from kombu.exceptions import OperationalError
from kombu.message import Message

from app.messaging import confirms
from app.messaging.confirms import Publication, PublisherPool
from app.messaging.routes import find_route
from app.worker.consumer import ReportingConsumer
from app.worker.kinds import WorkerKind
from app.worker.pool import DrainingPool
from app.worker.returns import resend_redelivered


@dataclass(frozen=True)
class Sent:
    """A message as it was passed to the client library."""

    body: bytes
    place: tuple[str, str]
    """The exchange and the routing key."""
    options: dict[str, Any]

    @property
    def headers(self) -> dict[str, Any]:
        return dict(self.options["application_headers"])

    def delivered(self, **headers: Any) -> Message:
        """Returns the message as a consumer receives it, with ``headers`` added by the broker."""
        return Message(
            self.body,
            headers=self.headers | headers,
            content_type=self.options["content_type"],
            content_encoding=self.options["content_encoding"],
            delivery_info={"exchange": self.place[0], "routing_key": self.place[1]},
            accept=["application/json"],
        )


class FakeBroker:
    """A fake connection pool that rejects the first ``refusals`` publishes and confirms the rest."""

    def __init__(self, refusals: int = 0, refusal: Exception | None = None) -> None:
        self._refusals = refusals
        self._refusal = refusal or OperationalError("no broker")
        self.sent: list[Sent] = []

    def publish(self, publication: Publication) -> None:
        if self._refusals:
            self._refusals -= 1
            raise self._refusal
        exchange, routing_key, message = publication
        self.sent.append(Sent(message.body, (exchange, routing_key), message.properties))

    def serve(self, monkeypatch: pytest.MonkeyPatch) -> Self:
        """Makes every Celery application in the test publish to this broker."""
        monkeypatch.setattr(PublisherPool, "publish", self.publish)
        return self


class FakeConnection:
    """A fake connection and channel. Each read gets the next event from ``answers``; after those, none arrives."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *answers: tuple[Any, ...]) -> None:
        self.answers = list(answers)
        self.events: Any = defaultdict(set)
        self.default_channel = self.connection = self
        self.sock, self.send_method, self.confirm_select, self.close, self.collect = (Mock() for _ in range(5))
        monkeypatch.setattr(confirms, "receive_frames", lambda connection, _: connection.answer())

    def channel(self) -> Self:
        return self

    def answer(self) -> None:
        if not self.answers:
            raise TimeoutError
        event, *words = self.answers.pop(0)
        for callback in self.events[event]:
            callback(*words)


def work(celery: Celery, message: Message, outcomes: list[str] | None = None, worker: str = "") -> str:
    """Passes the message to the real consumer and pool, and returns "acknowledged", "requeued" or "rejected".

    The outcome is also appended to ``outcomes`` at the moment when the broker would receive it.
    """
    ends = [] if outcomes is None else outcomes
    message.channel = Mock(
        no_ack_consumers=None,
        basic_ack=lambda *_, **__: ends.append("acknowledged"),
        basic_reject=lambda _, requeue: ends.append("requeued" if requeue else "rejected"),
    )
    loop = Mock(call_soon=lambda callback: callback())
    pool = DrainingPool(limit=1)
    pool.register_with_event_loop(loop)
    kind = WorkerKind(worker or find_route(message.headers["task"]).worker)
    consumer = ReportingConsumer(
        lambda request: request.execute_using_pool(pool),
        app=celery,
        pool=pool,
        hub=loop,
        timer=Mock(),
        controller=SimpleNamespace(own_tasks=kind.select_tasks(celery.tasks), state=state, use_eventloop=True),
        without_gossip=True,
    )
    setup_worker_optimizations(celery)
    try:
        consumer.update_strategies()
        consumer.create_task_handler()(message)
        pool.executor.shutdown()
        resend_redelivered()
    finally:
        reset_worker_optimizations(celery)
    [end] = ends
    return end
