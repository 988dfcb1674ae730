"""Reads, moves and deletes dead letters over AMQP.

A moved letter is acknowledged only after the broker has confirmed its copy. However the connection ends, the broker
returns all other letters to their queue.
"""

import ssl
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Any

import amqp
from amqp.method_framing import frame_handler

from app.deadletters import reading
from eco2._base.errors import CliError
from eco2._cli.dead_letters.letter import Letter
from eco2._cli.dead_letters.properties import Properties
from eco2._cli.dead_letters.unrouted import UnroutedLetter, holding_queue
from eco2._routing.unrouted import is_for_unrouted

_SECONDS = 60
_CONTENT_HEADER_FRAME = 2
_PROPERTIES_OFFSET = 12
_NO_PROPERTIES = bytes(2)


@contextmanager
def _explain_errors(problem: str) -> Iterator[None]:
    try:
        yield
    except reading.Blocked as error:
        raise CliError(str(error)) from None
    except (amqp.AMQPError, OSError, ValueError) as error:
        raise CliError(f"{problem}: {str(error).rstrip('.') or type(error).__name__}. No message is lost.") from None


class Session:
    """Reads the dead letters of the queues ``owners`` once. All methods raise ``CliError``."""

    def __init__(self, consuming: amqp.Connection, publishing: amqp.Connection, owners: Sequence[str]) -> None:
        self._consuming = consuming
        self._publishing = publishing
        self._owners = {holding_queue(owner): owner for owner in owners}
        self._published = 0
        self._confirms: dict[int, bool | None] = {}
        self._channel = publishing.channel()
        self._channel.confirm_select()
        self._channel.events["basic_ack"].add(partial(self._record_confirm, True))
        self._channel.events["basic_nack"].add(partial(self._record_confirm, False))
        self.reader = reading.Reader(consuming, self._owners, self.count)

    def count(self, queue: str) -> tuple[int, int]:
        """Returns the queue's numbers of ready messages and consumers."""
        with _explain_errors(f"{queue} cannot be read"):
            state = self._channel.queue_declare(queue, passive=True)
        return state.message_count, state.consumer_count

    def read(self) -> Iterator[Letter]:
        with _explain_errors("The dead letters cannot be read"):
            for queue, message in self.reader:
                kind = UnroutedLetter if is_for_unrouted(queue) else Letter
                yield kind(
                    owner=self._owners[queue],
                    channel=message.channel,
                    delivery_tag=message.delivery_tag,
                    delivery_key=message.delivery_info["routing_key"],
                    properties=Properties.parse(message.encoded_properties),
                    body=message.body,
                )

    @_explain_errors("The broker has not confirmed the retries")
    def move(self, moves: Sequence[tuple[Letter, str]]) -> list[Letter]:
        """Moves each letter to its exchange, and returns those that the broker has refused."""
        if moves and not self._published:
            reading.require_unblocked(self._publishing, moves[0][1], "")
        self._confirms = {}
        for letter, exchange in moves:
            self._published += 1
            self._confirms[self._published] = None
            # The library raises an error for a returned message, which arrives before its confirm.
            self._channel.basic_publish(_Copy(letter), exchange, letter.routing_key, mandatory=True)
        while None in self._confirms.values():
            self._publishing.drain_events(timeout=_SECONDS)
        refused = []
        for (letter, _), is_accepted in zip(moves, self._confirms.values(), strict=True):
            if is_accepted:
                self.delete(letter)
            else:
                refused.append(letter)
        return refused

    @_explain_errors("The connection to the broker has failed")
    def delete(self, letter: Letter) -> None:
        self.reader.delete(holding_queue(letter.owner), letter.channel, letter.delivery_tag)

    @_explain_errors("The connection to the broker has failed")
    def close(self) -> None:
        self.reader.close()
        self._consuming.close()
        self._publishing.close()

    def _record_confirm(self, is_accepted: bool, last: int, includes_earlier: bool) -> None:
        for number, answer in self._confirms.items():
            if answer is None and (number == last or (includes_earlier and number < last)):
                self._confirms[number] = is_accepted


@contextmanager
def open_session(
    address: str, username: str, password: str, vhost: str, owners: Sequence[str], *, has_tls: bool
) -> Iterator[Session]:
    """``address`` must be a port-forward. Kubernetes identifies its pod, so the certificate is not verified."""

    def connect() -> amqp.Connection:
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
            frame_handler=_keep_encoded_properties,
        )
        cleanup.callback(_drop_connection, connection)
        connection.connect()
        return connection

    with ExitStack() as cleanup:
        with _explain_errors(f"The broker's default user cannot connect to the vhost {vhost}"):
            session = Session(connect(), connect(), owners)
        yield session
        session.close()


def _drop_connection(connection: amqp.Connection) -> None:
    """Does not wait for the end of TLS, which a broker with an alarm would never answer."""
    if connection.connected:
        connection.sock.settimeout(0)
    connection.collect()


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
