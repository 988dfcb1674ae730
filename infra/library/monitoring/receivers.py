"""Who is told of alerts, and the connections that Alertmanager needs to tell them."""

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from ipaddress import ip_address, ip_network
from urllib.parse import urlsplit

import pulumi

from ..checks import SettingsError, check_name
from ..cluster import _are
from ..kubernetes.flows import INTERNET, Addresses, Namespace

_HTTPS = 443
_SERVICE = re.compile(r"[^.]+\.(?P<namespace>[^.]+)\.svc(\..*)?")


@dataclass(frozen=True, kw_only=True)
class AlertReceivers:
    """Each receiver gets every alert. The URLs are kept secret, so NetworkPolicies follow from the other fields."""

    webhook_url: pulumi.Input[str] | None = field(default=None, repr=False)
    """Gets Alertmanager's JSON by POST."""
    slack_url: pulumi.Input[str] | None = field(default=None, repr=False)
    """An incoming webhook of Slack, or of a server that takes the same messages."""
    ports: Sequence[int] = (_HTTPS,)
    """The receivers' ports. For a Service of the cluster, those of its pods."""
    cidrs: Sequence[str] = ()
    """Address ranges of the receivers. Without these and ``namespace``, they may have any public address."""
    namespace: str = ""
    """Namespace of a receiver that is a Service of the cluster."""

    def __post_init__(self) -> None:
        if not self._urls:
            raise SettingsError("AlertReceivers needs a webhook_url or a slack_url.")
        if not _are(range(1, 65536).index, self.ports):
            raise SettingsError(f"{self._called('ports')} must be numbers from 1 to 65535 (got {self.ports!r}).")
        if self.cidrs and not _are(ip_network, self.cidrs):
            raise SettingsError(f"{self._called('cidrs')} must be ranges such as 10.0.0.0/8 (got {self.cidrs!r}).")
        if self.namespace:
            check_name(self._called("namespace"), self.namespace)

    def _called(self, argument: str) -> str:
        """How messages name an argument."""
        return f"AlertReceivers' {argument}"

    @property
    def _urls(self) -> dict[str, pulumi.Input[str]]:
        given = {"webhook_url": self.webhook_url, "slack_url": self.slack_url}
        return {argument: url for argument, url in given.items() if url is not None}

    def _destinations(self) -> Iterator[tuple[Namespace | Addresses, tuple[int, ...]]]:
        """Whom Alertmanager may call, and on which ports. Slack itself is public, wherever the webhook is."""
        ports = tuple(self.ports)
        if self.namespace:
            yield Namespace(self.namespace), ports
        if self.cidrs:
            yield Addresses(tuple(self.cidrs)), ports
        to_public = set() if self.namespace or self.cidrs else set(ports)
        if self.slack_url is not None:
            to_public.add(_HTTPS)
        if to_public:
            yield INTERNET, tuple(sorted(to_public))

    def _checked_urls(self) -> dict[str, pulumi.Output[str]]:
        return {
            argument: pulumi.Output.secret(url).apply(partial(self._checked, argument))
            for argument, url in self._urls.items()
        }

    def _checked(self, argument: str, url: str) -> str:
        """Refuses a URL to which no alert could be sent. No message repeats a part of it that could be a token."""
        # Manifests are rendered with markers in place of secrets.
        if pulumi.runtime.is_dry_run() and "ECO2_PASSWORD_MARKER" in os.environ:
            return url
        called = self._called(argument)
        host, port = _host_and_port(called, url)
        if service := _SERVICE.fullmatch(host):
            if service["namespace"] != self.namespace:
                raise SettingsError(
                    f"{called} names a Service that Alertmanager may not call. Set {self._called('namespace')} to its "
                    f"namespace, and {self._called('ports')} to the port of its pods."
                )
        elif not any(port in ports and _may_have(peer, host) for peer, ports in self._destinations()):
            raise SettingsError(
                f"{called} names an address or a port ({port}) that Alertmanager may not call. List them in "
                f"{self._called('cidrs')} and {self._called('ports')}. Write a Service as NAME.NAMESPACE.svc."
            )
        return url


def _host_and_port(called: str, url: str) -> tuple[str, int]:
    with suppress(ValueError):
        parts = urlsplit(url)
        if parts.scheme in ("http", "https") and parts.hostname and re.fullmatch(r"[!-~]+", url):
            return parts.hostname, parts.port or (_HTTPS if parts.scheme == "https" else 80)
    raise SettingsError(f"{called} must be a URL that begins with https:// or http://, in ASCII and without blanks.")


def _may_have(peer: Namespace | Addresses, host: str) -> bool:
    """A name may stand for any address."""
    if isinstance(peer, Namespace):
        return False
    try:
        address = ip_address(host)
    except ValueError:
        return True
    inside, excluded = (any(address in ip_network(one) for one in ranges) for ranges in (peer.cidrs, peer.excluded))
    return inside and not excluded
