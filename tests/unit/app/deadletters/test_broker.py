"""Tests queue browsing and publisher confirms with a fake broker connection."""

from collections import deque
from collections.abc import Callable, Sequence
from types import SimpleNamespace
from typing import Any

import pytest
from amqp import Message as AmqpMessage
from amqp.exceptions import AccessRefused, NotFound

from app import topology
from app.deadletters import reading
from app.deadletters.broker import (
    BrokerUnavailable,
    ConfirmingPublisher,
    NoSuchQueue,
    NotAllowed,
    QueueBrowser,
    copy_for_archive,
)
from app.messaging.confirms import Publication
from tests.common.app.brokers import FakeConnection

QUEUE = topology.UNROUTED_QUEUE
ITEM = Publication("x", "k", AmqpMessage(b"b"))


def publisher(connection: Any) -> ConfirmingPublisher:
    return ConfirmingPublisher(connection)


def test_publish_distinguishes_acks_from_nacks(monkeypatch: pytest.MonkeyPatch) -> None:
    answers = ("basic_ack", 1, False), ("basic_nack", 2, False), ("basic_ack", 3, True)
    assert publisher(FakeConnection(monkeypatch, *answers)).publish([ITEM] * 3) == [True, False, True]


@pytest.mark.parametrize("answers", [[], [("basic_return", NotFound(), *ITEM), ("basic_ack", 1, False)]])
def test_unconfirmed_or_returned_publish_raises(monkeypatch: pytest.MonkeyPatch, answers) -> None:
    with pytest.raises(BrokerUnavailable, match="did not confirm"):
        publisher(FakeConnection(monkeypatch, *answers)).publish([ITEM])


def test_missing_queue_is_distinguished_from_broker_outage() -> None:
    def failing(error: Exception) -> Any:
        def channel() -> None:
            raise error

        return SimpleNamespace(channel=channel)

    with pytest.raises(NoSuchQueue):
        publisher(failing(NotFound())).count("q")
    with pytest.raises(NotAllowed, match=r"permissions.*queue 'q'"):
        publisher(failing(AccessRefused("ACCESS_REFUSED - configure access to queue 'q' refused"))).count("q")
    with pytest.raises(BrokerUnavailable):
        publisher(failing(ConnectionResetError())).count("q")


class FakeChannel:
    def __init__(self, connection: "FakeQueueConnection") -> None:
        self._connection = connection
        self.callback: Callable[[Any], None] | None = None
        self.credit = 0
        self.held: list[int] = []
        self.is_closed = False

    def basic_qos(self, size: int, count: int, for_all: bool) -> None:
        assert not for_all, "quorum queues reject a global prefetch limit"
        self.credit = count

    def basic_consume(self, queue: str, callback: Callable[[Any], None]) -> str:
        self.callback = callback
        return "tag"

    def basic_ack(self, tag: int) -> None:
        self._connection.acknowledged.append(tag)
        self.credit += 1
        self.held.remove(tag)

    def queue_declare(self, queue: str, passive: bool) -> Any:
        consumers = sum(bool(channel.held) for channel in self._connection.channels)
        self._connection.take_back()
        return SimpleNamespace(consumer_count=consumers + self._connection.other_consumers)

    def basic_cancel(self, tag: str) -> None:
        self.callback = None

    def close(self) -> None:
        assert not any(channel.callback for channel in self._connection.channels), "a consumer would get the messages"
        self.is_closed = True


class FakeQueueConnection:
    """A fake connection with a queue of numbered messages. Deliveries respect the prefetch limits."""

    def __init__(self, messages: int) -> None:
        self.ready = deque(range(1, messages + 1))
        self.channels: list[FakeChannel] = []
        self.acknowledged: list[int] = []
        self.returned: list[int] = []
        self.other_consumers = 0

    @property
    def is_closed(self) -> bool:
        return all(channel.is_closed for channel in self.channels)

    def channel(self) -> FakeChannel:
        self.channels.append(FakeChannel(self))
        return self.channels[-1]

    def take_back(self) -> None:
        """Like a busy broker, notices closed channels late and in the worst order."""
        for channel in reversed(self.channels):
            if channel.is_closed:
                self.returned += channel.held
                channel.held = []

    def drain_events(self, timeout: float) -> None:
        channel = next((channel for channel in self.channels if channel.credit), None)
        if not self.ready or channel is None or channel.callback is None:
            raise TimeoutError
        channel.credit -= 1
        number = self.ready.popleft()
        channel.held.append(number)
        info = {"routing_key": QUEUE, "delivery_tag": number}
        channel.callback(SimpleNamespace(body=str(number).encode(), properties={}, delivery_info=info, channel=channel))


class FakePublisher:
    def __init__(self, length: int, answers: Sequence[bool]) -> None:
        self.length = length
        self.answers = list(answers)

    def count(self, queue: str) -> tuple[int, int]:
        return self.length, 0

    def require_unblocked(self, publication: Publication) -> None: ...

    def publish(self, publications: Sequence[Publication]) -> list[bool]:
        if not self.answers:
            raise BrokerUnavailable("away")
        return self.answers


def browse(connection: Any, length: int, *answers: bool) -> QueueBrowser:
    publisher: Any = FakePublisher(length, answers)
    return QueueBrowser(connection, publisher, QUEUE)


def test_each_message_is_seen_once_and_in_order() -> None:
    connection = FakeQueueConnection(35)
    with browse(connection, 35) as browser:
        pages = [[int(letter.body) for letter in page] for page in browser.pages(15)]
    assert pages == [list(range(1, 16)), list(range(16, 31)), list(range(31, 36))]
    assert not connection.acknowledged
    assert not browser.gaps
    assert connection.is_closed


@pytest.mark.parametrize("deleted", [slice(0), slice(1), slice(1, 9), slice(9, 35)])
def test_messages_return_in_their_order(deleted: slice) -> None:
    connection = FakeQueueConnection(35)
    with browse(connection, 35) as browser:
        [page] = browser.pages(35)
        browser.delete(page[deleted])
    connection.take_back()
    assert connection.returned == [number for number in range(1, 36) if number not in connection.acknowledged]


def test_messages_return_beside_another_consumer(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reading, "_IDLE_SECONDS", 0)
    connection = FakeQueueConnection(35)
    with browse(connection, 35) as browser:
        list(browser.pages(35))
        connection.other_consumers = 1
    assert connection.is_closed


def test_deleted_messages_free_prefetch_slots() -> None:
    connection = FakeQueueConnection(35)
    with browse(connection, 35) as browser:
        for page in browser.pages(5):
            browser.delete(page)
    assert connection.acknowledged == list(range(1, 36))
    assert len(connection.channels) == 2


def test_browser_ignores_later_messages() -> None:
    with browse(FakeQueueConnection(20), 5) as browser:
        [page] = browser.pages(10)
    assert len(page) == 5, "the page includes messages that arrived later"


def test_browsing_ends_when_other_consumer_holds_the_rest() -> None:
    with browse(FakeQueueConnection(3), 8) as browser:
        [page] = browser.pages(10)
    assert len(page) == 3
    assert browser.gaps[0].startswith("5 of the messages")


def test_browser_waits_for_a_slow_broker(monkeypatch: pytest.MonkeyPatch) -> None:
    connection = FakeQueueConnection(1)
    silences = [TimeoutError()] * 3
    deliver = connection.drain_events

    def deliver_late(timeout: float) -> None:
        if silences:
            raise silences.pop()
        deliver(timeout)

    monkeypatch.setattr(connection, "drain_events", deliver_late)
    with browse(connection, 1) as browser:
        assert len(next(browser.pages(10))) == 1
    assert not browser.gaps


def test_empty_queue_is_not_consumed() -> None:
    connection = FakeQueueConnection(0)
    with browse(connection, 0) as browser:
        assert not list(browser.pages(10))
    assert not connection.channels


def test_exception_requeues_all_messages() -> None:
    connection = FakeQueueConnection(3)

    def fail() -> None:
        with browse(connection, 3) as browser:
            next(browser.pages(1))
            raise KeyError

    with pytest.raises(KeyError):
        fail()
    assert connection.is_closed
    assert not connection.acknowledged


def test_move_deletes_only_confirmed_messages() -> None:
    connection = FakeQueueConnection(3)
    with browse(connection, 3, True, False, True) as browser:
        [page] = browser.pages(3)
        assert browser.move([(letter, copy_for_archive(letter)) for letter in page]) == [True, False, True]
    assert connection.acknowledged == [1, 3], "the acknowledged messages differ from the confirmed ones"


def test_move_deletes_nothing_without_confirm() -> None:
    connection = FakeQueueConnection(1)
    with browse(connection, 1) as browser:
        [[letter]] = browser.pages(1)
        with pytest.raises(BrokerUnavailable):
            browser.move([(letter, copy_for_archive(letter))])
    assert not connection.acknowledged
