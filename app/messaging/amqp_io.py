"""Reads from and writes to a py-amqp connection with fewer system calls.

py-amqp reads each frame in three parts, and sets the socket timeout before and after. That makes 15 system calls per
message, and each one releases the GIL to another thread.
"""

import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from amqp import Connection
from amqp.exceptions import RecoverableConnectionError

_READ_BYTES = 16 * 1024
"""The size of a full TLS record. Data left in OpenSSL's buffer would not make the socket readable."""

_FRAME_SIZE = slice(3, 7)
_FRAME_OVERHEAD = 8
"""A frame has its type, channel and size before its payload, and one byte after it."""


def receive_frames(connection: Connection, timeout_seconds: float) -> None:
    """Reads the available data, and lets the connection handle all complete frames.

    Raises ``TimeoutError`` if no data arrives, and anything that ``Connection.drain_events`` raises.
    """
    if not connection.connected:
        raise RecoverableConnectionError("the connection is closed")
    transport = connection.transport
    with transport.having_timeout(timeout_seconds) as sock:
        arrived = sock.recv(_READ_BYTES)
    if not arrived:
        transport.connected = False
        raise RecoverableConnectionError("the broker has closed the connection")
    # py-amqp's own reads consume this buffer first, so they continue where this one stops.
    transport._read_buffer += arrived
    while _has_frame(transport._read_buffer):
        connection.on_inbound_frame(transport.read_frame())


def _has_frame(buffer: bytes) -> bool:
    return len(buffer) >= _FRAME_OVERHEAD + int.from_bytes(buffer[_FRAME_SIZE])


@contextmanager
def batched_writes(sock: socket.socket) -> Iterator[None]:
    """Sends all writes in the block together, so that the broker can write them to disk together."""
    _set_cork(sock, True)
    try:
        yield
    finally:
        with suppress(OSError):  # A failed write may have closed it.
            _set_cork(sock, False)


def _set_cork(sock: socket.socket, enabled: bool) -> None:
    if sys.platform == "linux":
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, enabled)
