"""Settings of the application's services."""

import json
import re
from dataclasses import dataclass, replace
from typing import Annotated, Any
from urllib.parse import urlsplit

import pulumi

from ..library.engine.checks import at_least, one_of
from ..library.engine.errors import SettingsError
from ..library.kubernetes.load_balancers import AWS_ANNOTATION
from ..library.settings.addresses import check_optional_cidrs, cidrs
from ..library.settings.keys import Group, Key
from .checks import check_api_key, check_password
from .network import CLUSTER_IP, LOAD_BALANCER
from .resources import Component

FIXED, HPA, KEDA = "none", "hpa", "keda"
"""The scaling modes: a fixed number of pods, or one of two autoscalers."""


@dataclass(frozen=True, kw_only=True)
class Replicated(Component):
    """Settings of a Deployment of ``{component}Replicas`` pods."""

    replicas: Annotated[int, Key("{component}Replicas", at_least(1))]

    @property
    def most_replicas(self) -> int | None:
        """The autoscaler's maximum, or None without an autoscaler."""
        return None


@dataclass(frozen=True, kw_only=True)
class Autoscaled(Replicated):
    """Settings of a Deployment that can be autoscaled. ``replicas`` is then the minimum."""

    scaling: Annotated[str, Key("{component}Scaling", one_of(FIXED, HPA, KEDA))]
    max_replicas: Annotated[int, Key("{component}MaxReplicas")]
    cpu_target: Annotated[int, Key("{component}CpuTarget", at_least(1))]

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.most_replicas is not None and self.most_replicas <= self.replicas:
            raise SettingsError(
                f"{self.component}MaxReplicas ({self.most_replicas}) must be above {self.component}Replicas "
                f"({self.replicas}), or the autoscaler cannot add pods."
            )

    @property
    def most_replicas(self) -> int | None:
        return None if self.scaling == FIXED else self.max_replicas


_AUTOMATIC = -1
_OPEN_SCANS = 5
"""The automatic limit of a user's open scans. It keeps one user's import from filling the model's queue."""

AWS_CONTROLLER = "service.k8s.aws/nlb"
_ANNOTATION_NAME = re.compile(r"([a-z0-9][a-z0-9.-]{0,252}/)?[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?")
_HAVE_SETTINGS = {
    "service.beta.kubernetes.io/load-balancer-source-ranges": "clientCidrs",
    f"{AWS_ANNOTATION}ssl-cert": "apiCertificateArn",
    f"{AWS_ANNOTATION}ssl-ports": "apiCertificateArn",
}
"""Annotations that must come from settings, because the stack's warnings and outputs depend on those settings."""


def _check_annotations(name: str, annotations: object) -> None:
    usage = f"Use: pulumi config set --path 'eco2:{name}[\"example.com/name\"]' VALUE"
    if not isinstance(annotations, dict):
        raise SettingsError(f"{name} must be an object of names and values (got {annotations!r}). {usage}")
    for key, value in annotations.items():
        if not _ANNOTATION_NAME.fullmatch(key) or not isinstance(value, str | int | float):
            raise SettingsError(f"{name} has {key!r}: {value!r}, which is not a valid annotation. {usage}")
        if key in _HAVE_SETTINGS:
            raise SettingsError(f"{name} must not contain {key}. Set {_HAVE_SETTINGS[key]} instead.")


def _check_certificate_arn(name: str, arn: str) -> None:
    if arn and not re.fullmatch(r"arn:aws[a-z-]*:acm:[a-z0-9-]+:[0-9]{12}:certificate/[0-9a-z-]+", arn):
        raise SettingsError(
            f"{name} must be the ARN of a certificate in AWS Certificate Manager, such as "
            f"arn:aws:acm:REGION:ACCOUNT:certificate/ID (got {arn!r})."
        )


def _check_url(name: str, url: str) -> None:
    """Accepts only a plain URL, because the outputs put it into shell commands."""
    if url and not re.fullmatch(r"https?://[A-Za-z0-9.-]+(:[0-9]{1,5})?/?", url):
        raise SettingsError(f"{name} must be an address such as https://api.example.com, without a path (got {url!r}).")


@dataclass(frozen=True, kw_only=True)
class ApiSettings(Autoscaled):
    """The API uses about 200 MB, plus up to 800 MB for its decoder processes."""

    component = "api"
    scaling: Annotated[str, Key("apiScaling", one_of(FIXED, HPA))]
    service_type: Annotated[str, Key("apiServiceType", one_of("", CLUSTER_IP, LOAD_BALANCER))]
    """Empty means ClusterIP, without the user's consent to removing a load balancer."""
    outbox_max_entries: Annotated[int, Key("outboxMaxEntries", at_least(1))]
    state_ttl_seconds: Annotated[int, Key("stateTtlSeconds", at_least(60))]
    user_open_scans: Annotated[int, Key("userOpenScans", at_least(_AUTOMATIC))]
    user_scans_per_day: Annotated[int, Key("userScansPerDay", at_least(0))]
    client_cidrs: Annotated[str, Key("clientCidrs", check_optional_cidrs)]
    allows_anonymous: Annotated[bool, Key("apiAllowAnonymous")]
    allows_plain_http: Annotated[bool, Key("apiAllowPlainHttp")]
    url: Annotated[str, Key("apiUrl", _check_url)]
    certificate_arn: Annotated[str, Key("apiCertificateArn", _check_certificate_arn)]
    load_balancer_class: Annotated[str, Key("apiLoadBalancerClass")]
    scheme: Annotated[str, Key("apiLoadBalancerScheme", one_of("", "internet-facing", "internal"))]
    service_annotations: Annotated[dict[str, object], Key("apiServiceAnnotations", _check_annotations)]
    targets: Annotated[str, Key("apiLoadBalancerTargets", one_of("", "ip"))]

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.certificate_arn and self.service_type != LOAD_BALANCER:
            raise SettingsError(
                "apiCertificateArn needs apiServiceType LoadBalancer: the load balancer terminates TLS. Without a "
                "load balancer, use gatewayTlsSecret."
            )
        if self.has_ip_targets and self.load_balancer_class != AWS_CONTROLLER:
            raise SettingsError(
                f"apiLoadBalancerTargets ip needs apiLoadBalancerClass {AWS_CONTROLLER} (got "
                f"{self.load_balancer_class!r}). Set that class, or unset apiLoadBalancerTargets."
            )

    def with_default_limit(self, *, has_real_users: bool) -> "ApiSettings":
        """Fills in the limit of open scans, unless the stack has chosen one."""
        if self.user_open_scans != _AUTOMATIC:
            return self
        return replace(self, user_open_scans=_OPEN_SCANS if has_real_users else 0)

    @property
    def has_ip_targets(self) -> bool:
        return self.targets == "ip" and self.service_type == LOAD_BALANCER

    @property
    def annotations(self) -> dict[str, str]:
        """Returns the annotations as strings. Pulumi reads ``true`` and ``60`` as a boolean and a number."""
        annotations = self.service_annotations
        return {name: value if isinstance(value, str) else json.dumps(value) for name, value in annotations.items()}


@dataclass(frozen=True, kw_only=True)
class WorkerSettings(Autoscaled):
    component = "worker"
    concurrency: Annotated[int, Key("workerConcurrency", at_least(1))]
    messages_per_pod: Annotated[int, Key("workerMessagesPerPod", at_least(1))]

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.scaling == KEDA and self.messages_per_pod > self.concurrency:
            raise SettingsError(
                f"workerMessagesPerPod ({self.messages_per_pod}) must be at most workerConcurrency "
                f"({self.concurrency}), or scans would wait for a thread without triggering a scale-up."
            )


@dataclass(frozen=True, kw_only=True)
class RewardSettings(Replicated):
    component = "rewardWorker"


def check_webhook_secret(name: str, value: str) -> None:
    """Accepts an empty value, which disables webhooks."""
    if value:
        check_password(name, value)


def _check_private_cidrs(name: str, value: str) -> None:
    if value:
        cidrs(name, value)


@dataclass(frozen=True, kw_only=True)
class WebhookSettings(Replicated):
    component = "webhookWorker"
    has_flat_keys = False
    secret: Annotated[pulumi.Output[str], Key("webhookSecret", check_webhook_secret)]
    private_cidrs: Annotated[str, Key("webhookPrivateCidrs", _check_private_cidrs)]


@dataclass(frozen=True, kw_only=True)
class BeatSettings(Component):
    """The scheduler. It always has one pod, because a second would send every task twice."""

    component = "celeryBeat"
    replicas = 1
    most_replicas = None
    deadletter_replay_seconds: Annotated[int, Key("deadletterReplaySeconds", at_least(1))]


@dataclass(frozen=True, kw_only=True)
class CharacterSettings(Replicated):
    """The Character service, and the Jobs that run beside it."""

    component = "character"
    event_retention_days: Annotated[int, Key("eventRetentionDays", at_least(0))]


@dataclass(frozen=True, kw_only=True)
class SaverSettings(Replicated):
    """Settings that apply to both character-worker and users-worker."""

    component = "saver"


@dataclass(frozen=True, kw_only=True)
class AuthzSettings(Replicated):
    component = "authz"


_EXTERNAL = "external"
_BUILTIN = "builtin"
_NO_KEY = "unset"
"""The default of modelApiKey. Without one, Pulumi would require a key in every stack. An empty key is valid."""


def _check_key_is_given(config: pulumi.Config) -> None:
    """Pulumi does not require a setting that has a default."""
    if config.get("modelApiKey", _NO_KEY) == _NO_KEY:
        raise SettingsError(
            "modelApiKey is not set. An external model needs it; model builtin does not. "
            "Use: pulumi config set --secret eco2:modelApiKey"
        )


def _check_request_fields(name: str, text: str) -> None:
    try:
        fields = json.loads(text or "{}")
    except ValueError:
        fields = None
    if not isinstance(fields, dict):
        raise SettingsError(f"""{name} must be a JSON object. Use: pulumi config set {name} '{{"temperature": 0}}'""")
    if "model" in fields or "messages" in fields or fields.get("stream"):
        raise SettingsError(f"{name} must not set model, messages or stream.")


def _check_downloader(name: str, value: str) -> None:
    if value not in ("", "worker", "model", "none"):
        raise SettingsError(
            f"{name} must be worker, model or none (got {value!r}). "
            f"To use the default, run: pulumi config rm eco2:{name}"
        )


@dataclass(frozen=True, kw_only=True)
class ModelSettings(Replicated):
    """The URL, key and names configure an external model. Replicas, threads and resources are for the built-in one."""

    component = "model"
    has_flat_keys = False
    kind: Annotated[str, Key("model", one_of(_EXTERNAL, _BUILTIN))]
    base_url: Annotated[str, Key("modelBaseUrl")]
    api_key: Annotated[pulumi.Output[str], Key("modelApiKey", check_api_key)]
    vision: Annotated[str, Key("modelVision")]
    answer: Annotated[str, Key("modelAnswer")]
    timeout_seconds: Annotated[int, Key("modelTimeoutSeconds", at_least(1))]
    request_fields: Annotated[str, Key("modelRequestFields", _check_request_fields)]
    downloader: Annotated[str, Key("imageUrlDownloader", _check_downloader)]
    replicas: Annotated[int, Key("modelReplicas", at_least(1))]
    threads: Annotated[int, Key("modelThreads", at_least(1))]

    def __post_init__(self) -> None:
        super().__post_init__()
        if not re.match(r"https?://[^/]", self.base_url):
            raise SettingsError(f"modelBaseUrl must start with http:// or https:// (got {self.base_url!r}).")

    @property
    def is_builtin(self) -> bool:
        return self.kind == _BUILTIN

    @classmethod
    def values(cls, config: pulumi.Config) -> dict[str, Any]:
        if config.get("model", _EXTERNAL) == _EXTERNAL:
            _check_key_is_given(config)
        return super().values(config)


@dataclass(frozen=True, kw_only=True)
class TracingSettings(Group):
    endpoint: Annotated[str, Key("otlpEndpoint")]

    def __post_init__(self) -> None:
        if not self.endpoint:
            return
        url = urlsplit(self.endpoint)
        if url.scheme not in ("http", "https") or not url.hostname:
            raise SettingsError(
                f"otlpEndpoint must be an address such as http://collector.tracing.svc:4318 (got {self.endpoint!r})."
            )
        if url.username or url.password or url.query or url.fragment:
            raise SettingsError(
                "otlpEndpoint must not contain a user, a password, ? or #: the setting is not secret, and pods would "
                "not send them. Let your own collector add the credentials that the trace backend needs."
            )


@dataclass(frozen=True, kw_only=True)
class LoggingSettings(Group):
    level: Annotated[str, Key("logLevel", one_of("DEBUG", "INFO", "WARNING", "ERROR"))]
