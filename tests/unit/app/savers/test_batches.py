"""Tests a saver's consumer with a fake broker, clock and store."""

import itertools
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock
from uuid import uuid4

import pytest
from amqp.exceptions import AccessRefused
from kombu.exceptions import OperationalError

from app.domain.rewards import Character
from app.events import CONTENT_TYPE, RewardGranted, write_event
from app.events.batch import Outage
from app.runtime.health import ConsumerHealth
from app.savers import consumer
from app.savers.consumer import BatchConsumer

SIZE = 3
SECONDS = 5.0
CAN = Character(code="char-can", name="캐니", type="금속류", dialog="안녕")


def event(user: str) -> RewardGranted:
    return RewardGranted(task_id=str(uuid4()), user_id=user, character=CAN, granted_at=datetime.now(UTC))


@dataclass
class FakeStore:
    """A fake store that rejects events of the user "bad", and fails every save while ``is_down`` is set."""

    is_down: bool = False
    saved: list[str] = field(default_factory=list)
    calls: list[int] = field(default_factory=list)
    called_at: list[float] = field(default_factory=list)

    def save(self, events: Sequence[RewardGranted]) -> None:
        self.calls.append(len(events))
        if self.is_down:
            raise Outage("away")
        if any(event.user_id == "bad" for event in events):
            raise ValueError("refused")
        self.saved += [event.user_id for event in events]


class FakeBroker:
    """A fake connection and channel that runs the next step of ``script`` each time the consumer waits for events.

    After the last step, it stops the consumer. The clock advances only while the consumer waits.
    """

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *script: Callable[[], None] | str | float) -> None:
        self.now = 100.0
        self.store = FakeStore()
        self.acks: list[tuple[int, bool]] = []
        self.rejected: list[int] = []
        self.is_slow = False
        self.heartbeats = 0
        self.prefetch = 0
        self.is_cancelled = False
        self.auto_decode = True
        self.health = ConsumerHealth(lambda: self.now)
        self._script = list(script)
        self._tag = 0
        self._running: list[Callable[[], None]] = []
        clock = SimpleNamespace(monotonic=lambda: self.now, time=lambda: self.now, sleep=lambda _: None)
        monkeypatch.setattr(consumer, "time", clock)
        connection: Any = self
        self.consumer = BatchConsumer(connection, "test", self._save, health=self.health, size=SIZE, seconds=SECONDS)
        self.consumer._saver = SimpleNamespace(submit=self._submit, shutdown=lambda **_: None)  # type: ignore

    def run(self) -> None:
        self.consumer.run()

    def finish(self) -> None:
        """Completes the save that is in progress."""
        self._running.pop()()

    def _save(self, events: Sequence[RewardGranted]) -> None:
        self.store.called_at.append(self.now)
        self.store.save(events)

    def _submit(self, work: Callable[..., Any], *arguments: Any) -> "Future[Any]":
        future: Future[Any] = Future()

        def run() -> None:
            try:
                future.set_result(work(*arguments))
            except Exception as error:
                future.set_exception(error)

        self._running.append(run)
        if not self.is_slow:
            self.finish()
        return future

    def drain_events(self, timeout: float) -> None:
        step = self._script.pop(0) if self._script else self.consumer.stop
        if isinstance(step, str):
            self._deliver(step)
        elif callable(step):
            step()
        else:
            self.now += timeout
            if step > timeout:
                self._script.insert(0, step - timeout)
            raise TimeoutError

    def _deliver(self, user: str) -> None:
        self._tag += 1
        body = b"garbage" if user == "garbage" else write_event(event(user))
        properties = {"content_type": CONTENT_TYPE}
        self._callback(SimpleNamespace(body=body, properties=properties, delivery_info={"delivery_tag": self._tag}))

    def heartbeat_check(self) -> None:
        self.heartbeats += 1

    def basic_consume(self, queue: str, callback: Callable[[Any], None]) -> str:
        assert not self.auto_decode, "bodies must stay bytes until they are validated"
        self._callback = callback
        return "tag"

    def basic_ack(self, delivery_tag: int, multiple: bool = False) -> None:
        self.acks.append((delivery_tag, multiple))

    def basic_reject(self, delivery_tag: int, requeue: bool) -> None:
        assert not requeue, "requeueing would redeliver the message in a loop"
        self.rejected.append(delivery_tag)

    def basic_qos(self, _size: int, count: int, is_global: bool) -> None:
        assert not is_global, "quorum queues refuse a global prefetch"
        self.prefetch = count

    def basic_cancel(self, _: str) -> None:
        self.is_cancelled = True

    def connect(self) -> None:
        self._tag = 0

    def clone(self) -> "FakeBroker":
        return self

    def channel(self) -> "FakeBroker":
        return self

    def __enter__(self) -> "FakeBroker":
        return self

    def __exit__(self, *_: object) -> None: ...


Script = Callable[..., FakeBroker]


@pytest.fixture
def script(monkeypatch: pytest.MonkeyPatch) -> Script:
    """Returns a broker factory. Each step is a user whose event arrives, a number of seconds to pass, or a callable."""
    return lambda *steps: FakeBroker(monkeypatch, *steps)


def test_full_batch_is_saved_with_single_ack(script: Script) -> None:
    broker = script("a", "b", "c")
    broker.run()
    assert broker.store.calls == [3], "the rows were not saved as one batch"
    assert broker.acks == [(3, True)]


def test_partial_batch_is_flushed_after_timeout(script: Script) -> None:
    broker = script("a", SECONDS - 1, "b", 60.0)
    broker.run()
    assert broker.store.saved == ["a", "b"]
    assert broker.store.called_at == [pytest.approx(100 + SECONDS)]


def test_empty_batch_is_not_saved(script: Script) -> None:
    broker = script(10 * SECONDS)
    broker.run()
    assert broker.store.calls == []


def test_next_batch_fills_during_save(script: Script) -> None:
    seen: list[Any] = []
    broker = script("a", "b", "c", "d", "e", lambda: seen.extend(broker.acks), lambda: broker.finish(), 1.0)
    broker.is_slow = True

    def end() -> None:
        seen.append(list(broker.acks))
        broker.is_slow = False

    broker._script.append(end)
    broker.run()
    assert seen == [[(3, True)]], "the acknowledgement does not cover exactly the saved batch"
    assert broker.acks == [(3, True), (5, True)]
    assert broker.store.calls == [3, 2]
    assert broker.prefetch == 2 * SIZE


def test_unreadable_message_is_dead_lettered_individually(script: Script) -> None:
    seen: list[int] = []
    broker = script("a", "garbage", "b", lambda: seen.extend(broker.rejected), "c")
    broker.run()
    assert seen == [2]
    assert broker.store.saved == ["a", "b", "c"]
    assert broker.acks == [(4, True)]


def test_only_rejected_rows_are_dead_lettered(script: Script) -> None:
    broker = script("a", "bad", "c")
    broker.run()
    assert broker.store.saved == ["a", "c"], "valid events were not saved"
    assert (broker.rejected, broker.acks) == ([2], [(3, True)])


def test_outage_retries_batch_without_ack(script: Script) -> None:
    seen: list[Any] = []

    def comes_back() -> None:
        seen.extend(broker.acks + broker.rejected)
        broker.store.is_down = False

    broker = script("a", "b", "c", "d", 60.0, comes_back, 5.0)
    broker.store.is_down = True
    broker.run()
    assert seen == []
    assert broker.store.saved == ["a", "b", "c", "d"]
    assert broker.acks[0] == (3, True)


def test_outage_backoff_is_capped(script: Script) -> None:
    broker = script("a", "b", "c", 60.0)
    broker.store.is_down = True
    broker.run()
    call_times = broker.store.called_at
    waits = [after - before for before, after in itertools.pairwise(call_times)][:-1]
    assert min(waits) > 0, "a retry has no delay"
    assert waits[-1] > waits[0]
    assert max(waits) <= 5
    assert broker.heartbeats > 60, "too few heartbeats were sent during the outage"


def test_outage_during_row_fallback_dead_letters_nothing(script: Script) -> None:
    broker = script("a", "bad", "c")
    save = broker.store.save

    def away_for_single_rows(events: Sequence[RewardGranted]) -> None:
        broker.store.is_down = len(events) == 1
        save(events)

    broker.store.save = away_for_single_rows  # type: ignore[method-assign]
    broker.run()
    assert (broker.acks, broker.rejected) == ([], [])


def test_shutdown_flushes_partial_batch(script: Script) -> None:
    broker = script("a")
    broker.run()
    assert broker.store.saved == ["a"]
    assert broker.now == 100
    assert broker.acks == [(1, True)]


def test_shutdown_does_not_wait_for_unavailable_store(script: Script) -> None:
    broker = script("a")
    broker.store.is_down = True
    broker.run()
    assert broker.store.calls == [1]
    assert broker.acks == []


def test_row_fallback_applies_only_to_data_errors(script: Script) -> None:
    broker = script("a", "b")
    broker.store.is_down = True
    broker.run()
    assert broker.store.calls == [2], "the batch was retried row by row during an outage"


def test_full_batch_does_not_wait_for_the_timeout(script: Script) -> None:
    broker = script("a", "b", "c", 60.0)
    broker.run()
    assert broker.store.called_at == [100]


@pytest.mark.parametrize(
    ("users", "rejected", "acks"), [(("a", "b", "bad"), [3], [(2, True)]), (("bad",) * 3, [1, 2, 3], [])]
)
def test_rejected_message_is_never_acknowledged(
    script: Script, users: tuple[str, ...], rejected: list[int], acks: list[tuple[int, bool]]
) -> None:
    """The broker closes a channel that settles a message twice."""
    broker = script(*users)
    broker.run()
    assert (broker.rejected, broker.acks) == (rejected, acks)


@pytest.mark.parametrize("failure", [ConnectionResetError, AccessRefused, OperationalError])
def test_reconnect_forgets_the_messages_of_the_lost_connection(
    script: Script, monkeypatch: pytest.MonkeyPatch, failure: type[Exception]
) -> None:
    """Their delivery tags would acknowledge other messages on the new connection."""
    monkeypatch.setattr(consumer, "_FIRST_WAIT_SECONDS", 0)
    broker = script("a", "b", Mock(side_effect=failure), "c")
    broker.run()
    assert (broker.store.saved, broker.acks) == (["c"], [(1, True)])


def test_reconnects_back_off_until_one_succeeds(script: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    waits: list[float] = []
    broker = script(Mock(side_effect=OSError))
    monkeypatch.setattr(broker, "connect", Mock(side_effect=[*[OSError] * 4, None, OSError, None]))
    monkeypatch.setattr(broker.consumer._stopping, "wait", waits.append)
    broker.run()
    assert waits == [1, 2, 4, 4, 0.5, 1]


def test_idle_consumer_is_healthy_until_it_stops(script: Script) -> None:
    seen: list[bool] = []
    broker = script(120.0, lambda: seen.extend([broker.health.is_alive, broker.health.is_ready]))
    broker.run()
    assert seen == [True, True]
    assert broker.is_cancelled
    assert not broker.health.is_ready


def test_shutdown_saves_all_held_messages_in_batches(script: Script) -> None:
    def stop_during_save() -> None:
        broker.consumer.stop()
        broker.is_slow = False
        broker.finish()

    broker = script(*"abcdefg", stop_during_save)
    broker.is_slow = True
    broker.run()
    assert broker.store.calls == [3, 3, 1]
