"""The call of a receiver."""

import asyncio
from collections.abc import Collection, Mapping

from aiohttp import ClientError, ClientSession, ClientTimeout
from yarl import URL

from app.addresses import Network, check_receiver
from app.resolver import public_connector

_ANSWER_SECONDS = 15
"""Wall time of a whole call, from the name's resolution to the answer's head. Its body is not read."""


class ReceiverUnavailable(Exception):
    """There is no answer."""


def post(url: str, headers: Mapping[str, str], body: bytes, private: Collection[Network]) -> int:
    """The status of the receiver's answer. Raises ``AddressRefused`` or ``ReceiverUnavailable``."""
    return asyncio.run(_post(URL(check_receiver(url, private), encoded=True), headers, body, private))


async def _post(url: URL, headers: Mapping[str, str], body: bytes, private: Collection[Network]) -> int:
    connector = public_connector(private)
    try:
        async with (
            ClientSession(connector=connector, timeout=ClientTimeout(total=_ANSWER_SECONDS)) as session,
            session.post(url, data=body, headers=headers, allow_redirects=False) as answer,
        ):
            return answer.status
    except (ClientError, TimeoutError) as error:
        raise ReceiverUnavailable(repr(error)) from error
