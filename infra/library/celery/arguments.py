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
    """Scales the number of pods with the load.

    ``Web`` scales by CPU use, which requires metrics-server. A ``Worker`` scales by queue length, which requires KEDA
    in the cluster's ``keda_namespace``. ``eco2 up`` installs both in the lab when they are needed.

    Every 15 s, KEDA counts the waiting and running tasks, except those whose countdown has not ended. After the load
    has been lower for five minutes, one pod is removed per minute. Kubernetes does not prefer idle pods, but a pod
    finishes its tasks before it stops. While KEDA cannot reach the broker, the number of pods does not change. ``pulumi
    up`` does not reset it either.
    """

    minimum: int
    """The minimum number of pods. Workers can use 0: all pods then stop after the queues have been empty for five
    minutes, or immediately if they have never had a task. The next task waits for a pod to start.
    """
    maximum: int
    """The maximum number of pods."""
    tasks_per_pod: pulumi.Input[int] | None = None
    """The target number of waiting and running tasks per worker pod. ``None`` means five times ``concurrency``."""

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
    """The user and group ID of the processes and their volumes. It cannot be 0."""
    pull_secrets: InputList[str] = ()
    """The names of the Secrets with credentials for the image registry."""
    volumes: Mapping[str, core.VolumeArgs] = field(default_factory=dict)
    """Additional volumes, keyed by mount path."""
    writable: Sequence[str] = ()
    """Writable folders in addition to ``/tmp``. Each pod gets its own copy of the image's files in them, and loses
    its changes when it is deleted. A pod can hold 2 GiB of such files.
    """
    node_selector: InputMap[str] = field(default_factory=dict)
    """The labels that a node must have to run the pods."""
    tolerations: Sequence[core.TolerationArgs] = ()
    """The node taints that the pods tolerate."""
    affinity: core.AffinityArgs | None = None
    """The pods' affinity. With ``None``, they can run on any node that is not dedicated to the brokers."""
    service_account: pulumi.Input[str] = ""
    """An existing ServiceAccount. If empty, each Deployment gets its own. The API token is never mounted."""
    service_account_annotations: InputMap[str] = field(default_factory=dict)
    """Annotations for the ServiceAccounts that the component creates, for example to assign a cloud role."""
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
    """Environment variables for this process. They override the app's."""
    pod: Pod | None = None
    """Replaces the app's ``pod`` for this process."""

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
    """Additional Celery command-line options, such as ``--max-tasks-per-child=100`` for a worker or ``--scheduler`` for
    beat.
    """

    def __post_init__(self) -> None:
        super().__post_init__()
        checks.check_options(f"{type(self).__name__}'s options", self.options)


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Worker(_Process):
    """A set of identical Celery workers, deployed as one Deployment."""

    queues: Sequence[str] = ("celery",)
    """The queues to consume. Several sets can share a queue. A name must not end in a dot followed by another queue's
    name.
    """
    replicas: int | Scale = 1
    """The number of pods, or a ``Scale``."""
    concurrency: pulumi.Input[int] = 2
    """The number of tasks that each pod runs at the same time."""
    pool: Literal["prefork", "threads", "gevent", "solo"] = "prefork"
    """Celery's pool. ``gevent`` must be installed in the image. ``solo`` ignores ``concurrency`` and runs one task at a
    time. ``threads`` and ``solo`` enforce no time limit.
    """
    prefetch: pulumi.Input[int] = 1
    """Celery's prefetch multiplier. Raise it for very short tasks."""
    longest_task: pulumi.Input[str] = "10m"
    """The time limit of a task, from ``"1s"`` to ``"24h"``, such as ``"1h30m"``. A task that exceeds it is killed, and
    becomes a dead letter. It also determines the pods' grace period and the queues' consumer timeout.
    """
    cpu: pulumi.Input[str] = "250m"
    """The CPU request of each pod. The limit is one core per pool process, or the request if that is higher."""
    memory: pulumi.Input[str] = "512Mi"
    """The memory request and limit of each pod, for all of its processes together."""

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
    """Celery beat, which sends the app's periodic tasks. It runs as the Deployment ``NAME-beat``, with one pod."""

    storage: pulumi.Input[str] | None = "1Gi"
    """The size of the volume that records when each task was last sent. Use ``None`` with a database scheduler. Without
    a volume, the default scheduler restarts its intervals in each new pod.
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
    """A command that must succeed before the pods of a new version start. It runs as the Job ``NAME-migrate``."""

    command: Sequence[pulumi.Input[str]]
    """The command, as a list of words. For several steps, use ``["sh", "-c", "first && second"]``."""
    _: KW_ONLY
    timeout: str = "30m"
    """The time limit for all three attempts together."""
    cpu: pulumi.Input[str] = "100m"
    """The CPU request. The limit is two cores, or the request if that is higher."""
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
    """The mount paths. Each folder stores its files under the same path within the volume. It gets a copy of the
    image's files once, when it is first mounted.
    """
    _: KW_ONLY
    storage: pulumi.Input[str] = "10Gi"
    """The size of the volume."""
    storage_class: pulumi.Input[str] = ""
    """The StorageClass. It defaults to the cluster's ``storage_class``."""
    read_write_many: bool = False
    """Set this if the class supports ReadWriteMany, as EFS and NFS do. Otherwise all pods of the app run on one node,
    and are unavailable while that node is drained or down.
    """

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
    """A dedicated Redis with a volume, as the app's result backend. It runs as ``NAME-results``.

    The image needs the package ``redis``. Celery's ``result_expires`` deletes results after one day by default.
    """

    memory: pulumi.Input[str] = "512Mi"
    """The memory request and limit. Redis refuses new results when they fill half of it, because it needs the rest to
    rewrite its append-only file.
    """
    storage: pulumi.Input[str] = "2Gi"
    """The size of the volume, at least twice ``memory``."""
    high_availability: bool = False
    """Runs three servers and three Sentinels on three nodes, with Celery's ``sentinel://`` backend. Turning it on keeps
    the results. Publishers need the hook, and their pods must be replaced in the same update: see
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
                "or Redis cannot rewrite its file."
            )


@accepts_inputs
@dataclass(frozen=True)
class ResultsFromSecret:
    """An external result backend whose URL is in a Secret.

    Add the backend's address to ``egress``. Publishers do not get the URL automatically.
    """

    name: pulumi.Input[str]
    """The name of a Secret in the app's namespace."""
    key: pulumi.Input[str] = "url"
    """The key that contains the URL."""

    def __post_init__(self) -> None:
        known = filter(is_plain, (self.name, self.key))
        if not all(isinstance(part, str) and re.fullmatch(r"[\w.-]+", part) for part in known):
            raise SettingsError("ResultsFromSecret takes the name of a Secret and one of its keys, not the URL itself.")


@accepts_inputs
@dataclass(frozen=True)
class Egress:
    """A destination that the app's pods may connect to over TCP. Create it with one of the class methods."""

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
        """Allows connections to the pods behind a Service. Their own NetworkPolicies must also allow the app.

        Args:
            address: The Service, as ``NAME.NAMESPACE``.
            ports: The ports of the pods, which can differ from the Service's ports.
            labels: The Service's selector. ``None`` allows these ports on all pods of that namespace.
        """
        namespace = derive(_parse_service_namespace, address)
        name = address.partition(".")[0] if isinstance(address, str) else "service"
        check_labels("Egress.service's labels", labels or {})
        return cls(Pods(namespace, name, tuple(labels.items())) if labels else Namespace(namespace), ports)

    @classmethod
    @accepts_inputs
    def internet(cls, *ports: pulumi.Input[int]) -> Self:
        """Allows connections to every public IPv4 address. Private networks and cloud metadata addresses stay blocked.

        Args:
            ports: The TCP ports to allow.
        """
        return cls(INTERNET, ports)

    @classmethod
    @accepts_inputs
    def addresses(cls, cidr: pulumi.Input[str], *ports: pulumi.Input[int]) -> Self:
        """Allows connections to a network outside the cluster, such as that of a managed database.

        Args:
            cidr: The network, such as ``"10.0.8.0/24"``.
            ports: The TCP ports to allow.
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
