"""Downloads the picture at a scan's ``image_url``."""

import asyncio
from http import HTTPStatus
from urllib.parse import urljoin

from aiohttp import ClientError, ClientResponse, ClientSession, ClientSSLError
from yarl import URL

from app.network.addresses import AddressRefused, check_url
from app.network.resolver import create_public_connector

_BYTES = 10 * 1024 * 1024
"""The same limit applies to uploads."""
_SECONDS = 15
"""The timeout for the whole download, from the first DNS lookup to the last byte."""
_REDIRECTS = 5
_HEADER_BYTES = 32 * 1024
_HEADERS = {"User-Agent": "eco2-async", "Accept": "image/*", "Accept-Encoding": "identity"}


class DownloadFailed(Exception):
    """The message omits the URL, which may contain a secret. ``may_pass`` is true if a retry may succeed."""

    def __init__(self, reason: str, *, may_pass: bool = False) -> None:
        super().__init__(reason)
        self.may_pass = may_pass


async def download_public_url(url: str) -> bytes:
    """Returns the content of a public HTTPS URL. Raises ``DownloadFailed``."""
    try:
        async with (
            asyncio.timeout(_SECONDS),
            ClientSession(
                connector=create_public_connector(private=()), headers=_HEADERS, max_field_size=_HEADER_BYTES
            ) as session,
        ):
            return await _follow_redirects(session, url)
    except AddressRefused as error:
        raise DownloadFailed(f"The picture's address {error}.") from error
    except ClientSSLError as error:
        raise DownloadFailed("The picture's server has no valid TLS certificate.") from error
    except ValueError as error:
        raise DownloadFailed("The picture's address is not a URL.") from error
    except TimeoutError as error:
        raise DownloadFailed(f"The picture was not downloaded within {_SECONDS} s.", may_pass=True) from error
    except ClientError as error:
        raise DownloadFailed(f"The picture's server failed: {type(error).__name__}.", may_pass=True) from error


async def _follow_redirects(session: ClientSession, url: str) -> bytes:
    for _ in range(_REDIRECTS + 1):
        async with session.get(_parse_public_url(url), allow_redirects=False) as response:
            if response.status // 100 != 3 or "Location" not in response.headers:
                return await _read_body(response)
            # Some servers send unescaped spaces, and browsers accept them.
            url = urljoin(url, response.headers["Location"].replace(" ", "%20"))
    raise DownloadFailed(f"The picture's address redirects more than {_REDIRECTS} times.")


def _parse_public_url(url: str) -> URL:
    try:
        return URL(str(check_url(url)), encoded=True)
    except AddressRefused as error:
        raise DownloadFailed(f"The picture's address {error}.") from error


async def _read_body(response: ClientResponse) -> bytes:
    if response.status != HTTPStatus.OK:
        may_pass = response.status >= 500 or response.status == HTTPStatus.TOO_MANY_REQUESTS
        raise DownloadFailed(f"The picture's server answered with status {response.status}.", may_pass=may_pass)
    content = bytearray()
    async for chunk in response.content.iter_any():
        content += chunk
        if max(len(content), response.content_length or 0) > _BYTES:
            raise DownloadFailed(f"The picture is larger than {_BYTES:,} bytes.")
    return bytes(content)
