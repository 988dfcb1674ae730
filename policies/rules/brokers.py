"""Rules for the RabbitmqCluster: the number of brokers, their placement and their resources."""

from ..operators import BROKER_POD, BROKER_SET, select_parts
from ..resources import Part, Resource, as_mapping, as_sequence, has_unknown
from ..rule import Setting, Violations, rule
from ..workloads import CLUSTER, Pods
from .availability import HOSTNAME, spreads_across_nodes

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_DEFAULT_MEMORY = "2Gi"


def _with_override(cluster: Resource, path: str, override: str = BROKER_POD) -> list[Part]:
    """Returns a field of the ``spec``, and the field of the StatefulSet that overrides it, if that is set."""
    return [cluster.get_part(f"spec.{path}"), *select_parts(cluster, [f"{override}.{path}"])]


@rule(
    CLUSTER,
    remedy="Set replicas of RabbitMQ, or eco2:rabbitmqReplicas in Eco²'s own stack",
    least=Setting(3, "the minimum number of brokers"),
)
def require_broker_majority(cluster: Resource, least: int) -> Violations:
    """The number of brokers is odd, because an even cluster can split into halves without a majority."""
    for field in _with_override(cluster, "replicas", BROKER_SET):
        replicas = 1 if field.value is None else field.value
        if not isinstance(replicas, int) or replicas % 2 == 0 or replicas < least:
            yield field.make_violation("", f"an odd number, {least} or more", replicas)


@rule(CLUSTER, remedy="Add a required pod anti-affinity, or use the RabbitMQ component")
def spread_brokers(cluster: Resource) -> Violations:
    """Each broker runs on its own node, so that a node failure takes only one replica of each queue."""
    counts = _with_override(cluster, "replicas", BROKER_SET)
    if not any(isinstance(count.value, int) and count.value > 1 for count in counts):
        return
    for terms in _with_override(cluster, f"affinity.podAntiAffinity.{REQUIRED}"):
        if not any(spreads_across_nodes(term, Pods(cluster)) for term in terms.list_items("")):
            yield terms.make_violation("", f"a term that spreads the brokers by {HOSTNAME}")


@rule(
    CLUSTER,
    remedy="Set eco2:rabbitmqNodeDomain, or node_domain of Cluster",
    is_convention=True,
    domain=Setting("data", "label and taint of the brokers' nodes, or empty without dedicated nodes"),
)
def require_data_nodes(cluster: Resource, domain: str) -> Violations:
    """Brokers run on dedicated nodes, so that other pods cannot exhaust their disk or memory."""
    if not domain:
        return
    tolerated = {"key": "domain", "operator": "Equal", "value": domain, "effect": "NoSchedule"}
    for tolerations in _with_override(cluster, "tolerations"):
        if tolerated not in as_sequence(tolerations.value):
            yield tolerations.make_violation("", f"one of domain={domain}:NoSchedule")
    label = {"key": "domain", "operator": "In", "values": [domain]}
    for field in _with_override(cluster, f"affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms"):
        terms = as_sequence(field.value)
        if not terms or not all(label in as_sequence(as_mapping(term).get("matchExpressions")) for term in terms):
            yield field.make_violation("", f"domain In {domain} in every term")


@rule(
    CLUSTER,
    remedy="Set equal memoryRequest and memoryLimit in eco2:rabbitmqResources, or in RabbitMQ's resources",
    request_is_limit=Setting(True, "whether the request must equal the limit"),
)
def require_broker_memory(cluster: Resource, request_is_limit: bool) -> Violations:
    """A broker has a memory limit and requests as much, so that the kernel kills other processes first."""
    limit = cluster.get("spec.resources.limits.memory")
    for container in select_parts(cluster, [f"{BROKER_POD}.containers[]"]):
        if request_is_limit and container.get("name") == "rabbitmq":
            yield from _check_memory_override(container.get_part("resources"), limit or _DEFAULT_MEMORY)
    if Pods(cluster).has_default_resources:
        return
    if not limit:
        yield cluster.make_violation("spec.resources.limits.memory", "a limit")
    elif request_is_limit:
        # Kubernetes uses the limit for a missing request.
        yield from cluster.must_be(
            "spec.resources.requests.memory",
            limit,
            *(() if cluster.is_eco2 else (None,)),
            wanted=f"{limit}, as the limit",
        )


def _check_memory_override(resources: Part, inherited: object) -> Violations:
    """The operator merges the override into the cluster's own resources."""
    request, limit = (resources.get(f"{field}.memory", inherited) for field in ("requests", "limits"))
    if request != limit and not has_unknown(limit):
        yield resources.make_violation("requests.memory", f"{limit}, as the limit", request)


@rule(
    CLUSTER,
    remedy="Add the line to additionalConfig, or change the setting lines in policies/<stack>.json",
    is_convention=True,
    lines=Setting(
        {"cluster_partition_handling": "pause_minority", "consumer_timeout": "1800000"}, "required rabbitmq.conf lines"
    ),
)
def require_broker_settings(cluster: Resource, lines: dict[str, str]) -> Violations:
    """Brokers pause when they are cut off from the majority, and consumers have a timeout."""
    path = "spec.rabbitmq.additionalConfig"
    configured = dict(line.split(" = ", 1) for line in str(cluster.get(path, "")).splitlines() if " = " in line)
    for key, wanted in lines.items():
        if configured.get(key) != wanted:
            found = f"{key} = {configured[key]}" if key in configured else f"without {key}"
            yield cluster.make_violation(path, f"{key} = {wanted}", found)
