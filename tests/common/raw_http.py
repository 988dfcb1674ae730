"""A raw socket client for requests that violate the protocol."""

import json
import re
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

import httpx

from tests.common.clients import Json

_TIMEOUT_SECONDS = 30
_LENGTH = re.compile(rb"\r\ncontent-length: (\d+)\r\n", re.IGNORECASE)


@dataclass(frozen=True)
class RawResponse:
    status: int
    media_type: str
    document: Json


@dataclass(frozen=True)
class RawConnection:
    """One connection to the API."""

    socket: socket.socket

    def send(self, data: bytes) -> None:
        """Sends all data, or as much as the peer accepts before it closes the connection."""
        with suppress(ConnectionError):
            self.socket.sendall(data)

    def answer(self) -> RawResponse:
        """Reads the next response, which must have a JSON body and a Content-Length."""
        head, rest = self._read_until(b"\r\n\r\n", b"")
        length = _LENGTH.search(head + b"\r\n")
        assert length, f"the response has no Content-Length: {head!r}"
        while len(rest) < int(length[1]):
            rest += self._read_chunk()
        headers = httpx.Headers([tuple(line.split(b": ", 1)) for line in head.split(b"\r\n")[1:]])
        return RawResponse(int(head.split()[1]), headers["content-type"], json.loads(rest[: int(length[1])]))

    def is_closed(self) -> bool:
        """Waits for the peer to close the connection."""
        with suppress(ConnectionError):
            while self.socket.recv(65536):
                pass
        return True

    def _read_until(self, mark: bytes, data: bytes) -> tuple[bytes, bytes]:
        while mark not in data:
            data += self._read_chunk()
        head, _, rest = data.partition(mark)
        return head, rest

    def _read_chunk(self) -> bytes:
        data = self.socket.recv(65536)
        assert data, "the connection closed before the response was complete"
        return data


@contextmanager
def raw_connection(url: httpx.URL, *, receive_bytes: int | None = None) -> Iterator[RawConnection]:
    """Opens a connection. ``receive_bytes`` limits the kernel's receive buffer."""
    with socket.socket() as opened:
        if receive_bytes is not None:
            opened.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_bytes)
        opened.settimeout(_TIMEOUT_SECONDS)
        opened.connect((url.host, url.port or 80))
        yield RawConnection(opened)
