"""Tests the listener with kombu's in-memory broker: the order of binding and loading, and what triggers a reload."""

import threading
import time
import uuid
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from amqp import NotFound
from kombu import Connection, Exchange, Producer, Queue

from app.messaging import fanout
from app.messaging.fanout import FanoutListener


class FakeSource:
    """The state that the listener syncs. ``loaded`` has the load times, and ``received`` the applied messages."""

    def __init__(self) -> None:
        self.loaded: list[float] = []
        self.received: list[bytes] = []
        self.fault: Exception | None = None
        self.while_loading: Callable[[], None] = lambda: None
        self.applies = True

    def load(self) -> None:
        if self.fault:
            raise self.fault
        self.while_loading()
        self.loaded.append(time.monotonic())

    def apply(self, body: bytes) -> bool:
        self.received.append(body)
        return self.applies


class MemoryExchange:
    """A fanout exchange on the in-memory broker."""

    def __init__(self) -> None:
        self.name = f"news-{uuid.uuid4()}"
        self.connection = Connection("memory://")
        Exchange(self.name, "fanout")(self.connection.default_channel).declare()

    def publish(self, text: str) -> None:
        Producer(self.connection).publish(text, exchange=self.name, routing_key="", content_type="text/plain")


@pytest.fixture
def exchange(monkeypatch: pytest.MonkeyPatch) -> MemoryExchange:
    monkeypatch.setattr(fanout, "_POLL_SECONDS", 0.01)
    monkeypatch.setattr(fanout, "_RETRY_SECONDS", 0.01)
    # The in-memory broker does not support heartbeats.
    monkeypatch.setattr(Connection, "heartbeat_check", lambda self, rate=2: None)
    return MemoryExchange()


@pytest.fixture
def source() -> FakeSource:
    return FakeSource()


Listen = Callable[..., FanoutListener]


@pytest.fixture
def listen(exchange: MemoryExchange, source: FakeSource) -> Iterator[Listen]:
    started: list[FanoutListener] = []

    def start(**options: Any) -> FanoutListener:
        listener = FanoutListener(exchange.connection, exchange.name, load=source.load, apply=source.apply, **options)
        started.append(listener)
        listener.start()
        return listener

    yield start
    for listener in started:
        listener.stop()
    for thread in threading.enumerate():
        if thread.name.startswith("listens to"):
            thread.join(60)


def wait_until(look: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + 60
    while not look():
        assert time.monotonic() < deadline, f"timed out after 60 s waiting for {what}"
        time.sleep(0.005)


def test_change_during_the_load_is_applied_after_it(
    exchange: MemoryExchange, source: FakeSource, listen: Listen
) -> None:
    source.while_loading = lambda: exchange.publish("changed meanwhile")
    listen()
    wait_until(lambda: source.received == [b"changed meanwhile"], "a change between the load's look and its end")
    assert len(source.loaded) == 1


def test_each_listener_receives_every_message(exchange: MemoryExchange, source: FakeSource, listen: Listen) -> None:
    listeners = [listen(), listen()]
    wait_until(lambda: all(listener.is_synced for listener in listeners), "both in step")
    exchange.publish("news")
    wait_until(lambda: source.received == [b"news", b"news"], "a message for each")


def test_unappliable_message_triggers_reload(exchange: MemoryExchange, source: FakeSource, listen: Listen) -> None:
    listener = listen()
    wait_until(lambda: listener.is_synced, "in step")
    source.applies = False
    exchange.publish("???")
    wait_until(lambda: len(source.loaded) == 2, "a second load")


def test_listener_survives_apply_error(exchange: MemoryExchange, source: FakeSource, listen: Listen) -> None:
    listener = listen()
    wait_until(lambda: listener.is_synced, "in step")
    source.received = None  # type: ignore[assignment]
    exchange.publish("boom")
    wait_until(lambda: len(source.loaded) == 2, "a second load")
    source.received = []
    exchange.publish("later")
    wait_until(lambda: source.received == [b"later"], "later messages")


def test_listener_is_unsynced_until_source_loads(source: FakeSource, listen: Listen) -> None:
    source.fault = OSError("away")
    synced = threading.Event()
    listener = listen(on_synced=synced.set)
    time.sleep(0.1)
    assert not listener.is_synced
    source.fault = None
    assert synced.wait(60)
    assert listener.is_synced


def test_reconnect_rebinds_and_reloads(source: FakeSource, listen: Listen, monkeypatch: pytest.MonkeyPatch) -> None:
    lost = threading.Event()
    cut = threading.Event()
    farewells = list[str]()
    monkeypatch.setattr(Connection, "release", lambda self: farewells.append("release"))
    listener = listen(on_lost=lost.set)
    wait_until(lambda: listener.is_synced, "in step")

    def heartbeat_check(self: Connection, rate: int = 2) -> None:
        if not cut.is_set():
            cut.set()
            raise ConnectionResetError("cut")

    monkeypatch.setattr(Connection, "heartbeat_check", heartbeat_check)
    assert lost.wait(60), "the lost connection was not reported"
    wait_until(lambda: listener.is_synced and len(source.loaded) == 2, "a second load")
    assert not farewells, "a graceful close would hang on an unresponsive broker"


def test_listener_reloads_periodically(source: FakeSource, listen: Listen) -> None:
    listen(refresh_seconds=0.02)
    wait_until(lambda: len(source.loaded) >= 3, "loads without any message")


def test_slow_load_does_not_count_as_stall(source: FakeSource, listen: Listen) -> None:
    begun, ends = threading.Event(), threading.Event()

    def load_slowly() -> None:
        begun.set()
        ends.wait(60)

    source.while_loading = load_slowly
    listener = listen()
    assert begun.wait(60)
    assert listener.silence_seconds == 0, "the load time counts as a stall"
    ends.set()
    wait_until(lambda: listener.is_synced, "in step")


def test_deleted_queue_is_redeclared(
    exchange: MemoryExchange, source: FakeSource, listen: Listen, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fanout, "_QUEUE_SECONDS", 0.05)
    lost = threading.Event()
    listener = listen(on_lost=lost.set)
    wait_until(lambda: listener.is_synced, "in step")
    declare = Queue.queue_declare

    def first_is_gone(self: Queue, passive: bool = False, **options: Any) -> object:
        if passive and not lost.is_set():
            raise NotFound(f"no queue '{self.name}'")
        return declare(self, passive=passive, **options)

    # Simulate the deletion, because the in-memory broker creates any queue that is read from.
    monkeypatch.setattr(Queue, "queue_declare", first_is_gone)
    assert lost.wait(60), "the lost queue was not reported"
    wait_until(lambda: listener.is_synced and len(source.loaded) == 2, "a second load")
    exchange.publish("later")
    wait_until(lambda: source.received == [b"later"], "messages by the new queue")


def test_existing_queue_is_not_redeclared(source: FakeSource, listen: Listen, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fanout, "_QUEUE_SECONDS", 0.01)
    listener = listen()
    wait_until(lambda: listener.is_synced, "in step")
    time.sleep(0.2)
    assert listener.is_synced
    assert len(source.loaded) == 1, "the source was reloaded"
