"""Browses dead-letter queues and republishes their messages without losing any."""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import islice
from typing import Any, Self

from amqp import Message
from amqp.exceptions import AccessRefused, AMQPError, MessageNacked, NotFound
from kombu import Connection
from kombu.exceptions import OperationalError

from app import topology
from app.deadletters.message import REPLAYS, REPLAYS_RUN, WORK_QUEUE, DeadLetter
from app.deadletters.reading import Blocked, Reader, require_unblocked
from app.messaging.broker import broker_connection, open_connection
from app.messaging.confirms import Confirm, ConfirmChannel, Publication
from app.messaging.messages import DEATHS, DELIVERY_HEADERS
from app.messaging.publishing import PUBLISHED_AT
from app.settings import BrokerSettings
from app.tracing.messages import with_trace_link

_EXCHANGES = {binding.queue: binding.exchange for binding in topology.BINDINGS if binding.routing_key == binding.queue}
"""For each queue, the exchange that routes only to it. The routing key is the queue's name."""

_ROUTING = ("CC", "BCC")
"""Headers that route a message to additional queues."""

_REFUSED = ("user_id", "expiration", "cluster_id", "reply_to")
"""Properties that are removed before republishing.

The broker rejects another user's ``user_id``, and may reject a stale ``reply_to``. With ``expiration``, the copy would
not be kept.
"""


def copy_for_work_queue(letter: DeadLetter, queue: str, *, replay: str | None = None) -> Publication:
    """Returns a new message for ``queue`` only, with its retry count reset. ``replay`` is the id of the replay run.

    The death headers are removed, because the broker uses them to detect and drop cycles. The message starts a new
    trace.
    """
    headers = with_trace_link(_without_keys(letter.headers, REPLAYS, REPLAYS_RUN, WORK_QUEUE))
    headers = {name: value for name, value in headers.items() if not name.startswith(DEATHS)}
    if "retries" in headers:
        headers["retries"] = 0
    if PUBLISHED_AT in headers:
        headers[PUBLISHED_AT] = time.time()
    if replay is not None:
        headers |= {REPLAYS: letter.replays + 1, REPLAYS_RUN: replay}
    return _build_publication(letter, queue, headers)


def copy_for_archive(letter: DeadLetter) -> Publication:
    """Returns a copy for the archive, with its death headers. A header records the work queue, as the key changes."""
    headers = dict(letter.headers) | ({WORK_QUEUE: letter.work_queue} if letter.work_queue else {})
    return _build_publication(letter, topology.archive_queue(letter.queue.partition(".")[2]), headers)


def copy_for_dead_letter_queue(letter: DeadLetter) -> Publication:
    """Like ``copy_for_archive``, but resets the replay count, or the next replay would archive the message again."""
    headers = _without_keys(copy_for_archive(letter).message.headers, REPLAYS, REPLAYS_RUN)
    return _build_publication(letter, topology.dead_letter_queue(letter.queue.partition(".")[2]), headers)


def _build_publication(letter: DeadLetter, queue: str, headers: Mapping[str, Any]) -> Publication:
    properties = _without_keys(letter.properties, *_REFUSED) | {
        "delivery_mode": 2,
        "application_headers": _without_keys(headers, *_ROUTING, *DELIVERY_HEADERS),
    }
    return Publication(_EXCHANGES[queue], queue, Message(letter.body, **properties))


def _without_keys(table: Mapping[str, Any], *names: str) -> dict[str, Any]:
    return {name: value for name, value in table.items() if name not in names}


class BrokerUnavailable(Exception):
    """The broker is unavailable or did not confirm in time. Unconfirmed messages may still have arrived."""


class NoSuchQueue(Exception):
    """The queue does not exist."""


class NotAllowed(Exception):
    """The broker rejected the login or denied a permission. Retrying does not help."""


@contextmanager
def _translate_broker_errors(complaint: str) -> Iterator[None]:
    """Converts access errors to ``NotAllowed``, and other connection errors to ``BrokerUnavailable``."""
    try:
        yield
    except Blocked as error:
        raise BrokerUnavailable(str(error)) from error
    except AccessRefused as error:
        raise NotAllowed(f"the broker refused access; check the user's password and permissions: {error}") from error
    except (OperationalError, AMQPError, OSError) as error:
        raise BrokerUnavailable(f"{complaint}: {error!r}") from error


class ConfirmingPublisher:
    """Publishes batches and reads queue statistics. ``connection`` must not wait for confirms itself."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    @_translate_broker_errors("the broker did not confirm the messages")
    def publish(self, publications: Sequence[Publication]) -> list[bool]:
        """Publishes all messages and waits for the confirms. Returns whether the broker accepted each one."""
        batch = [Confirm(publication) for publication in publications]
        channel = self._connection.channel()
        ConfirmChannel(channel).publish(batch)
        channel.close()
        return [_is_confirmed(confirm) for confirm in batch]

    @_translate_broker_errors("the broker does not answer")
    def require_unblocked(self, publication: Publication) -> None:
        """Raises ``BrokerUnavailable`` during an alarm, which would otherwise delay a copy and duplicate it."""
        require_unblocked(self._connection, publication.exchange, publication.routing_key)

    @_translate_broker_errors("the broker does not answer")
    def count(self, queue: str) -> tuple[int, int]:
        """Returns the queue's numbers of ready messages and consumers. Raises ``NoSuchQueue`` or ``NotAllowed``."""
        try:
            with self._connection.channel() as channel:
                declared = channel.queue_declare(queue, passive=True)
        except NotFound as error:
            raise NoSuchQueue(queue) from error
        return int(declared.message_count), int(declared.consumer_count)


def _is_confirmed(confirm: Confirm) -> bool:
    try:
        confirm.wait()
    except MessageNacked:
        return False
    return True


class QueueBrowser:
    """A context manager that reads the ``length`` ready messages of a queue once.

    ``connection`` must have heartbeats disabled. It is not read while the caller is busy, so that deliveries do not
    pile up in memory. The publisher must use another connection. On exit, the broker takes back all undeleted messages.
    """

    def __init__(self, connection: Connection, publisher: ConfirmingPublisher, queue: str) -> None:
        self.queue = queue
        self.publisher = publisher
        self._reader = Reader(connection, [queue], publisher.count)
        self._has_published = False
        self.length = self._reader.unread
        self.gaps = self._reader.gaps
        """The reasons why some messages could not be read."""

    def __enter__(self) -> Self:
        return self

    @_translate_broker_errors("lost the connection to the broker")
    def __exit__(self, *_: object) -> None:
        self._reader.close()

    def pages(self, size: int) -> Iterator[list[DeadLetter]]:
        """Yields the messages in lists of ``size``. The last list may be shorter."""
        letters = (DeadLetter.read(queue, message) for queue, message in self._reader)
        with _translate_broker_errors("lost the connection to the broker"):
            while page := list(islice(letters, size)):
                yield page

    @_translate_broker_errors("lost the connection to the broker")
    def delete(self, letters: Iterable[DeadLetter]) -> None:
        """Removes the messages from the queue permanently."""
        for letter in letters:
            self._reader.delete(self.queue, letter.channel, letter.delivery_tag)

    def move(self, moves: Sequence[tuple[DeadLetter, Publication]]) -> list[bool]:
        """Publishes the copies, and deletes each original whose copy the broker confirms.

        Returns whether each message was moved. A message stays in place if its target queue is full.
        """
        if moves and not self._has_published:
            self.publisher.require_unblocked(moves[0][1])
            self._has_published = True
        taken = self.publisher.publish([publication for _, publication in moves])
        self.delete(letter for (letter, _), is_taken in zip(moves, taken, strict=True) if is_taken)
        return taken


Browse = Callable[[str], QueueBrowser]
"""Returns a browser for the named queue. Raises ``NoSuchQueue``, ``NotAllowed`` or ``BrokerUnavailable``."""


@contextmanager
def connect_to_broker(settings: BrokerSettings) -> Iterator[Browse]:
    """Connects to the broker within the block."""
    connection = broker_connection(settings, heartbeat_seconds=0, awaits_confirms=False)
    with ExitStack() as connections:
        with _translate_broker_errors("cannot connect to the broker"):
            reading, publishing = (connections.enter_context(open_connection(connection)) for _ in range(2))
        yield partial(QueueBrowser, reading, ConfirmingPublisher(publishing))
