"""Tests that frames arrive complete and in order, however the network splits them. Uses py-amqp's real transport."""

import socket
import struct
from contextlib import contextmanager, suppress
from types import SimpleNamespace

import pytest
from amqp.exceptions import RecoverableConnectionError
from amqp.transport import TCPTransport
from hypothesis import given, settings
from hypothesis import strategies as st

from app.messaging.amqp_io import receive_frames


@contextmanager
def connected():
    """Yields the broker's socket, the client connection, and the list of frames that the client has handled."""
    transport = TCPTransport("localhost")
    handled = []
    broker, transport.sock = socket.socketpair()
    transport._setup_transport()
    with broker, transport.sock:
        yield broker, SimpleNamespace(connected=True, transport=transport, on_inbound_frame=handled.append), handled


def frame(payload):
    return struct.pack(">BHI", 3, 1, len(payload)) + payload + b"\xce"


@settings(derandomize=True, deadline=None)
@given(st.lists(st.binary() | st.just(b"\xce" * 20_000), max_size=4), st.lists(st.integers(1, 30)))
def test_frames_are_parsed_across_any_split(payloads, pieces):
    rest = b"".join(map(frame, payloads))
    with connected() as (broker, connection, handled):
        for size in (*pieces, len(rest)):
            broker.sendall(rest[:size])
            rest = rest[size:]
            with suppress(TimeoutError):
                while True:
                    receive_frames(connection, 0)
    assert handled == [(3, 1, payload) for payload in payloads]


def test_transport_resumes_partial_frame():
    with connected() as (broker, connection, _):
        broker.sendall(frame(b"first") + frame(b"second")[:9])
        receive_frames(connection, 1)
        broker.sendall(frame(b"second")[9:])
        assert connection.transport.read_frame() == (3, 1, b"second")


def test_closed_connection_raises_recoverable_error():
    with connected() as (broker, connection, _):
        broker.close()
        with pytest.raises(RecoverableConnectionError):
            receive_frames(connection, 0)
