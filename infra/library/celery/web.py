"""The arguments of a ``CeleryApp``'s HTTP servers, and of the routes that lead to them."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field

import pulumi

from ..engine.checks import LAST_PORT, check_integer, check_name, check_strings, check_type
from ..engine.errors import SettingsError
from ..engine.inputs import InputMap, accepts_inputs, is_plain
from ..kubernetes.resources import Resources
from . import checks
from .arguments import Container, Scale

_LABEL = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
_NAME = re.compile(rf"(?=.{{1,253}}$){_LABEL}(\.{_LABEL})*")


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Ingress:
    """Exposes a ``host`` through an Ingress with TLS. See Routes in docs/reference/celery.md."""

    class_name: pulumi.Input[str] = ""
    """The IngressClass. Defaults to the cluster's."""
    tls_secret: pulumi.Input[str] = ""
    """The Secret with the certificate. Defaults to ``SERVICE-tls``."""
    issuer: pulumi.Input[str] = ""
    """A ClusterIssuer of cert-manager, which then creates and renews that Secret."""
    annotations: InputMap[str] = field(default_factory=dict)
    """Annotations for the ingress controller. They override the defaults."""
    https_only: bool | None = None
    """Pass ``False`` to accept plain HTTP. ``None`` means ``True`` for a new Ingress."""

    def __post_init__(self) -> None:
        check_type("Ingress' https_only", self.https_only, bool, None)
        for argument in ("class_name", "tls_secret", "issuer"):
            if is_plain(value := getattr(self, argument)) and value != "" and not _is_name(value):
                raise SettingsError(f"Ingress' {argument} must be the name of a Kubernetes object (got {value!r}).")
        if not isinstance(self.annotations, Mapping | pulumi.Output):
            raise SettingsError(f"Ingress' annotations must be a dict of strings (got {self.annotations!r}).")


@accepts_inputs
@dataclass(frozen=True)
class HTTPRoute:
    """Exposes a ``host`` through an existing Gateway.

    The Gateway holds the certificate, and must allow the app's namespace.
    """

    gateway: pulumi.Input[str]
    """The Gateway, as ``"NAMESPACE/NAME"``."""
    listener: pulumi.Input[str] = ""
    """The name of the HTTPS listener. If empty, the route attaches to all listeners."""
    _: KW_ONLY
    https_only: bool | None = None
    """Whether a route without a ``listener`` redirects plain HTTP. ``None`` means ``True`` for a new route."""

    def __post_init__(self) -> None:
        check_type("HTTPRoute's https_only", self.https_only, bool, None)
        if is_plain(self.gateway) and not all(map(_is_name, str(self.gateway).partition("/")[::2])):
            raise SettingsError(f'HTTPRoute\'s gateway must be like "NAMESPACE/NAME" (got {self.gateway!r}).')
        if is_plain(self.listener) and self.listener != "" and not _is_name(self.listener):
            raise SettingsError(f'HTTPRoute\'s listener must be a name such as "https" (got {self.listener!r}).')


@dataclass(frozen=True, kw_only=True)
class Server(Container):
    """What the web process and Flower have in common."""

    host: pulumi.Input[str] = ""
    """The public hostname, if there is one."""
    route: Ingress | HTTPRoute | None = None
    """How to expose ``host``. ``None`` means ``Ingress()``."""
    clients: Sequence[pulumi.Input[str]] | None = None
    """The namespaces that may connect, such as your ingress controller's. ``None`` allows every address if ``host`` is
    set, and no namespace otherwise.
    """

    def __post_init__(self) -> None:
        super().__post_init__()
        class_name = type(self).__name__
        if is_plain(self.host) and self.host != "" and not _is_hostname(self.host):
            raise SettingsError(
                f'{class_name}\'s host must be a lowercase hostname like "shop.example" (got {self.host!r}).'
            )
        check_type(f"{class_name}'s route", self.route, Ingress, HTTPRoute, None)
        if self.route and not self.host:
            raise SettingsError(f"{class_name}'s route needs a host.")
        if self.clients is not None:
            check_strings(f"{class_name}'s clients", self.clients)
            for client in self.clients:
                check_name(f"Each of {class_name}'s clients", client)
            if self.host and not self.clients:
                raise SettingsError(f"{class_name}'s clients must include the namespace of the proxy for its host.")


@accepts_inputs
@dataclass(frozen=True)
class Web(Server):
    """The app's web process, which runs as ``NAME-web``.

    It can send tasks, inspect workers and revoke tasks. The workers can always connect to it.
    """

    command: Sequence[pulumi.Input[str]] = ()
    """If empty, the image's own ``ENTRYPOINT`` and ``CMD`` run."""
    _: KW_ONLY
    port: pulumi.Input[int] = 8000
    """The port on which the command listens, on all addresses."""
    replicas: int | Scale = 1
    """The number of pods. A ``Scale`` keeps CPU use near 70 % of ``cpu``."""
    health_path: pulumi.Input[str] = ""
    """A path that returns a status below 400 when the pod is ready. The probe's Host header is ``host``, or else
    ``localhost``. If empty, an open port counts as ready.
    """
    cpu: pulumi.Input[str] = "250m"
    """The CPU request. The limit is at least two cores."""
    memory: pulumi.Input[str] = "512Mi"
    """The memory request and limit."""
    static: Mapping[str, str] = field(default_factory=dict)
    """Folders that nginx serves to everyone, keyed by URL path, such as ``{"/static/": "/app/staticfiles"}``."""

    def __post_init__(self) -> None:
        super().__post_init__()
        checks.check_command("Web's command", self.command)
        check_integer("Web's port", self.port, 1, LAST_PORT)
        checks.check_static(self.static)
        if self.static and self.port == checks.NGINX_PORT:
            raise SettingsError(f"Web's port cannot be {self.port} with static, because nginx listens on it.")
        if not isinstance(self.replicas, Scale):
            check_integer("Web's replicas", self.replicas, 0)
        elif not self.replicas.minimum or self.replicas.tasks_per_pod:
            raise SettingsError("Web scales by CPU, so its Scale needs a minimum of 1 or more and no tasks_per_pod.")
        if is_plain(self.health_path) and not _is_path(self.health_path):
            raise SettingsError(f'Web\'s health_path must be a path such as "/health/" (got {self.health_path!r}).')

    @property
    def resources(self) -> Resources:
        return self.build_resource_requirements(2)


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Flower(Server):
    """A web UI for workers, tasks and queue lengths. It runs as ``NAME-flower``, and keeps its history only in memory.

    The user is ``admin``, and the password is in the Secret ``NAME-flower-login-password``.
    """

    options: Sequence[pulumi.Input[str]] = ()
    """Additional options for ``celery flower``."""
    cpu: pulumi.Input[str] = "50m"
    """The CPU request."""
    memory: pulumi.Input[str] = "384Mi"
    """The memory request and limit."""

    def __post_init__(self) -> None:
        super().__post_init__()
        check_strings("Flower's options", self.options)
        for word in (word for word in self.options if isinstance(word, str)):
            option = word.partition("=")[0].replace("_", "-")
            if option in ("--port", "--address", "--basic-auth", "--broker-api"):
                raise SettingsError(f"Flower's options cannot have {option}, which CeleryApp sets.")

    @property
    def resources(self) -> Resources:
        return self.build_resource_requirements(1)


def _is_name(value: object) -> bool:
    return isinstance(value, str) and _NAME.fullmatch(value) is not None


def _is_path(value: object) -> bool:
    return isinstance(value, str) and re.fullmatch(r"(/[!-~]*)?", value) is not None


def _is_hostname(value: object) -> bool:
    """Returns False for an IP address, which routes do not accept."""
    return _is_name(value) and not str(value).rpartition(".")[2].isdecimal()
