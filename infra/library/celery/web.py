"""The arguments of a ``CeleryApp``'s HTTP servers, and of the routes that lead to them."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field

import pulumi

from ..checks import SettingsError, check_name
from ..kubernetes.resources import Resources
from . import _checks
from .arguments import Scale, _Container

_LABEL = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
_NAME = re.compile(rf"(?=.{{1,253}}$){_LABEL}(\.{_LABEL})*")


@dataclass(frozen=True, kw_only=True)
class Ingress:
    """An Ingress with TLS."""

    class_name: str = ""
    """Empty: the cluster's default IngressClass."""
    tls_secret: str = ""
    """The Secret with the certificate. Empty: the Service's name followed by ``-tls``."""
    issuer: str = ""
    """A ClusterIssuer of cert-manager, which then creates and renews that Secret."""
    annotations: Mapping[str, pulumi.Input[str]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        for argument in ("class_name", "tls_secret", "issuer"):
            if (value := getattr(self, argument)) != "" and not _is_name(value):
                raise SettingsError(f"Ingress' {argument} must be the name of a Kubernetes object (got {value!r}).")
        if not isinstance(self.annotations, Mapping):
            raise SettingsError(f"Ingress' annotations must be a dict of strings (got {self.annotations!r}).")


@dataclass(frozen=True)
class HTTPRoute:
    """A route of an existing Gateway, which holds the certificate."""

    gateway: str
    """As ``NAMESPACE/NAME``."""
    listener: str = ""
    """Empty: every listener of the Gateway that accepts the route."""

    def __post_init__(self) -> None:
        parts = str(self.gateway).split("/")
        if len(parts) != 2 or not all(map(_is_name, parts)):
            raise SettingsError(f'HTTPRoute\'s gateway must be like "NAMESPACE/NAME" (got {self.gateway!r}).')
        if self.listener != "" and not _is_name(self.listener):
            raise SettingsError(f'HTTPRoute\'s listener must be a name such as "https" (got {self.listener!r}).')


@dataclass(frozen=True, kw_only=True)
class _Server(_Container):
    """What the web process and Flower have in common."""

    host: str = ""
    """The public hostname. Empty: the server is not exposed outside of the cluster."""
    route: Ingress | HTTPRoute | None = None
    """How ``host`` leads to the server. None: ``Ingress()``."""
    clients: Sequence[str] | None = None
    """Namespaces whose pods may connect. None: everybody if there is a ``host``, and otherwise none."""

    def __post_init__(self) -> None:
        super().__post_init__()
        own = type(self).__name__
        if self.host != "" and not _is_hostname(self.host):
            raise SettingsError(f'{own}\'s host must be a lowercase hostname like "shop.example" (got {self.host!r}).')
        _checks.kind(f"{own}'s route", self.route, Ingress, HTTPRoute, None)
        if self.route and not self.host:
            raise SettingsError(f"{own}'s route needs a host.")
        if self.clients is not None:
            _checks.texts(f"{own}'s clients", self.clients)
            for client in self.clients:
                check_name(f"Each of {own}'s clients", client)
            if self.host and not self.clients:
                raise SettingsError(f"{own}'s clients must include the namespace of the proxy for {self.host}.")


@dataclass(frozen=True)
class Web(_Server):
    """The app's web process."""

    command: Sequence[str] = ()
    """Empty: the image's own entrypoint and command."""
    _: KW_ONLY
    port: int = 8000
    replicas: int | Scale = 1
    health_path: str = ""
    """A page that answers with a status below 400 when the process is ready. Empty: the open port decides."""
    cpu: str = "250m"
    memory: str = "512Mi"

    def __post_init__(self) -> None:
        super().__post_init__()
        _checks.command("Web's command", self.command)
        _checks.whole("Web's port", self.port, 1, 65535)
        if not isinstance(self.replicas, Scale):
            _checks.whole("Web's replicas", self.replicas, 1)
        elif not self.replicas.minimum or self.replicas.tasks_per_pod:
            raise SettingsError("Web scales by CPU, so its Scale needs a minimum of 1 or more and no tasks_per_pod.")
        if not isinstance(self.health_path, str) or not re.fullmatch(r"(/[!-~]*)?", self.health_path):
            raise SettingsError(f'Web\'s health_path must be a path such as "/health/" (got {self.health_path!r}).')

    @property
    def resources(self) -> Resources:
        return self._resources(2)


@dataclass(frozen=True, kw_only=True)
class Flower(_Server):
    """Flower, run from the app's image, behind a generated password."""

    options: Sequence[str] = ()
    """More words for Flower's command line."""
    cpu: str = "50m"
    memory: str = "384Mi"

    def __post_init__(self) -> None:
        super().__post_init__()
        _checks.texts("Flower's options", self.options)
        for word in self.options:
            option = word.partition("=")[0].replace("_", "-")
            if option in ("--port", "--address", "--basic-auth", "--broker-api"):
                raise SettingsError(f"Flower's options cannot have {option}, which CeleryApp sets.")

    @property
    def resources(self) -> Resources:
        return self._resources(1)


def _is_name(value: object) -> bool:
    return isinstance(value, str) and _NAME.fullmatch(value) is not None


def _is_hostname(value: object) -> bool:
    """Routes accept no IP address."""
    return _is_name(value) and not str(value).rpartition(".")[2].isdecimal()
