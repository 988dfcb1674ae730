"""Makes the HTTP request to a webhook receiver.

Only the response's status line is read. HTTP client libraries return no status if a header is malformed, which would
resend a webhook that the receiver has accepted. No proxy is used, because a proxy resolves the hostname itself and
could connect to an unchecked address.
"""

import asyncio
import re
import ssl
from collections.abc import Collection, Mapping
from functools import partial
from http import HTTPStatus
from urllib.parse import SplitResult, urlsplit

from app.network.addresses import WEBHOOK_PORT, AddressRefused, Network, check_receiver
from app.network.resolver import PublicLoop
from app.runtime.caching import cache

_ANSWER_SECONDS = 15
"""The total timeout of a call, from the DNS lookup to the status line."""

_NEXT_ADDRESS_SECONDS = 0.25
"""After this time a host's next address is tried as well (RFC 8305)."""

_LINES_MAX = 1000
"""The maximum number of lines in interim (1xx) responses. Each line may be up to 64 KiB."""

_STATUS_LINE = re.compile(rb"HTTP/1\.[0-9] +([1-9][0-9][0-9])\s")


class ReceiverUnavailable(Exception):
    """The receiver did not respond. The message quotes neither request nor response, which may contain secrets."""


def post_webhook(url: str, headers: Mapping[str, str], body: bytes, private: Collection[Network]) -> int:
    """Sends the request and returns the response status. Raises ``AddressRefused`` or ``ReceiverUnavailable``."""
    address = urlsplit(check_receiver(url, private))
    request = _build_request_head(address, headers, len(body)) + body
    try:
        with asyncio.Runner(loop_factory=partial(PublicLoop, private)) as runner:
            return runner.run(asyncio.wait_for(_send_request(address.hostname or "", request), _ANSWER_SECONDS))
    except AddressRefused:
        raise
    except TimeoutError:
        raise ReceiverUnavailable(f"timed out after {_ANSWER_SECONDS} s") from None
    except (OSError, ValueError) as error:
        # These come from the resolver, the socket or TLS, which know only the host.
        raise ReceiverUnavailable(f"{type(error).__name__}: {error}") from None


def _build_request_head(address: SplitResult, headers: Mapping[str, str], length: int) -> bytes:
    """Builds the request head. It needs no escaping: ``check_receiver`` encoded the URL, and the headers are ASCII."""
    target = f"{address.path}?{address.query}" if address.query else address.path
    fields = {"Host": address.netloc, **headers, "Accept": "*/*", "Content-Length": length, "Connection": "close"}
    lines = [f"POST {target} HTTP/1.1", *(f"{name}: {value}" for name, value in fields.items())]
    return "\r\n".join([*lines, "", ""]).encode()


@cache
def create_tls_context() -> ssl.SSLContext:
    return ssl.create_default_context()


async def _send_request(host: str, request: bytes) -> int:
    reader, writer = await asyncio.open_connection(
        host,
        WEBHOOK_PORT,
        ssl=create_tls_context(),
        server_hostname=host.removesuffix("."),
        happy_eyeballs_delay=_NEXT_ADDRESS_SECONDS,
    )
    try:
        writer.write(request)
        return await read_status(reader)
    finally:
        writer.transport.abort()


async def read_status(answer: asyncio.StreamReader) -> int:
    """Returns the status of the final response (RFC 9112, section 4).

    Raises ``ReceiverUnavailable``, or ``ValueError`` if a line is too long.
    """
    is_in_interim = False
    for _ in range(_LINES_MAX):
        line = await answer.readline()
        if not line:
            raise ReceiverUnavailable("it has closed the connection")
        if line in (b"\r\n", b"\n"):
            is_in_interim = False
        elif not is_in_interim:
            match = _STATUS_LINE.match(line)
            if match is None:
                raise ReceiverUnavailable("it does not speak HTTP/1")
            if (status := int(match[1])) >= HTTPStatus.OK:
                return status
            is_in_interim = True
    raise ReceiverUnavailable("it sent too many interim (1xx) responses")
