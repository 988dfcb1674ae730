"""Takes a snapshot of a stack's objects in the cluster."""

from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

from eco2._cli.stack import Stack
from eco2._engine.kubectl import (
    ClusterClient,
    Object,
    labels_of,
    namespace_of,
    namespaced_name,
)
from eco2._engine.watcher import DATABASES
from infra.library.kubernetes.labels import PART_OF

GRACE_SECONDS = 30
"""How long an object may wait for its controller before doctor reports a failure."""

TOPOLOGY = {
    "Vhost": "vhosts",
    "Exchange": "exchanges",
    "Queue": "queues",
    "Binding": "bindings",
    "Policy": "policies",
    "User": "users",
    "Permission": "permissions",
}
"""Maps the topology operator's kinds to their resource names."""

_BUILT_IN = ("pods", "persistentvolumeclaims", "services", "events", "deployments", "statefulsets", "jobs")
_OPERATOR_RESOURCES = (
    *(f"{resource}.rabbitmq.com" for resource in (*TOPOLOGY.values(), "rabbitmqclusters")),
    "scaledobjects.keda.sh",
    "clusters.postgresql.cnpg.io",
    DATABASES,
    "kafkas.kafka.strimzi.io",
)
_ROUTES = {"Ingress": "ingresses.networking.k8s.io", "HTTPRoute": "httproutes.gateway.networking.k8s.io"}
"""These are read only if the stack has objects of the kind."""
_PARALLEL_READS = 4


@dataclass(frozen=True)
class ClusterSnapshot:
    objects: Sequence[Object]
    time: datetime

    def objects_of_kind(self, *kinds: str) -> list[Object]:
        """Returns the objects of these kinds, except those that are being deleted."""
        return [obj for obj in self.objects if obj["kind"] in kinds and "deletionTimestamp" not in obj["metadata"]]

    def find_object(self, kind: str, path: str) -> Object | None:
        return next((obj for obj in self.objects_of_kind(kind) if namespaced_name(obj) == path), None)

    def age_in_seconds(self, obj: Object) -> float:
        return self.seconds_since(obj["metadata"]["creationTimestamp"])

    def seconds_since(self, timestamp: str) -> float:
        return (self.time - datetime.fromisoformat(timestamp)).total_seconds()

    def events(self, obj: Object, *reasons: str) -> list[str]:
        """Returns the messages of the object's events with these reasons, newest first. It matches by UID, not name."""
        related = (
            event
            for event in self.objects_of_kind("Event")
            if event["involvedObject"].get("uid") == obj["metadata"]["uid"]
        )
        chosen = sorted(
            (event for event in related if event.get("reason") in reasons), key=_last_seen_timestamp, reverse=True
        )
        return [event.get("message", "") for event in chosen]


def take_snapshot(stack: Stack, cluster: ClusterClient) -> ClusterSnapshot:
    """Reads all objects in the stack's namespaces, and those with the library's label in other namespaces.

    Pulumi's state lacks the objects that an update is still waiting for, so it only supplies the namespaces. Raises
    ``ClusterError``.
    """
    own_namespaces = set(stack.list_object_names("Namespace"))
    declared = (resource for resource in stack.resources if resource["type"].startswith("kubernetes:"))
    # An app also adds a NetworkPolicy to the namespace of another stack's broker.
    ids = (resource.get("id", "") for resource in declared if not resource["type"].endswith(":NetworkPolicy"))
    namespaces = sorted(own_namespaces | {resource_id.partition("/")[0] for resource_id in ids if "/" in resource_id})
    known = cluster.run("get", "customresourcedefinitions", "--output=name").replace("/", " ").split()
    routes = (resource for kind, resource in _ROUTES.items() if stack.list_object_names(kind))
    resources = ",".join((*_BUILT_IN, *routes, *(resource for resource in _OPERATOR_RESOURCES if resource in known)))
    with ThreadPoolExecutor(_PARALLEL_READS) as pool:
        objects = [obj for items in pool.map(partial(cluster.items, resources), namespaces) for obj in items]
    relevant = [
        obj for obj in objects if namespace_of(obj) in own_namespaces or obj["kind"] == "Event" or _is_labelled(obj)
    ]
    return ClusterSnapshot(relevant, datetime.now(UTC))


def find_condition(obj: Object, name: str) -> Object:
    """Returns the object's condition with this name, or an empty dict."""
    return next((entry for entry in (obj.get("status") or {}).get("conditions") or () if entry["type"] == name), {})


def join_names(names: Iterable[str], limit: int = 4) -> str:
    """Joins distinct names for use in a sentence, and abbreviates a long list."""
    distinct = sorted(set(names))
    if len(distinct) > limit + 1:
        distinct[limit:] = [f"{len(distinct) - limit} more"]
    return " and ".join(filter(None, (", ".join(distinct[:-1]), *distinct[-1:])))


def _is_labelled(obj: Object) -> bool:
    return labels_of(obj).get("app.kubernetes.io/part-of") == PART_OF


def _last_seen_timestamp(event: Object) -> str:
    return str(event.get("lastTimestamp") or event.get("eventTime") or "")
