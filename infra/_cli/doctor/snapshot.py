"""A stack's objects as the cluster has them at one moment."""

from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

from ...library.kubernetes.labels import PART_OF
from ..kubectl import Cluster, Object, is_true, labels_of, name_of, namespace_of
from ..stack import Stack

PATIENCE_SECONDS = 30
"""So long an object may wait for its controller before that is a fault."""

TOPOLOGY = {
    "Vhost": "vhosts",
    "Exchange": "exchanges",
    "Queue": "queues",
    "Binding": "bindings",
    "Policy": "policies",
    "User": "users",
    "Permission": "permissions",
}
"""The kinds of the topology operator, each with its resource."""

_BUILT_IN = ("pods", "persistentvolumeclaims", "services", "events", "deployments", "statefulsets", "jobs")
_OF_OPERATORS = (
    *(f"{resource}.rabbitmq.com" for resource in (*TOPOLOGY.values(), "rabbitmqclusters")),
    "scaledobjects.keda.sh",
    "clusters.postgresql.cnpg.io",
    "kafkas.kafka.strimzi.io",
)
_ROUTES = {"Ingress": "ingresses.networking.k8s.io", "HTTPRoute": "httproutes.gateway.networking.k8s.io"}
"""Read only for a stack that has them."""
_READS_AT_A_TIME = 4


@dataclass(frozen=True)
class Snapshot:
    objects: Sequence[Object]
    time: datetime

    def of(self, *kinds: str) -> list[Object]:
        """Without those that are being deleted."""
        return [one for one in self.objects if one["kind"] in kinds and "deletionTimestamp" not in one["metadata"]]

    def find(self, kind: str, path: str) -> Object | None:
        return next((one for one in self.of(kind) if path_of(one) == path), None)

    def age(self, one: Object) -> float:
        return self.seconds_since(one["metadata"]["creationTimestamp"])

    def seconds_since(self, timestamp: str) -> float:
        return (self.time - datetime.fromisoformat(timestamp)).total_seconds()

    def events(self, about: Object, *reasons: str) -> list[str]:
        """The messages with one of these reasons, the newest first. Those about an earlier namesake do not count."""
        own = (one for one in self.of("Event") if one["involvedObject"].get("uid") == about["metadata"]["uid"])
        chosen = sorted((one for one in own if one.get("reason") in reasons), key=_last_seen, reverse=True)
        return [one.get("message", "") for one in chosen]


def take(stack: Stack, cluster: Cluster) -> Snapshot:
    """All that is in the stack's own namespaces, and what the library has labelled in those of others.

    Pulumi's state lacks the very objects that an update waits for, so it only tells where to look.
    Raises ``ClusterError``.
    """
    own = set(stack.objects("Namespace"))
    ids = (one.get("id", "") for one in stack.resources if one["type"].startswith("kubernetes:"))
    namespaces = sorted(own | {one.partition("/")[0] for one in ids if "/" in one})
    known = cluster.run("get", "customresourcedefinitions", "--output=name").replace("/", " ").split()
    routes = (resource for kind, resource in _ROUTES.items() if stack.objects(kind))
    resources = ",".join((*_BUILT_IN, *routes, *(one for one in _OF_OPERATORS if one in known)))
    with ThreadPoolExecutor(_READS_AT_A_TIME) as pool:
        found = [one for items in pool.map(partial(cluster.items, resources), namespaces) for one in items]
    ours = [one for one in found if namespace_of(one) in own or one["kind"] == "Event" or _is_labelled(one)]
    return Snapshot(ours, datetime.now(UTC))


def path_of(one: Object) -> str:
    return f"{namespace_of(one)}/{name_of(one)}"


def condition(one: Object, name: str) -> Object:
    """Empty where the object has no such condition."""
    return next((found for found in (one.get("status") or {}).get("conditions") or () if found["type"] == name), {})


def is_ready(one: Object) -> bool:
    return is_true(one, "Ready")


def listed(names: Iterable[str], most: int = 4) -> str:
    """As in a sentence, each name once."""
    words = sorted(set(names))
    if len(words) > most + 1:
        words[most:] = [f"{len(words) - most} more"]
    return " and ".join(filter(None, (", ".join(words[:-1]), *words[-1:])))


def _is_labelled(one: Object) -> bool:
    return labels_of(one).get("app.kubernetes.io/part-of") == PART_OF


def _last_seen(event: Object) -> str:
    return str(event.get("lastTimestamp") or event.get("eventTime") or "")
