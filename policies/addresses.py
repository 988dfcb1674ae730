"""Decides whether address ranges allow specific networks or the whole internet."""

from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Network, collapse_addresses, ip_network

SHARE = 8
"""Ranges that cover an eighth of all addresses count as the internet. 2000::/3, the IPv6 internet, is that large."""

PRIVATE = ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "169.254.0.0/16")
"""The private ranges of pods and nodes, and the range of cloud metadata services."""


def networks(ranges: Iterable[object]) -> list[IPv4Network | IPv6Network]:
    """Parses the ranges, and skips those that are not known yet."""
    return [ip_network(one.strip(), strict=False) for one in ranges if isinstance(one, str) and one.strip()]


def admit_anybody(ranges: Iterable[object]) -> bool:
    """Whether the ranges of IPv4, or those of IPv6, add up to the internet or to a large part of it."""
    known = networks(ranges)
    ipv4 = collapse_addresses(one for one in known if isinstance(one, IPv4Network))
    ipv6 = collapse_addresses(one for one in known if isinstance(one, IPv6Network))
    return sum(one.num_addresses for one in ipv4) * SHARE >= 2**32 or (
        sum(one.num_addresses for one in ipv6) * SHARE >= 2**128
    )
