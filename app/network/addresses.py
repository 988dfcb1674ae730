"""Checks that user-supplied URLs do not point to private networks. This module makes no requests or DNS lookups."""

import ipaddress
import re
from collections.abc import Collection

from pydantic import HttpUrl, ValidationError

Address = ipaddress.IPv4Address | ipaddress.IPv6Address
Network = ipaddress.IPv4Network | ipaddress.IPv6Network

_FORBIDDEN = re.compile(r"[\x00-\x20\x7f\\]")
_HTTPS = re.compile("https://[^/]", re.IGNORECASE)
_PRIVATE_ENDINGS = frozenset(
    ("localhost", "localdomain", "local", "internal", "intranet", "private", "corp", "home", "lan", "svc", "arpa")
)
"""Top-level domains that resolve only inside a private network, such as a Kubernetes cluster or a home."""

_IPV4_TRANSLATION_RANGES = (ipaddress.ip_network("64:ff9b::/96"), ipaddress.ip_network("2002::/16"))
"""The NAT64 and 6to4 ranges. Each of their addresses maps to an IPv4 address, which may be private."""

WEBHOOK_PORT = 443
"""The only port that the NetworkPolicy allows for webhooks."""


class AddressRefused(ValueError):
    """The URL is not allowed. The message completes a sentence whose subject is the URL."""


def check_url(url: str, private: Collection[Network] = ()) -> HttpUrl:
    """Raises ``AddressRefused`` unless ``url`` is an HTTPS URL whose host may be public.

    If any ``private`` ranges are allowed, every hostname passes. Its addresses are checked when it is resolved.
    """
    if _FORBIDDEN.search(url):
        raise AddressRefused("contains spaces, control characters or backslashes")
    if not _HTTPS.match(url):
        raise AddressRefused("does not begin with https:// and a host")
    try:
        # HttpUrl normalises the host the way resolvers read it: 0x7f.1 becomes 127.0.0.1.
        parts = HttpUrl(url)
    except ValidationError as error:
        raise AddressRefused("is not a URL") from error
    if parts.username is not None or parts.password is not None:
        raise AddressRefused("holds credentials")
    if parts.port == 0:
        raise AddressRefused("has no usable port")
    host = (parts.host or "").strip("[]").removesuffix(".")
    if "" in host.split("."):
        raise AddressRefused("has no valid host name")
    if _is_private(host, private):
        raise AddressRefused("points into a private network")
    return parts


def read_networks(text: str) -> tuple[Network, ...]:
    """Parses comma-separated CIDR ranges. Raises ``ValueError``."""
    return tuple(ipaddress.ip_network(part.strip()) for part in text.split(",") if part.strip())


def check_receiver(url: str, private: Collection[Network]) -> str:
    """Returns the normalised URL of a webhook receiver. Raises ``AddressRefused`` if it is not allowed."""
    checked = check_url(url, private)
    if checked.port != WEBHOOK_PORT:
        raise AddressRefused(f"uses a port other than {WEBHOOK_PORT}")
    return str(checked)


def is_public(address: Address) -> bool:
    address = getattr(address, "ipv4_mapped", None) or address
    return (
        address.is_global
        and not address.is_multicast
        and not any(address in network for network in _IPV4_TRANSLATION_RANGES)
    )


def is_allowed(address: Address, private: Collection[Network]) -> bool:
    """Returns whether the address is public or in one of the ``private`` ranges."""
    return is_public(address) or any(address in network for network in private)


def _is_private(host: str, private: Collection[Network]) -> bool:
    try:
        return not is_allowed(ipaddress.ip_address(host), private)
    except ValueError:
        return not private and ("." not in host or host.rpartition(".")[2] in _PRIVATE_ENDINGS)
