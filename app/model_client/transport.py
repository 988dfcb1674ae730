"""Sends POST requests from many threads to one server, each with a deadline for the whole call.

A socket timeout limits only single reads, so a server that trickles bytes could hold a client forever. Here every read
is limited to the call's remaining time. aiohttp could do the same, but uses more CPU.
"""

import base64
import errno
import io
import math
import select
import socket
import ssl
import sys
import time
from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from http.client import HTTPConnection, HTTPResponse, HTTPSConnection, IncompleteRead
from typing import Any, cast
from urllib.parse import SplitResult, unquote, urlsplit
from urllib.request import getproxies, proxy_bypass

_IDLE_SECONDS = 4
"""A connection that has been idle for longer is dropped, because the server may close it just as it is reused. Servers
that run on uvicorn close theirs after 5 s by default."""

SILENCE_SECONDS = 15
"""A connection fails when the server's kernel has acknowledged nothing for this long, as after its node's death. The
kernel of a server that is only slow to answer acknowledges the keepalive probes."""
PROBE_SECONDS = 5


class ConnectionLost(ConnectionError):
    """An open connection has failed, so the server may have received the request."""


class HttpTransport:
    """Reuses connections between calls. ``url`` is absolute, and the proxy comes from the environment."""

    def __init__(self, url: str, headers: Mapping[str, str], connect_seconds: float) -> None:
        self._url = urlsplit(url)
        self._headers = dict(headers)
        self._connect_seconds = connect_seconds
        self._tls = ssl.create_default_context() if self._url.scheme == "https" else None
        host = self._url.netloc.rpartition("@")[2]
        proxy = (
            None
            if _is_internal_host(self._url.hostname or "") or proxy_bypass(host)
            else getproxies().get(self._url.scheme)
        )
        self._proxy = urlsplit(proxy if "://" in proxy else f"http://{proxy}") if proxy else None
        path = self._url._replace(scheme="", netloc="", fragment="").geturl()
        self._target = path
        if self._proxy and self._tls is None:
            self._target = f"http://{host}{path}"
            self._headers |= _proxy_auth_header(self._proxy)
        self._idle: deque[tuple[HTTPConnection, float]] = deque()

    def post(self, document: bytes, deadline: float, answer_bytes: int) -> tuple[HTTPResponse, bytes]:
        """Returns the response and up to ``answer_bytes`` of its body. ``deadline`` is a monotonic deadline.

        Raises ``TimeoutError``, ``ConnectionLost``, another ``OSError`` or ``http.client.HTTPException``.
        """
        connection = self._find_reusable_connection() or self._open_connection(
            min(self._connect_seconds, _seconds_left(deadline))
        )
        try:
            cast(_DeadlineSocket, connection.sock).end = deadline
            connection.request("POST", self._target, document, self._headers)
            response = connection.getresponse()
            body = response.read(answer_bytes)
            if response.length and len(body) < answer_bytes:
                raise IncompleteRead(body, response.length)
        except BaseException as error:
            connection.close()
            if isinstance(error, TimeoutError) and error.errno == errno.ETIMEDOUT:
                raise ConnectionLost(f"the server has acknowledged nothing for {SILENCE_SECONDS} s") from error
            if isinstance(error, OSError | IncompleteRead) and not isinstance(error, TimeoutError):
                raise ConnectionLost(repr(error)) from error
            raise
        if response.isclosed() and connection.sock is not None:
            self._idle.append((connection, time.monotonic()))
        else:
            connection.close()
        return response, body

    def close(self) -> None:
        while self._idle:
            self._idle.pop()[0].close()

    def _find_reusable_connection(self) -> HTTPConnection | None:
        """Returns the most recently used connection that is still open and not about to time out, or None."""
        with suppress(IndexError):  # Another thread may take the last connection at any time.
            while True:
                connection, since = self._idle.pop()
                if time.monotonic() - since < _IDLE_SECONDS and not cast(_DeadlineSocket, connection.sock).has_ended:
                    return connection
                connection.close()
        return None

    def _open_connection(self, seconds: float) -> HTTPConnection:
        connection = self._new_connection(seconds)
        try:
            connection.connect()
        except TimeoutError as error:
            raise ConnectionError(f"no connection within {seconds:.0f} s") from error
        _enable_tcp_keepalive(connection.sock)
        connection.sock = cast(socket.socket, _DeadlineSocket(connection.sock))
        return connection

    def _new_connection(self, seconds: float) -> HTTPConnection:
        target = self._proxy or self._url
        host = target.hostname or ""
        port = target.port
        if self._tls is None:
            return HTTPConnection(host, port, timeout=seconds)
        connection = HTTPSConnection(host, port, timeout=seconds, context=self._tls)
        if self._proxy:
            connection.set_tunnel(self._url.hostname or "", self._url.port or 443, _proxy_auth_header(self._proxy))
        return connection


class _DeadlineSocket:
    """Wraps a socket for ``http.client``, with one deadline for all reads and writes of a call."""

    def __init__(self, plain: socket.socket) -> None:
        self._plain = plain
        self.end = math.inf

    @property
    def has_ended(self) -> bool:
        """Whether the server has closed the connection. An idle connection becomes readable for no other reason."""
        poller = select.poll()
        poller.register(self._plain, select.POLLIN)
        return bool(poller.poll(0))

    def sendall(self, data: Any) -> None:
        self._plain.settimeout(_seconds_left(self.end))
        self._plain.sendall(data)

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(_DeadlineReader(self, self._plain))

    def close(self) -> None:
        self._plain.close()


class _DeadlineReader(io.RawIOBase):
    def __init__(self, bounded: _DeadlineSocket, plain: socket.socket) -> None:
        self._bounded = bounded
        self._plain = plain
        # Keeps the socket open until the answer is read, though its connection may be closed before.
        self._reader = plain.makefile("rb", buffering=0)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:
        self._plain.settimeout(_seconds_left(self._bounded.end))
        return self._reader.readinto(buffer)

    def close(self) -> None:
        self._reader.close()
        super().close()


def _enable_tcp_keepalive(connected: socket.socket) -> None:
    if sys.platform == "linux":
        connected.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, True)
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, PROBE_SECONDS)
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, PROBE_SECONDS)
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, SILENCE_SECONDS * 1000)


def _is_internal_host(name: str) -> bool:
    """Returns whether the name is a service in the cluster or the container host, which no proxy can resolve."""
    is_one_label = "." not in name and ":" not in name
    return is_one_label or name.endswith((".svc", ".cluster.local", ".docker.internal", ".containers.internal"))


def _proxy_auth_header(proxy: SplitResult) -> dict[str, str]:
    """Returns the proxy's authorization header, if its URL has credentials."""
    return {} if proxy.username is None else {"Proxy-Authorization": encode_basic_auth(proxy)}


def encode_basic_auth(url: SplitResult) -> str:
    """Returns a URL's user and password as a Basic authorization value."""
    names = f"{unquote(url.username or '')}:{unquote(url.password or '')}"
    return f"Basic {base64.b64encode(names.encode()).decode()}"


def _seconds_left(deadline: float) -> float:
    """Returns the seconds until ``deadline``. Raises ``TimeoutError`` if it has passed."""
    seconds = deadline - time.monotonic()
    if seconds <= 0:
        raise TimeoutError
    return seconds
