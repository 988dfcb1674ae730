"""What a ``CeleryApp`` is told about its parts. Each class refuses in one sentence what cannot work."""

import ipaddress
import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import Literal, Self

import pulumi
from pulumi_kubernetes.core import v1 as core

from ..checks import SettingsError, check_name, one_of
from ..kubernetes.flows import INTERNET, Addresses, Namespace, Peer, Pods
from ..kubernetes.resources import Resources, amount
from ..kubernetes.security import APP_UID
from . import _checks


@dataclass(frozen=True)
class Scale:
    """A number of pods that follows the load: the queues of workers by KEDA, the CPU of ``Web`` by metrics-server."""

    minimum: int
    maximum: int
    tasks_per_pod: int | None = None
    """So many tasks, waiting or running, are a pod's share. None: five for each task that it runs at a time."""

    def __post_init__(self) -> None:
        _checks.whole("Scale's minimum", self.minimum, 0)
        _checks.whole("Scale's maximum", self.maximum, max(self.minimum, 1))
        if self.tasks_per_pod is not None:
            _checks.whole("Scale's tasks_per_pod", self.tasks_per_pod, 1)


@dataclass(frozen=True, kw_only=True)
class Pod:
    """What the pods need beside their image: rights, files and a place."""

    uid: int = APP_UID
    pull_secrets: Sequence[str] = ()
    volumes: Mapping[str, core.VolumeArgs] = field(default_factory=dict)
    """By the folders at which they are mounted."""
    writable: Sequence[str] = ()
    """Folders besides /tmp that each pod can write to. They start empty, and are deleted with the pod."""
    node_selector: Mapping[str, str] = field(default_factory=dict)
    tolerations: Sequence[core.TolerationArgs] = ()
    affinity: core.AffinityArgs | None = None
    """None: any node but the brokers' own."""
    service_account: str = ""
    """One that exists. Empty: the pods get their own."""
    service_account_annotations: Mapping[str, pulumi.Input[str]] = field(default_factory=dict)
    annotations: Mapping[str, pulumi.Input[str]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        _checks.whole("Pod's uid", self.uid, 1)
        _checks.texts("Pod's pull_secrets", self.pull_secrets)
        _checks.volumes(self.volumes)
        _checks.folders("Pod's writable", self.writable, taken=self.volumes)
        if self.service_account and self.service_account_annotations:
            raise SettingsError(
                f"Pod's service_account_annotations cannot be set on {self.service_account!r}, which is not made here."
            )


@dataclass(frozen=True, kw_only=True)
class _Container:
    """What all processes of an app have in common."""

    cpu: str
    memory: str
    env: Mapping[str, pulumi.Input[str]] = field(default_factory=dict)
    """Beside the app's own, over which it wins."""
    pod: Pod | None = None
    """In place of the app's."""

    def __post_init__(self) -> None:
        own = type(self).__name__
        _checks.cpu(f"{own}'s cpu", self.cpu)
        _checks.size(f"{own}'s memory", self.memory)
        _checks.environment(f"{own}'s env", self.env)
        _checks.kind(f"{own}'s pod", self.pod, Pod, None)

    def _resources(self, cores: int) -> Resources:
        limit = str(max(cores, math.ceil(amount(self.cpu))))
        return Resources(cpu_request=self.cpu, cpu_limit=limit, memory_request=self.memory, memory_limit=self.memory)


@dataclass(frozen=True, kw_only=True)
class _Process(_Container):
    """What workers and beat have in common."""

    options: Sequence[str] = ()
    """More words for Celery's command line."""

    def __post_init__(self) -> None:
        super().__post_init__()
        _checks.options(f"{type(self).__name__}'s options", self.options)


@dataclass(frozen=True, kw_only=True)
class Worker(_Process):
    """A set of equal workers."""

    queues: Sequence[str] = ("celery",)
    replicas: int | Scale = 1
    concurrency: int = 2
    pool: Literal["prefork", "threads", "gevent", "solo"] = "prefork"
    """``solo`` runs one task at a time, whatever ``concurrency`` says."""
    prefetch: int = 1
    """Celery's prefetch multiplier."""
    longest_task: str = "10m"
    """The time limit of a task. The pods' grace period and the queues' consumer timeout follow from it."""
    cpu: str = "250m"
    memory: str = "512Mi"

    def __post_init__(self) -> None:
        super().__post_init__()
        _checks.queues("Worker's queues", self.queues)
        if not isinstance(self.replicas, Scale):
            _checks.whole("Worker's replicas", self.replicas, 0)
        _checks.whole("Worker's concurrency", self.concurrency, 1)
        _checks.whole("Worker's prefetch", self.prefetch, 1)
        one_of("prefork", "threads", "gevent", "solo")("Worker's pool", self.pool)
        if self.pool == "solo":
            object.__setattr__(self, "concurrency", 1)
        _checks.seconds("Worker's longest_task", self.longest_task)

    @property
    def longest_task_seconds(self) -> int:
        return _checks.seconds("Worker's longest_task", self.longest_task)

    @property
    def resources(self) -> Resources:
        return self._resources(self.concurrency if self.pool == "prefork" else 1)


@dataclass(frozen=True, kw_only=True)
class Beat(_Process):
    """The one process that sends the app's periodic tasks."""

    storage: str | None = "1Gi"
    """The volume that keeps when each task was last sent. None: it is forgotten with the pod."""
    cpu: str = "50m"
    memory: str = "256Mi"

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.storage is not None:
            _checks.size("Beat's storage", self.storage)

    @property
    def resources(self) -> Resources:
        return self._resources(1)


@dataclass(frozen=True)
class Migration(_Container):
    """A command that must succeed before pods of a new version start."""

    command: Sequence[str]
    _: KW_ONLY
    timeout: str = "30m"
    """For all attempts together."""
    cpu: str = "100m"
    memory: str = "1Gi"

    def __post_init__(self) -> None:
        super().__post_init__()
        _checks.command("The migration's command", self.command)
        if not self.command:
            raise SettingsError('The migration needs a command, such as ["python", "manage.py", "migrate"].')
        _checks.seconds("Migration's timeout", self.timeout)

    @property
    def resources(self) -> Resources:
        return self._resources(2)


@dataclass(frozen=True)
class SharedVolume:
    """One volume that all pods of an app read and write."""

    folders: Sequence[str]
    """Where it is mounted. Each folder has its own part of the volume."""
    _: KW_ONLY
    storage: str = "10Gi"
    storage_class: str = ""
    """Empty: that of the cluster."""
    read_write_many: bool = False
    """The class can mount a volume on several nodes. False: all pods of the app run on one node."""

    def __post_init__(self) -> None:
        _checks.folders("SharedVolume's folders", self.folders)
        if not self.folders:
            raise SettingsError('SharedVolume needs at least one folder, such as ["/app/media"].')
        _checks.size("SharedVolume's storage", self.storage)
        if not isinstance(self.read_write_many, bool):
            raise SettingsError("SharedVolume's read_write_many must be True or False.")


@dataclass(frozen=True, kw_only=True)
class RedisResults:
    """A Redis of the app's own, with a volume, as its result backend."""

    memory: str = "512Mi"
    """Results may fill half of it: Redis needs the rest while it rewrites its file."""
    storage: str = "2Gi"
    high_availability: bool = False
    """Three servers of this size and three Sentinels, on three nodes, in place of one server."""

    def __post_init__(self) -> None:
        if not isinstance(self.high_availability, bool):
            raise SettingsError("RedisResults' high_availability must be True or False.")
        _checks.size("RedisResults' memory", self.memory)
        _checks.size("RedisResults' storage", self.storage)
        if amount(self.storage) < 2 * amount(self.memory):
            raise SettingsError(
                f"RedisResults' storage ({self.storage}) must be at least twice its memory ({self.memory}), "
                "or Redis cannot rewrite its file."
            )


@dataclass(frozen=True)
class ResultsFromSecret:
    """A result backend of the user's own, whose URL is in a Secret of the app's namespace."""

    name: str
    key: str = "url"

    def __post_init__(self) -> None:
        if not all(isinstance(part, str) and re.fullmatch(r"[\w.-]+", part) for part in (self.name, self.key)):
            raise SettingsError("ResultsFromSecret takes the name of a Secret and one of its keys, not the URL itself.")


@dataclass(frozen=True)
class Egress:
    """Somewhere that the app's pods may connect to by TCP. Make it by one of the three methods."""

    server: Peer
    ports: tuple[int, ...]

    def __post_init__(self) -> None:
        if not self.ports:
            raise SettingsError("Egress needs at least one port.")
        for port in self.ports:
            _checks.whole("Egress' port", port, 1, 65535)

    @classmethod
    def service(cls, address: str, *ports: int, labels: Mapping[str, str] | None = None) -> Self:
        """The pods behind the Service ``NAME.NAMESPACE``. Without ``labels``, all pods of that namespace."""
        found = re.fullmatch(r"([^.]+)\.([^.]+)(\.svc(\.cluster\.local)?)?", str(address))
        if found is None:
            raise SettingsError(
                f"Egress.service takes a Service as NAME.NAMESPACE, such as postgres.db (got {address!r})."
            )
        name, namespace = found[1], found[2]
        check_name("Egress.service's namespace", namespace)
        _checks.labels("Egress.service's labels", labels or {})
        return cls(Pods(namespace, name, tuple(labels.items())) if labels else Namespace(namespace), ports)

    @classmethod
    def internet(cls, *ports: int) -> Self:
        """Every public IPv4 address."""
        return cls(INTERNET, ports)

    @classmethod
    def addresses(cls, cidr: str, *ports: int) -> Self:
        """A network outside of the cluster, such as that of a managed database."""
        try:
            network = ipaddress.ip_network(str(cidr))
        except ValueError:
            raise SettingsError(f"Egress.addresses takes a network such as 10.0.8.0/24 (got {cidr!r}).") from None
        return cls(Addresses((str(network),)), ports)
