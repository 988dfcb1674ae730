"""Tests queue browsing and publisher confirms with a fake broker connection."""

from collections import deque
from collections.abc import Callable, Sequence
from types import SimpleNamespace
from typing import Any

import pytest
from amqp import Message as AmqpMessage
from amqp.exceptions import AccessRefused, NotFound

from app import topology
from app.deadletters.broker import (
    BrokerUnavailable,
    ConfirmingPublisher,
    NoSuchQueue,
    NotAllowed,
    QueueBrowser,
    copy_for_archive,
)
from app.messaging.confirms import Publication
from tests.unit.app.brokers import FakeConnection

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


class FakeMessage:
    def __init__(self, number: int) -> None:
        self.body = str(number).encode()
        self.properties = {"application_headers": {"text": "a"}}
        self.delivery_info = {"routing_key": QUEUE, "delivery_tag": number}


class FakeQueueConnection:
    """A fake connection with one channel and a queue of numbered messages. Deliveries respect the prefetch limit."""

    def __init__(self, messages: int) -> None:
        self.ready = deque(range(1, messages + 1))
        self.consumers = 0
        self.held = 0
        self.acknowledged: list[int] = []
        self.is_closed = False

    def channel(self) -> "FakeQueueConnection":
        return self

    def basic_qos(self, size: int, count: int, for_all: bool) -> None:
        assert not for_all, "quorum queues reject a global prefetch limit"
        self.window = count

    def basic_consume(self, queue: str, callback: Callable[[FakeMessage], None]) -> None:
        self.callback = callback
        self.consumers += 1

    def basic_ack(self, tag: int) -> None:
        self.acknowledged.append(tag)
        self.held -= 1

    def close(self) -> None:
        self.is_closed = True

    def drain_events(self, timeout: float) -> None:
        if not self.ready or self.held == self.window * self.consumers:
            raise TimeoutError
        self.held += 1
        self.callback(FakeMessage(self.ready.popleft()))


class FakePublisher:
    def __init__(self, length: int, answers: Sequence[bool]) -> None:
        self.length = length
        self.answers = list(answers)

    def count(self, queue: str) -> tuple[int, int]:
        return self.length, 0

    def publish(self, publications: Sequence[Publication]) -> list[bool]:
        if not self.answers:
            raise BrokerUnavailable("away")
        return self.answers


@pytest.fixture(autouse=True)
def small_windows(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("app.deadletters.broker._WINDOW", 10)


def browse(connection: Any, length: int, *answers: bool) -> QueueBrowser:
    publisher: Any = FakePublisher(length, answers)
    return QueueBrowser(connection, publisher, QUEUE)


def test_each_message_is_seen_once_and_in_order() -> None:
    connection = FakeQueueConnection(35)
    with browse(connection, 35) as browser:
        pages = [[int(letter.body) for letter in page] for page in browser.pages(15)]
    assert pages == [list(range(1, 16)), list(range(16, 31)), list(range(31, 36))]
    assert not connection.acknowledged
    assert connection.consumers == 4, "each full prefetch window needs a new consumer"
    assert connection.is_closed


def test_deleted_messages_free_prefetch_slots() -> None:
    connection = FakeQueueConnection(35)
    with browse(connection, 35) as browser:
        for page in browser.pages(5):
            browser.delete(page)
    assert connection.acknowledged == list(range(1, 36))
    assert connection.consumers == 1


def test_browser_ignores_later_messages() -> None:
    with browse(FakeQueueConnection(20), 5) as browser:
        [page] = browser.pages(10)
    assert len(page) == 5, "the page includes messages that arrived later"


def test_browsing_ends_when_other_consumer_holds_the_rest() -> None:
    with browse(FakeQueueConnection(3), 8) as browser:
        [page] = browser.pages(10)
    assert len(page) == 3


def test_empty_queue_is_not_consumed() -> None:
    connection = FakeQueueConnection(0)
    with browse(connection, 0) as browser:
        assert not list(browser.pages(10))
    assert not connection.consumers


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
