"""The hostnames that a gateway without tokens serves.

A web page can point its own hostname at any address that the browser reaches (DNS rebinding), and then call the API as
any user. It cannot change the Host header. Other clients can, so only the network keeps them out.
"""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from http import HTTPStatus

from .fields import Json

ANY_HOST = "*"

_NAME = re.compile(r"(\*\.)?[a-z0-9_-]+(\.[a-z0-9_-]+)*|\[[0-9a-f:]+\]|\*")
_LOOPBACK_NAMES = ("localhost", "*.localhost", "[::1]")
_LOOPBACK_ADDRESS = r"127(\.[0-9]+){3}"
_ANY_ADDRESS = r"[0-9]+(\.[0-9]+){3}|\[[0-9a-fA-F:.]+\]"


@dataclass(frozen=True, kw_only=True)
class Hosts:
    """The hosts that the gateway serves besides the loopback ones."""

    names: Sequence[str] = ()
    """Hostnames in the form that ``normalize_hosts`` returns."""
    any_address: bool = False
    """Whether clients may use any IP address as the host. DNS rebinding needs a name."""
    setting: str = "ALLOWED_HOSTS"
    """The setting that a refusal tells the user to change."""


def normalize_hosts(hosts: Iterable[str]) -> tuple[str, ...]:
    """Returns the hosts in lower case and without duplicates. Raises ``ValueError``."""
    names = [host.strip() for host in hosts if host.strip()]
    for name in names:
        if not name.isascii() or not _NAME.fullmatch(name.lower()):
            raise ValueError(
                f"{name!r} is not a hostname. Write it in ASCII, without a scheme or a port: scan.example.com, "
                "*.example.com or 192.0.2.7."
            )
    return tuple(dict.fromkeys(name.lower() for name in names))


def build_refusal_routes(hosts: Hosts) -> list[Json]:
    """Returns the route that refuses all other hosts, if there are any. The Host header must have lost its port."""
    if ANY_HOST in hosts.names:
        return []
    matchers = [_match_name(name) for name in (*_LOOPBACK_NAMES, *hosts.names)]
    matchers.append({"safe_regex": {"regex": _ANY_ADDRESS if hosts.any_address else _LOOPBACK_ADDRESS}})
    is_none_of_them = [{"name": ":authority", "string_match": matcher, "invert_match": True} for matcher in matchers]
    return [
        {
            "match": {"prefix": "/", "headers": is_none_of_them},
            "direct_response": {"status": HTTPStatus.MISDIRECTED_REQUEST.value},
        }
    ]


def _match_name(name: str) -> Json:
    pattern = {"suffix": name.removeprefix("*")} if name.startswith("*.") else {"exact": name}
    return {**pattern, "ignore_case": True}
