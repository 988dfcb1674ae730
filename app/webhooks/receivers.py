"""Makes the HTTP request to a webhook receiver.

No proxy is used, because a proxy resolves the hostname itself and could connect to an unchecked address.
"""

import asyncio
import re
import ssl
from collections.abc import Collection, Mapping
from http import HTTPStatus
from typing import Self

from aiohttp import ClientError, ClientResponse, ClientSession
from aiohttp.connector import Connection
from yarl import URL

from app.network.addresses import AddressRefused, Network, check_receiver
from app.network.resolver import create_public_connector
from app.runtime.caching import cache

_ANSWER_SECONDS = 15
"""The total timeout of a call, from the DNS lookup to the status line."""

_LINES_MAX = 1000
"""The maximum number of lines in interim (1xx) responses. Each line may be up to 64 KiB."""

_CLOSED = "it has closed the connection"
_STATUS_LINE = re.compile(rb"HTTP/1\.[0-9] +([1-9][0-9][0-9])\s")


class ReceiverUnavailable(Exception):
    """The receiver did not respond. The message quotes neither request nor response, which may contain secrets."""


def post_webhook(url: str, headers: Mapping[str, str], body: bytes, private: Collection[Network]) -> int:
    """Sends the request and returns the response status. Raises ``AddressRefused`` or ``ReceiverUnavailable``."""
    address = URL(check_receiver(url, private), encoded=True)
    try:
        return asyncio.run(asyncio.wait_for(_send_request(address, headers, body, private), _ANSWER_SECONDS))
    except AddressRefused:
        raise
    except TimeoutError:
        raise ReceiverUnavailable(f"timed out after {_ANSWER_SECONDS} s") from None
    except (ClientError, OSError, ValueError) as error:
        raise ReceiverUnavailable(_describe_error(error.__cause__ or error)) from None


def _describe_error(error: BaseException) -> str:
    """Omits aiohttp's messages, which may contain the URL. The resolver, the socket and TLS know only the host."""
    name = type(error).__name__
    return name if isinstance(error, ClientError) else f"{name}: {error}"


@cache
def create_tls_context() -> ssl.SSLContext:
    return ssl.create_default_context()


async def _send_request(address: URL, headers: Mapping[str, str], body: bytes, private: Collection[Network]) -> int:
    async with ClientSession(connector=create_public_connector(private), response_class=_StatusResponse) as session:
        response = await session.post(
            address,
            headers={"Host": address.raw_authority, **headers, "Connection": "close"},
            skip_auto_headers=("Accept-Encoding",),
            data=body,
            allow_redirects=False,
            ssl=create_tls_context(),
        )
        return response.status


class _StatusResponse(ClientResponse):
    """Reads only the status line, and then closes the connection.

    aiohttp's parser returns no status if a header is malformed, which would resend a webhook that the receiver has
    accepted.
    """

    async def start(self, connection: Connection) -> Self:
        transport = connection.transport
        if transport is None:
            raise ReceiverUnavailable(_CLOSED)
        answer = asyncio.StreamReader()
        protocol = asyncio.StreamReaderProtocol(answer)
        transport.set_protocol(protocol)
        protocol.connection_made(transport)
        try:
            self.status = await read_status(answer)
        finally:
            transport.abort()
            connection.close()
        return self


async def read_status(answer: asyncio.StreamReader) -> int:
    """Returns the status of the final response (RFC 9112, section 4).

    Raises ``ReceiverUnavailable``, or ``ValueError`` if a line is too long.
    """
    is_in_interim = False
    for _ in range(_LINES_MAX):
        line = await answer.readline()
        if not line:
            raise ReceiverUnavailable(_CLOSED)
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
