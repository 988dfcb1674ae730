"""The API's event loop."""

import socket
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import uvloop

from app.runtime.dns import is_hostname

_LOOKUPS = ThreadPoolExecutor(16, thread_name_prefix="dns-caller")
"""Separate from the loop's default executor, so that a lookup never queues behind other work."""


class Loop(uvloop.Loop):
    """Resolves the hosts of its connections with ``socket.getaddrinfo``. uvloop's own lookups would bypass dns.py."""

    async def create_connection(self, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any) -> Any:
        connect = super().create_connection
        if not is_hostname(host):
            return await connect(protocol_factory, host, port, **options)
        if options.get("ssl") and options.get("server_hostname") is None:
            options["server_hostname"] = host
        family = options.get("family", socket.AF_UNSPEC)
        addresses = await self.run_in_executor(_LOOKUPS, socket.getaddrinfo, host, port, family, socket.SOCK_STREAM)
        *others, last = (address[:2] for *_, address in addresses)
        for address in others:
            try:
                return await connect(protocol_factory, *address, **options)
            except OSError:
                continue
        return await connect(protocol_factory, *last, **options)
