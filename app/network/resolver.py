"""Prevents connections to private addresses through user-supplied hostnames.

A hostname can resolve differently each time (DNS rebinding). The addresses are therefore checked after the lookup, and
the connection uses one of the checked addresses. IP literals are not resolved, so ``addresses.check_url`` checks them.
"""

from collections.abc import Collection
from ipaddress import ip_address
from socket import AF_INET, AddressFamily

from aiohttp import TCPConnector
from aiohttp.abc import ResolveResult
from aiohttp.resolver import ThreadedResolver

from app.network.addresses import AddressRefused, Network, is_allowed


def create_public_connector(private: Collection[Network]) -> TCPConnector:
    """Returns a connector that raises ``AddressRefused`` if a hostname has a private address outside ``private``."""
    return TCPConnector(resolver=_PublicOnlyResolver(private), use_dns_cache=False)


class _PublicOnlyResolver(ThreadedResolver):
    def __init__(self, private: Collection[Network]) -> None:
        super().__init__()
        self._private = private

    async def resolve(self, host: str, port: int = 0, family: AddressFamily = AF_INET) -> list[ResolveResult]:
        results = await super().resolve(host, port, family)
        if not all(is_allowed(ip_address(result["host"].partition("%")[0]), self._private) for result in results):
            raise AddressRefused("leads into a private network")
        return results
