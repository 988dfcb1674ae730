"""Connections to hosts that users name.

A name can lead to another address each time that it is resolved. So the addresses are judged between the name's
resolution and the connection, which is made to one of them. A host that is an address is not resolved:
``addresses.check_url`` judges that.
"""

from collections.abc import Collection
from ipaddress import ip_address
from socket import AF_INET, AddressFamily

from aiohttp import TCPConnector
from aiohttp.abc import ResolveResult
from aiohttp.resolver import ThreadedResolver

from app.addresses import AddressRefused, Network, is_allowed


def public_connector(private: Collection[Network] = ()) -> TCPConnector:
    """Requests through it raise ``AddressRefused`` for a name that leads into other private ranges than these."""
    return TCPConnector(resolver=_JudgingResolver(private), use_dns_cache=False)


class _JudgingResolver(ThreadedResolver):
    def __init__(self, private: Collection[Network]) -> None:
        super().__init__()
        self._private = private

    async def resolve(self, host: str, port: int = 0, family: AddressFamily = AF_INET) -> list[ResolveResult]:
        found = await super().resolve(host, port, family)
        if not all(is_allowed(ip_address(one["host"].partition("%")[0]), self._private) for one in found):
            raise AddressRefused("leads into a private network")
        return found
