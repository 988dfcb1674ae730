"""Tests the relay with a fake outbox stream."""

import threading
import time
from typing import Any

import pytest
from kombu.exceptions import OperationalError
from redis.exceptions import ConnectionError, OutOfMemoryError

from app.api import relay
from app.api.relay import Relay
from tests.common.clients import wait_for

Entries = dict[bytes, bytes]


class FakeOutbox:
    """A fake outbox that delivers new entries once. Unacknowledged entries belong to this consumer or a dead one."""

    def __init__(self, new: list[str], dead: list[str] | None = None) -> None:
        self._new = [(number, name) for number, name in enumerate(new)]
        self._dead = [(number + 1000, name) for number, name in enumerate(dead or [])]
        self._own: list[tuple[int, str]] = []
        self.faults = 0
        self.fault: type[Exception] = ConnectionError
        self.is_full = False

    @property
    def waiting(self) -> list[str]:
        return [name for _, name in [*self._own, *self._new, *self._dead]]

    def xgroup_create(self, *_: Any, **__: Any) -> None:
        if self.is_full:
            raise OutOfMemoryError("command not allowed when used memory > 'maxmemory'.")

    def xreadgroup(self, group: str, consumer: str, streams: dict[str, str], **_: Any) -> Any:
        if self.faults:
            self.faults -= 1
            raise self.fault
        [start] = streams.values()
        if start == ">":
            time.sleep(0.001)
            self._own = self._own + self._new
            self._new = []
        return [[b"outbox", [(number, {b"task_id": name.encode()}) for number, name in self._own]]]

    def xautoclaim(self, *_: Any, **__: Any) -> Any:
        claimed = self._dead
        self._dead = []
        self._own = claimed + self._own
        return [b"0-0", claimed, []]

    def xinfo_consumers(self, *_: Any) -> list[Any]:
        return []

    def pipeline(self, **_: Any) -> "FakeOutbox":
        return self

    def xack(self, stream: str, group: str, *numbers: int) -> None: ...

    def xdel(self, stream: str, *numbers: int) -> None:
        self._own = [entry for entry in self._own if entry[0] not in numbers]

    def execute(self) -> None: ...


class FakeBroker:
    """A fake broker that rejects the first ``refusals`` publishes and accepts the rest."""

    def __init__(self, refusals: int = 0) -> None:
        self._refusals = refusals
        self._lock = threading.Lock()
        self.attempts = 0
        self.published: list[str] = []

    def publish(self, task_id: str) -> None:
        with self._lock:
            self.attempts += 1
            if self._refusals:
                self._refusals -= 1
                raise OperationalError("no broker")
            self.published.append(task_id)


@pytest.fixture(autouse=True)
def _fast_retries(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(relay, "_FIRST_WAIT_SECONDS", 0.001)
    monkeypatch.setattr(relay, "_LONGEST_WAIT_SECONDS", 0.001)


def make_relay(publish: Any, outbox: Any, *, threads: int) -> Relay:
    """Returns a relay that calls ``publish`` instead of a broker."""
    outbox_relay = Relay(outbox, threads=threads)
    outbox_relay.publish = publish  # type: ignore[method-assign]
    return outbox_relay


def run_until_empty(outbox: Any, broker: FakeBroker, threads: int = 2) -> None:
    outbox_relay = make_relay(broker.publish, outbox, threads=threads)
    outbox_relay.start()
    try:
        wait_for("an empty outbox", lambda: not outbox.waiting, every_seconds=0.002)
    finally:
        outbox_relay.stop()


def test_entries_are_published_and_deleted() -> None:
    broker = FakeBroker()
    run_until_empty(FakeOutbox(["a", "b", "c"]), broker)
    assert sorted(broker.published) == ["a", "b", "c"]


def test_refused_entry_stays_in_the_outbox_until_it_is_published() -> None:
    broker = FakeBroker(refusals=5)
    run_until_empty(FakeOutbox(["a", "b", "c"]), broker)
    assert sorted(broker.published) == ["a", "b", "c"], "a refused entry was lost or duplicated"


def test_broker_refusal_stops_whole_batch() -> None:
    broker = FakeBroker(refusals=2)
    run_until_empty(FakeOutbox(["a", "b", "c"]), broker, threads=1)
    assert broker.attempts == 2 + 3, "the relay continued the batch after the broker refused a message"


def test_relay_publishes_while_redis_is_full() -> None:
    outbox = FakeOutbox(["a"])
    broker = FakeBroker()
    outbox.is_full = True
    run_until_empty(outbox, broker)
    assert broker.published == ["a"]


def test_entries_of_dead_relay_are_claimed() -> None:
    broker = FakeBroker()
    run_until_empty(FakeOutbox(["new"], dead=["old"]), broker)
    assert sorted(broker.published) == ["new", "old"]


def test_relay_finishes_batch_on_shutdown() -> None:
    outbox: Any = FakeOutbox(["a"])
    begun = threading.Event()
    may_end = threading.Event()
    published = []

    def publish(task_id: str) -> None:
        begun.set()
        may_end.wait(60)
        published.append(task_id)

    outbox_relay = make_relay(publish, outbox, threads=1)
    outbox_relay.start()
    begun.wait(60)
    threading.Timer(0.02, may_end.set).start()
    outbox_relay.stop()
    assert (published, outbox.waiting) == (["a"], [])


@pytest.mark.parametrize("fault", [ConnectionError, LookupError])
def test_relay_survives_redis_and_internal_errors(fault: type[Exception]) -> None:
    outbox = FakeOutbox(["a"])
    broker = FakeBroker()
    outbox.faults = 3
    outbox.fault = fault
    run_until_empty(outbox, broker)
    assert broker.published == ["a"]
