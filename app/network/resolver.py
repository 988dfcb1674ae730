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

from app.network.addresses import AddressRefused, Network, is_allowed


def create_public_connector() -> TCPConnector:
    """Returns a connector that raises ``AddressRefused`` if a hostname resolves to a private address."""
    return TCPConnector(resolver=_PublicOnlyResolver(), use_dns_cache=False)


class _PublicOnlyResolver(ThreadedResolver):
    async def resolve(self, host: str, port: int = 0, family: AddressFamily = AF_INET) -> list[ResolveResult]:
        results = await super().resolve(host, port, family)
        _check_addresses((result["host"] for result in results), private=())
        return results


class PublicLoop(asyncio.SelectorEventLoop):
    """An event loop that raises ``AddressRefused`` if a hostname resolves to a private address outside ``private``."""

    def __init__(self, private: Collection[Network]) -> None:
        super().__init__()
        self._private = private

    async def getaddrinfo(self, *args: Any, **kwargs: Any) -> Any:
        results = await super().getaddrinfo(*args, **kwargs)
        _check_addresses((str(address[0]) for *_, address in results), self._private)
        return results


def _check_addresses(addresses: Iterable[str], private: Collection[Network]) -> None:
    if not all(is_allowed(ip_address(address.partition("%")[0]), private) for address in addresses):
        raise AddressRefused("leads into a private network")
