"""Reads and moves dead letters over AMQP.

A letter is acknowledged only after the broker has confirmed its copy. However the connection ends, the broker returns
all other letters to their queue.
"""

import ssl
from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any

import amqp
from amqp.method_framing import frame_handler

from eco2._base.console import say_to_stderr
from eco2._base.errors import CliError
from eco2._cli.dead_letters.letter import Letter
from eco2._cli.dead_letters.properties import Properties
from infra.library.rabbitmq._dead_letters import dead_letter_queue

_SECONDS = 60
_WINDOW = 500
"""The prefetch count of one consumer. basic.get would slow down with each message that stays unacknowledged."""
_CONTENT_HEADER_FRAME = 2
_PROPERTIES_OFFSET = 12
_NO_PROPERTIES = bytes(2)


@contextmanager
def _explain_errors(problem: str) -> Iterator[None]:
    try:
        yield
    except (amqp.AMQPError, OSError, ValueError) as error:
        raise CliError(f"{problem}: {str(error).rstrip('.') or type(error).__name__}. No message is lost.") from None


class Session:
    """All methods raise ``CliError``."""

    def __init__(self, connection: amqp.Connection) -> None:
        self._connection = connection
        self._consumers: list[str] = []
        self._credit: Counter[str] = Counter()
        """The number of letters that the consumers can still receive, by owner."""
        self._published = 0
        self._confirms: dict[int, bool | None] = {}
        self._channel = connection.channel()
        self._channel.basic_qos(0, _WINDOW, False)
        self._channel.confirm_select()
        self._channel.events["basic_ack"].add(partial(self._record_confirm, True))
        self._channel.events["basic_nack"].add(partial(self._record_confirm, False))

    def read(self, owners: Sequence[str]) -> Iterator[Letter]:
        """Yields these queues' dead letters. It counts them first, so a retry that fails again is not read twice."""
        counts = {owner: self._count(dead_letter_queue(owner)) for owner in owners}
        for owner, count in counts.items():
            arrived: deque[amqp.Message] = deque()
            for position in range(1, count + 1):
                with _explain_errors(f"Message {position} of {count} in {dead_letter_queue(owner)} cannot be read"):
                    letter = self._receive(owner, arrived)
                yield letter

    @_explain_errors("The broker has not confirmed the retries")
    def move(self, moves: Sequence[tuple[Letter, str]]) -> list[Letter]:
        """Moves each letter to its exchange, and returns those that the broker has refused."""
        self._confirms = {}
        for letter, exchange in moves:
            self._published += 1
            self._confirms[self._published] = None
            # The library raises an error for a returned message, which arrives before its confirm.
            self._channel.basic_publish(_Copy(letter), exchange, letter.routing_key, mandatory=True)
        while None in self._confirms.values():
            self._connection.drain_events(timeout=_SECONDS)
        refused = []
        for (letter, _), is_accepted in zip(moves, self._confirms.values(), strict=True):
            if is_accepted:
                self._channel.basic_ack(letter.delivery_tag)
                self._credit[letter.owner] += 1
            else:
                refused.append(letter)
        return refused

    @_explain_errors("The connection to the broker has failed")
    def close(self) -> None:
        # A channel holds back acknowledgements while a quorum queue is busy. Cancelling sends them.
        for consumer in self._consumers:
            self._channel.basic_cancel(consumer)
        self._channel.close()
        self._connection.close()

    def _count(self, queue: str) -> int:
        with _explain_errors(f"{queue} cannot be read"):
            state = self._channel.queue_declare(queue, passive=True)
        if state.consumer_count:
            say_to_stderr(f"warning: another client is reading {queue}. The messages that it holds are skipped.")
        return int(state.message_count)

    def _receive(self, owner: str, arrived: deque[amqp.Message]) -> Letter:
        if not self._credit[owner]:
            self._consumers.append(self._channel.basic_consume(dead_letter_queue(owner), callback=arrived.append))
            self._credit[owner] = _WINDOW
        while not arrived:
            self._connection.drain_events(timeout=_SECONDS)
        self._credit[owner] -= 1
        message = arrived.popleft()
        return Letter(
            owner=owner,
            delivery_tag=message.delivery_tag,
            delivery_key=message.delivery_info["routing_key"],
            properties=Properties.parse(message.encoded_properties),
            body=bytes(message.body or b""),
        )

    def _record_confirm(self, is_accepted: bool, last: int, includes_earlier: bool) -> None:
        for number, answer in self._confirms.items():
            if answer is None and (number == last or (includes_earlier and number < last)):
                self._confirms[number] = is_accepted


@contextmanager
def open_session(address: str, username: str, password: str, vhost: str, *, has_tls: bool) -> Iterator[Session]:
    """``address`` must be a port-forward. Kubernetes identifies its pod, so the certificate is not verified."""
    connection = amqp.Connection(
        address,
        username,
        password,
        login_method="PLAIN",
        virtual_host=vhost,
        ssl=has_tls and {"cert_reqs": ssl.CERT_NONE},
        client_properties={"connection_name": "eco2 dead-letters"},
        connect_timeout=_SECONDS,
        read_timeout=_SECONDS,
        write_timeout=_SECONDS,
        on_blocked=_raise_blocked,
        frame_handler=_keep_encoded_properties,
    )
    try:
        with _explain_errors(f"The broker's default user cannot connect to the vhost {vhost}"):
            connection.connect()
            session = Session(connection)
        yield session
        session.close()
    finally:
        connection.collect()


def _raise_blocked(_reason: str) -> None:
    raise CliError("A memory or disk alarm blocks all publishers. No message is lost. Run `eco2 doctor`.")


class _Copy(amqp.Message):  # type: ignore[misc]
    def __init__(self, letter: Letter) -> None:
        super().__init__(letter.body)
        self._letter = letter

    def _serialize_properties(self) -> bytes:
        return self._letter.copy_properties().encode()


def _keep_encoded_properties(connection: amqp.Connection, dispatch: Callable[..., None]) -> Callable[..., Any]:
    """Returns a frame handler that gives each message ``encoded_properties`` instead of decoded ones."""
    by_channel: dict[int, bytes] = {}

    def on_method(channel: int, method: object, arguments: bytes, message: amqp.Message | None) -> None:
        if message is not None:
            message.encoded_properties = by_channel.pop(channel)
        dispatch(channel, method, arguments, message)

    handle = frame_handler(connection, on_method)

    def on_frame(frame: tuple[int, int, bytes]) -> Any:
        kind, channel, payload = frame
        if kind == _CONTENT_HEADER_FRAME:
            by_channel[channel] = bytes(payload[_PROPERTIES_OFFSET:])
            payload = payload[:_PROPERTIES_OFFSET] + _NO_PROPERTIES
        return handle((kind, channel, payload))

    return on_frame
