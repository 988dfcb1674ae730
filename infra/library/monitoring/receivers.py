"""Alert receivers, and the connections that Alertmanager needs to reach them."""

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from typing import cast
from urllib.parse import urlsplit

import pulumi

from ..engine.checks import check_cidrs, check_name, check_ports
from ..engine.errors import SettingsError
from ..engine.inputs import InputList, accepts_inputs, derive, reshape
from ..kubernetes.flows import INTERNET, Addresses, Namespace

_HTTPS = 443
_SERVICE = re.compile(r"[^.]+\.(?P<namespace>[^.]+)\.svc(\..*)?")


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class AlertReceivers:
    """Where Alertmanager sends every alert. Set at least one URL. The other arguments allow the connections."""

    webhook_url: pulumi.Input[str] | None = field(default=None, repr=False)
    """A URL that receives Alertmanager's JSON."""
    slack_url: pulumi.Input[str] | None = field(default=None, repr=False)
    """A Slack incoming webhook."""
    ports: InputList[int] = (_HTTPS,)
    """The receivers' ports. For a Service, use those of its pods."""
    cidrs: InputList[str] = ()
    """The receivers' addresses. Without these or ``namespace``, any public address is allowed."""
    namespace: pulumi.Input[str] = ""
    """The namespace of a receiver in the cluster."""

    def __post_init__(self) -> None:
        if not self._urls:
            raise SettingsError("AlertReceivers needs a webhook_url or a slack_url.")
        check_ports(self.display_name("ports"), self.ports)
        if self.cidrs:
            check_cidrs(self.display_name("cidrs"), self.cidrs)
        if self.namespace:
            check_name(self.display_name("namespace"), self.namespace)

    def display_name(self, argument: str) -> str:
        """Internal: returns the argument's name for error messages."""
        return f"AlertReceivers' {argument}"

    @property
    def _urls(self) -> dict[str, pulumi.Input[str]]:
        urls = {"webhook_url": self.webhook_url, "slack_url": self.slack_url}
        return {argument: url for argument, url in urls.items() if url is not None}

    def list_egress_destinations(self) -> Iterator[tuple[Namespace | Addresses, InputList[int]]]:
        """Internal: yields the allowed peers and ports. Slack is always public, even if the webhook receiver is not."""
        ports: InputList[int] = reshape(tuple, self.ports)
        if self.namespace:
            yield Namespace(self.namespace), ports
        if self.cidrs:
            yield Addresses(derive(_require_ranges, self.cidrs)), ports
        public_ports = () if self.namespace or self.cidrs else ports
        slack_ports = () if self.slack_url is None else (_HTTPS,)
        if public_ports or slack_ports:
            yield INTERNET, derive(lambda known: tuple(sorted({*known, *slack_ports})), public_ports)

    def validate_urls(self) -> dict[str, pulumi.Output[str]]:
        """Internal: returns the checked URLs as secrets, by the names of their arguments."""
        return {
            argument: pulumi.Output.secret(
                derive(type(self)._validate_url, self, argument, pulumi.Output.from_input(url))
            )
            for argument, url in self._urls.items()
        }

    def _validate_url(self, argument: str, url: str) -> str:
        """Rejects a URL that Alertmanager could not reach. The errors omit the URL, which may contain a token."""
        # Manifests are rendered with markers in place of secrets.
        if pulumi.runtime.is_dry_run() and "ECO2_PASSWORD_MARKER" in os.environ:
            return url
        label = self.display_name(argument)
        host, port = _host_and_port(label, url)
        if service := _SERVICE.fullmatch(host):
            if service["namespace"] != self.namespace:
                raise SettingsError(
                    f"{label} names a Service that Alertmanager may not call. "
                    f"Set {self.display_name('namespace')} to its "
                    f"namespace, and {self.display_name('ports')} to the port of its pods."
                )
        elif not any(
            port in cast(Sequence[int], ports) and _may_contain_host(peer, host)
            for peer, ports in self.list_egress_destinations()
        ):
            raise SettingsError(
                f"{label} names an address or a port ({port}) that Alertmanager may not call. List them in "
                f"{self.display_name('cidrs')} and {self.display_name('ports')}. "
                "Write a Service as NAME.NAMESPACE.svc."
            )
        return url


def _require_ranges(cidrs: Sequence[str]) -> tuple[str, ...]:
    """Rejects an Output that is an empty list. In a NetworkPolicy, it would allow every address."""
    if not cidrs:
        raise SettingsError("AlertReceivers' cidrs is an Output without a range: check its source, or omit it.")
    return tuple(cidrs)


def _host_and_port(label: str, url: str) -> tuple[str, int]:
    with suppress(ValueError):
        parts = urlsplit(url)
        if parts.scheme in ("http", "https") and parts.hostname and re.fullmatch(r"[!-~]+", url):
            return parts.hostname, parts.port or (_HTTPS if parts.scheme == "https" else 80)
    raise SettingsError(f"{label} must be a URL that begins with https:// or http://, in ASCII and without spaces.")


def _may_contain_host(peer: Namespace | Addresses, host: str) -> bool:
    """Returns whether the host can be within the peer's ranges. A hostname could resolve to any address."""
    if isinstance(peer, Namespace):
        return False
    try:
        address = ip_address(host)
    except ValueError:
        return True
    inside, excluded = (
        any(address in ip_network(network) for network in ranges)
        for ranges in (cast(Sequence[str], peer.cidrs), peer.excluded)
    )
    return inside and not excluded
