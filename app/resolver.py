"""Prevents connections to private addresses through user-supplied hostnames.

A hostname can resolve differently each time (DNS rebinding). The addresses are therefore checked after the lookup, and
the connection uses one of the checked addresses. IP literals are not resolved, so ``addresses.check_url`` checks them.
"""

import asyncio
from collections.abc import Collection, Iterable
from ipaddress import ip_address
from socket import AF_INET, AddressFamily
from typing import Any

from aiohttp import TCPConnector
from aiohttp.abc import ResolveResult
from aiohttp.resolver import ThreadedResolver

from app.addresses import AddressRefused, Network, is_allowed


def public_connector() -> TCPConnector:
    """Returns a connector that raises ``AddressRefused`` if a hostname resolves to a private address."""
    return TCPConnector(resolver=_JudgingResolver(), use_dns_cache=False)


class _JudgingResolver(ThreadedResolver):
    async def resolve(self, host: str, port: int = 0, family: AddressFamily = AF_INET) -> list[ResolveResult]:
        found = await super().resolve(host, port, family)
        _judge((one["host"] for one in found), private=())
        return found


class PublicLoop(asyncio.SelectorEventLoop):
    """An event loop that raises ``AddressRefused`` if a hostname resolves to a private address outside ``private``."""

    def __init__(self, private: Collection[Network]) -> None:
        super().__init__()
        self._private = private

    async def getaddrinfo(self, *args: Any, **kwargs: Any) -> Any:
        found = await super().getaddrinfo(*args, **kwargs)
        _judge((str(address[0]) for *_, address in found), self._private)
        return found


def _judge(addresses: Iterable[str], private: Collection[Network]) -> None:
    if not all(is_allowed(ip_address(one.partition("%")[0]), private) for one in addresses):
        raise AddressRefused("leads into a private network")
