"""The argument classes of ``CeleryApp``. Each class validates its fields."""

import ipaddress
import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import Literal, Self

import pulumi
from pulumi_kubernetes.core import v1 as core

from ..engine.checks import (
    DNS_LABEL,
    LAST_PORT,
    check_integer,
    check_labels,
    check_strings,
    check_type,
    one_of,
    parse_duration,
)
from ..engine.errors import SettingsError
from ..engine.inputs import InputList, InputMap, accepts_inputs, derive, is_plain, when_known
from ..kubernetes.flows import INTERNET, Addresses, Namespace, Peer, Pods
from ..kubernetes.resources import Resources, amount
from ..kubernetes.security import APP_UID
from . import checks


@accepts_inputs
@dataclass(frozen=True)
class Scale:
    """Scales a ``Web`` by CPU use, which requires metrics-server, or a ``Worker`` by queue length, which requires KEDA.

    After the load has been lower for five minutes, one pod is removed per minute. It finishes its tasks first.
    """

    minimum: int
    """The minimum number of pods. Workers can use 0."""
    maximum: int
    """The maximum number of pods."""
    tasks_per_pod: pulumi.Input[int] | None = None
    """The target for waiting and running tasks, without delayed ones. ``None`` means five times ``concurrency``."""

    def __post_init__(self) -> None:
        check_integer("Scale's minimum", self.minimum, 0)
        check_integer("Scale's maximum", self.maximum, max(self.minimum, 1))
        if self.tasks_per_pod is not None:
            check_integer("Scale's tasks_per_pod", self.tasks_per_pod, 1)


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Pod:
    """The user, volumes and placement of an app's pods."""

    uid: pulumi.Input[int] = APP_UID
    """The user and group ID. It cannot be 0."""
    pull_secrets: InputList[str] = ()
    """The Secrets for the image registry."""
    volumes: Mapping[str, core.VolumeArgs] = field(default_factory=dict)
    """Additional volumes, keyed by mount path."""
    writable: Sequence[str] = ()
    """Writable folders besides ``/tmp``. Each pod gets a temporary copy of the image's files, and can hold 2 GiB."""
    node_selector: InputMap[str] = field(default_factory=dict)
    """The required node labels."""
    tolerations: Sequence[core.TolerationArgs] = ()
    """The tolerated node taints."""
    affinity: core.AffinityArgs | None = None
    """``None`` allows any node that is not dedicated to the brokers."""
    service_account: pulumi.Input[str] = ""
    """An existing ServiceAccount. The API token is never mounted."""
    service_account_annotations: InputMap[str] = field(default_factory=dict)
    """Annotations for the generated ServiceAccounts, such as a cloud role."""
    annotations: InputMap[str] = field(default_factory=dict)
    """Annotations for the pods."""

    def __post_init__(self) -> None:
        check_integer("Pod's uid", self.uid, 1)
        check_strings("Pod's pull_secrets", self.pull_secrets)
        checks.check_volumes(self.volumes)
        checks.check_mount_paths("Pod's writable", self.writable, taken=self.volumes)
        if self.service_account and self.service_account_annotations:
            raise SettingsError(
                "Pod's service_account_annotations cannot be set on an existing service_account: annotate it yourself."
            )


@dataclass(frozen=True, kw_only=True)
class Container:
    """What all processes of an app have in common."""

    cpu: pulumi.Input[str]
    memory: pulumi.Input[str]
    env: InputMap[str] = field(default_factory=dict)
    """Overrides the app's variables."""
    pod: Pod | None = None
    """Replaces the app's ``pod``."""

    def __post_init__(self) -> None:
        class_name = type(self).__name__
        checks.check_cpu(f"{class_name}'s cpu", self.cpu)
        checks.check_size(f"{class_name}'s memory", self.memory)
        checks.check_environment(f"{class_name}'s env", self.env)
        check_type(f"{class_name}'s pod", self.pod, Pod, None)

    def build_resource_requirements(self, cores: pulumi.Input[int]) -> Resources:
        """Internal: returns the requests and limits. The CPU limit is at least ``cores``."""
        limit = derive(lambda least, cpu: str(max(least, math.ceil(amount(cpu)))), cores, self.cpu)
        return Resources(cpu_request=self.cpu, cpu_limit=limit, memory_request=self.memory, memory_limit=self.memory)


@dataclass(frozen=True, kw_only=True)
class _Process(Container):
    """What workers and beat have in common."""

    options: Sequence[pulumi.Input[str]] = ()
    """Additional options for Celery's command line."""

    def __post_init__(self) -> None:
        super().__post_init__()
        checks.check_options(f"{type(self).__name__}'s options", self.options)


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Worker(_Process):
    """A Deployment of identical Celery workers."""

    queues: Sequence[str] = ("celery",)
    """The queues to consume. Several workers can share a queue."""
    replicas: int | Scale = 1
    """The number of pods."""
    concurrency: pulumi.Input[int] = 2
    """The number of simultaneous tasks in each pod."""
    pool: Literal["prefork", "threads", "gevent", "solo"] = "prefork"
    """Celery's pool. ``gevent`` must be in the image. ``solo`` ignores ``concurrency``."""
    prefetch: pulumi.Input[int] = 1
    """Celery's prefetch multiplier. Raise it for very short tasks."""
    longest_task: pulumi.Input[str] = "10m"
    """The time limit of a task, from ``"1s"`` to ``"24h"``. A task that exceeds it becomes a dead letter."""
    cpu: pulumi.Input[str] = "250m"
    """The CPU request. The limit is at least one core per pool process."""
    memory: pulumi.Input[str] = "512Mi"
    """The memory request and limit of the whole pod."""

    def __post_init__(self) -> None:
        super().__post_init__()
        checks.check_queue_names("Worker's queues", self.queues)
        if not isinstance(self.replicas, Scale):
            check_integer("Worker's replicas", self.replicas, 0)
        check_integer("Worker's concurrency", self.concurrency, 1)
        check_integer("Worker's prefetch", self.prefetch, 1)
        one_of("prefork", "threads", "gevent", "solo")("Worker's pool", self.pool)
        if self.pool == "solo":
            object.__setattr__(self, "concurrency", 1)
        when_known(parse_duration)("Worker's longest_task", self.longest_task)

    @property
    def longest_task_seconds(self) -> pulumi.Input[int]:
        return derive(parse_duration, "Worker's longest_task", self.longest_task)

    @property
    def resources(self) -> Resources:
        return self.build_resource_requirements(self.concurrency if self.pool == "prefork" else 1)


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Beat(_Process):
    """Celery beat, which sends periodic tasks. It runs as ``NAME-beat``."""

    storage: pulumi.Input[str] | None = "1Gi"
    """The volume that records when each task was last sent. Use ``None`` with a database scheduler; the default one
    would restart its intervals in each pod.
    """
    cpu: pulumi.Input[str] = "50m"
    """The CPU request."""
    memory: pulumi.Input[str] = "256Mi"
    """The memory request and limit."""

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.storage is not None:
            checks.check_size("Beat's storage", self.storage)

    @property
    def resources(self) -> Resources:
        return self.build_resource_requirements(1)


@accepts_inputs
@dataclass(frozen=True)
class Migration(Container):
    """A ``migrate`` command with options. It runs as the Job ``NAME-migrate``."""

    command: Sequence[pulumi.Input[str]]
    """The command. For several steps, use ``["sh", "-c", "first && second"]``."""
    _: KW_ONLY
    timeout: str = "30m"
    """The time limit for all three attempts together."""
    cpu: pulumi.Input[str] = "100m"
    """The CPU request. The limit is at least two cores."""
    memory: pulumi.Input[str] = "1Gi"
    """The memory request and limit."""

    def __post_init__(self) -> None:
        super().__post_init__()
        checks.check_command("The migration's command", self.command)
        if not self.command:
            raise SettingsError('The migration needs a command, such as ["python", "manage.py", "migrate"].')
        parse_duration("Migration's timeout", self.timeout)

    @property
    def resources(self) -> Resources:
        return self.build_resource_requirements(2)


@accepts_inputs
@dataclass(frozen=True)
class SharedVolume:
    """One volume that all pods of an app can read and write."""

    folders: Sequence[str]
    """The mount paths. Each gets a copy of the image's files when it is first mounted."""
    _: KW_ONLY
    storage: pulumi.Input[str] = "10Gi"
    """The volume's size."""
    storage_class: pulumi.Input[str] = ""
    """Defaults to the cluster's ``storage_class``."""
    read_write_many: bool = False
    """Set this if the class supports ReadWriteMany. Otherwise, all pods run on one node, and fail with it."""

    def __post_init__(self) -> None:
        checks.check_mount_paths("SharedVolume's folders", self.folders)
        if not self.folders:
            raise SettingsError('SharedVolume needs at least one folder, such as ["/app/media"].')
        checks.check_size("SharedVolume's storage", self.storage)
        if not isinstance(self.read_write_many, bool):
            raise SettingsError("SharedVolume's read_write_many must be True or False.")


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class RedisResults:
    """A dedicated, persistent Redis as the result backend. It runs as ``NAME-results``."""

    memory: pulumi.Input[str] = "512Mi"
    """The memory request and limit. Redis refuses results when they fill half of it."""
    storage: pulumi.Input[str] = "2Gi"
    """The volume's size, at least twice ``memory``."""
    high_availability: bool = False
    """Runs three servers and three Sentinels. Publishers then need the hook, and must restart in the same update: see
    ``Publisher.fingerprint``.
    """

    def __post_init__(self) -> None:
        if not isinstance(self.high_availability, bool):
            raise SettingsError("RedisResults' high_availability must be True or False.")
        checks.check_size("RedisResults' memory", self.memory)
        checks.check_size("RedisResults' storage", self.storage)
        if is_plain(self.storage) and is_plain(self.memory) and amount(self.storage) < 2 * amount(self.memory):
            raise SettingsError(
                f"RedisResults' storage ({self.storage}) must be at least twice its memory ({self.memory}), "
                f"or Redis cannot rewrite its files, so raise it to {math.ceil(2 * amount(self.memory) / 2**20)}Mi."
            )


@accepts_inputs
@dataclass(frozen=True)
class ResultsFromSecret:
    """An external result backend. Add its address to ``egress``. Publishers do not get its URL."""

    name: pulumi.Input[str]
    """A Secret in the app's namespace."""
    key: pulumi.Input[str] = "url"
    """The key that contains the URL."""

    def __post_init__(self) -> None:
        known = filter(is_plain, (self.name, self.key))
        if not all(isinstance(part, str) and re.fullmatch(r"[\w.-]+", part) for part in known):
            raise SettingsError("ResultsFromSecret takes the name of a Secret and one of its keys, not the URL itself.")


@accepts_inputs
@dataclass(frozen=True)
class Egress:
    """A destination that the app's pods may connect to over TCP."""

    server: Peer
    ports: Sequence[pulumi.Input[int]]

    def __post_init__(self) -> None:
        if not self.ports:
            raise SettingsError("Egress needs at least one port.")
        for port in self.ports:
            check_integer("Egress' port", port, 1, LAST_PORT)

    @classmethod
    @accepts_inputs
    def service(
        cls,
        address: pulumi.Input[str],
        *ports: pulumi.Input[int],
        labels: Mapping[str, pulumi.Input[str]] | None = None,
    ) -> Self:
        """Allows the pods behind a Service. Their own NetworkPolicies must also allow the app.

        Args:
            address: The Service, as ``NAME.NAMESPACE``.
            ports: The pods' ports, not the Service's.
            labels: The Service's selector. ``None`` allows all pods of its namespace.
        """
        namespace = derive(_parse_service_namespace, address)
        name = address.partition(".")[0] if isinstance(address, str) else "service"
        check_labels("Egress.service's labels", labels or {})
        return cls(Pods(namespace, name, tuple(labels.items())) if labels else Namespace(namespace), ports)

    @classmethod
    @accepts_inputs
    def internet(cls, *ports: pulumi.Input[int]) -> Self:
        """Allows every public IPv4 address. Private networks and cloud metadata addresses stay blocked.

        Args:
            ports: The ports.
        """
        return cls(INTERNET, ports)

    @classmethod
    @accepts_inputs
    def addresses(cls, cidr: pulumi.Input[str], *ports: pulumi.Input[int]) -> Self:
        """Allows a network outside the cluster.

        Args:
            cidr: The network, such as ``"10.0.8.0/24"``.
            ports: The ports.
        """
        return cls(Addresses((derive(_parse_network, cidr),)), ports)


def _parse_service_namespace(address: object) -> str:
    match = re.fullmatch(rf"[^.]+\.(?P<namespace>{DNS_LABEL.pattern})(\.svc(\.cluster\.local)?)?", str(address))
    if match is None or len(match["namespace"]) > 63:
        raise SettingsError(f"Egress.service takes a Service as NAME.NAMESPACE, such as postgres.db (got {address!r}).")
    return match["namespace"]


def _parse_network(cidr: object) -> str:
    try:
        return str(ipaddress.ip_network(str(cidr)))
    except ValueError:
        raise SettingsError(f"Egress.addresses takes a network such as 10.0.8.0/24 (got {cidr!r}).") from None
