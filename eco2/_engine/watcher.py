"""Finds the pods that will not start, among those of the workloads that a release waits for."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from eco2._base.errors import CliError
from eco2._engine.events import Step
from eco2._engine.kubectl import ClusterClient
from eco2._engine.state import Resource, metadata_of
from infra.library.kubernetes.api import Object
from infra.library.kubernetes.pod_failures import (
    RESOURCES,
    SCALE_UPS,
    Cause,
    FailureDetector,
    Problem,
    find_problem,
    list_problems,
)
from infra.library.kubernetes.rollout_status import STATEFUL_KINDS, has_been_available

DATABASES = "databases.postgresql.cnpg.io"

_DEPLOYMENT = "Deployment"
_DEPENDENCIES = ("StatefulSet", "Job", "RabbitmqCluster", "Cluster", "Database", "Kafka")
"""A Deployment's pods may crash until objects of these kinds are ready."""
_LOG_LINES = 20
_EXTENSION_SECONDS = 45
"""CloudNativePG tries again after 30 s."""


class Workload(NamedTuple):
    kind: str
    namespace: str
    name: str
    provider: str

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"

    @classmethod
    def of_resource(cls, resource: Resource) -> "Workload":
        kind = resource["type"].rpartition(":")[2]
        metadata = metadata_of(resource)
        return cls(kind, str(metadata.get("namespace", "default")), str(metadata.get("name")), resource["provider"])

    @classmethod
    def of_steps(cls, steps: Iterable[Step]) -> set["Workload"]:
        own = (step for step in steps if step.type.startswith("kubernetes:"))
        found = (cls.of_resource({"type": step.type, "inputs": step.new, "provider": step.provider}) for step in own)
        return {workload for workload in found if workload.kind in (_DEPLOYMENT, *_DEPENDENCIES, *STATEFUL_KINDS)}

    def list_problems(self, objects: Sequence[Object]) -> list[Problem]:
        return list_problems(self.kind, self.namespace, self.name, objects)


class PodWatcher:
    """Only reads the cluster. It skips what it cannot read, which leaves the decision to the release's timeout."""

    def __init__(self, cluster_of: Callable[[str], ClusterClient]) -> None:
        """``cluster_of`` returns the cluster of a provider."""
        self._cluster_of = cluster_of
        self._detector = FailureDetector()
        self._examined: set[Workload] = set()
        self._extension_errors: dict[str, float] = {}
        """When each error was first seen."""

    def find_failure(self, awaited: set[Workload], now: float) -> str:
        """Returns the error of a problem that has lasted, or ""."""
        self._examined |= awaited
        for provider in {workload.provider for workload in awaited}:
            if failure := self._find_pod_failure(provider, awaited, now):
                return failure
        return self._find_extension_failure(awaited, now)

    def find_failed_rollout(self, workloads: set[Workload]) -> str:
        """Returns the error of a Deployment whose last rollout has not finished, or ""."""
        deployments = {workload for workload in workloads if workload.kind == _DEPLOYMENT}
        for provider in {workload.provider for workload in deployments}:
            for live in self._read_objects("deployments", provider, deployments):
                workload = Workload(_DEPLOYMENT, live["metadata"]["namespace"], live["metadata"]["name"], provider)
                if workload in deployments and not has_been_available(live):
                    for problem in workload.list_problems(self._read_objects(RESOURCES, provider, [workload])):
                        return _describe(self._cluster_of(provider), problem)
        return ""

    def _find_extension_failure(self, awaited: set[Workload], now: float) -> str:
        for workload in (workload for workload in awaited if workload.kind == "Database"):
            for database in self._read_objects(DATABASES, workload.provider, [workload]):
                error = database["metadata"]["name"] == workload.name and find_extension_error(database)
                if error and now - self._extension_errors.setdefault(error, now) >= _EXTENSION_SECONDS:
                    return error
        return ""

    def _find_pod_failure(self, provider: str, awaited: set[Workload], now: float) -> str:
        if not any(map(find_problem, self._read_objects("pods", provider, awaited))):
            return ""
        cluster = self._cluster_of(provider)
        objects = self._read_objects(RESOURCES, provider, self._examined)
        may_crash = any(workload.kind in _DEPENDENCIES for workload in awaited)
        problems = []
        for workload in sorted(workload for workload in awaited if workload.provider == provider):
            for problem in workload.list_problems(objects):
                if problem.cause is not Cause.CRASH or not may_crash:
                    problems.append(problem)
        failure = self._detector.find_failure(problems, [*objects, *read_scale_ups(cluster, problems)], now)
        return _describe(cluster, failure) if failure else ""

    def _read_objects(self, resources: str, provider: str, workloads: Iterable[Workload]) -> list[Object]:
        return read_objects(self._cluster_of, resources, provider, workloads)


def read_objects(
    cluster_of: Callable[[str], ClusterClient], resources: str, provider: str, workloads: Iterable[Workload]
) -> list[Object]:
    """Returns the readable objects in the namespaces of this provider's workloads."""
    objects = []
    for namespace in {workload.namespace for workload in workloads if workload.provider == provider}:
        with suppress(CliError):
            objects += cluster_of(provider).fetch(resources, f"--namespace={namespace}")
    return objects


def read_scale_ups(cluster: ClusterClient, problems: Iterable[Problem]) -> list[Object]:
    """Returns the autoscaler's events from all namespaces, if a pod finds no node and the user may read them."""
    with suppress(CliError):
        if any(problem.cause is Cause.SCHEDULING for problem in problems):
            return cluster.fetch(*SCALE_UPS)
    return []


def _describe(cluster: ClusterClient, problem: Problem) -> str:
    if problem.cause is Cause.CRASH and not problem.details:
        with suppress(CliError):
            options = (f"--container={problem.container}", f"--tail={_LOG_LINES}", "--limit-bytes=20000")
            problem = replace(problem, details=cluster.run("logs", *_locate(problem.pod), *options))
    return str(problem)


def find_extension_error(database: Object) -> str:
    """Returns PostgreSQL's error for the first extension that a CloudNativePG Database could not create, or ""."""
    for extension in (database.get("status") or {}).get("extensions", ()):
        if not extension.get("applied"):
            path = "{namespace}/{name}".format(**database["metadata"])
            return f"The database {path} cannot create the extension {extension['name']}: {extension.get('message')}"
    return ""


def _locate(pod: Object) -> tuple[str, str]:
    return pod["metadata"]["name"], f"--namespace={pod['metadata']['namespace']}"
