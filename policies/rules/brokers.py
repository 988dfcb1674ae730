"""Rules for the RabbitmqCluster: the number of brokers, their placement and their resources."""

from ..resources import Resource, as_mapping, as_sequence
from ..rule import Setting, Violations, rule
from ..workloads import CLUSTER, Pods
from .availability import HOSTNAME, spreads_across_nodes

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


@rule(
    CLUSTER,
    remedy="Set eco2:rabbitmqReplicas, or replicas of RabbitMQ",
    least=Setting(3, "the minimum number of brokers"),
)
def require_broker_majority(cluster: Resource, least: int) -> Violations:
    """The number of brokers is odd, because an even cluster can split into halves without a majority."""
    replicas = cluster.get("spec.replicas", 1)
    if not isinstance(replicas, int) or replicas % 2 == 0 or replicas < least:
        yield cluster.make_violation("spec.replicas", f"an odd number, {least} or more", replicas)


@rule(CLUSTER, remedy="Add a required pod anti-affinity, or use the RabbitMQ component")
def spread_brokers(cluster: Resource) -> Violations:
    """Each broker runs on its own node, so that a node failure takes only one replica of each queue."""
    replicas = cluster.get("spec.replicas", 1)
    terms = f"spec.affinity.podAntiAffinity.{REQUIRED}"
    is_spread = any(spreads_across_nodes(term, Pods(cluster)) for term in cluster.list_items(terms))
    if isinstance(replicas, int) and replicas > 1 and not is_spread:
        yield cluster.make_violation(terms, f"a term that spreads the brokers by {HOSTNAME}")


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
    if tolerated not in as_sequence(cluster.get("spec.tolerations")):
        yield cluster.make_violation("spec.tolerations", f"one of domain={domain}:NoSchedule")
    path = f"spec.affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms"
    terms = as_sequence(cluster.get(path))
    label = {"key": "domain", "operator": "In", "values": [domain]}
    if not terms or not all(label in as_sequence(as_mapping(term).get("matchExpressions")) for term in terms):
        yield cluster.make_violation(path, f"domain In {domain} in every term")


@rule(
    CLUSTER,
    remedy="Set equal memoryRequest and memoryLimit in eco2:rabbitmqResources, or in RabbitMQ's resources",
    request_is_limit=Setting(True, "whether the request must equal the limit"),
)
def require_broker_memory(cluster: Resource, request_is_limit: bool) -> Violations:
    """A broker has a memory limit and requests as much, so that the kernel kills other processes first."""
    if Pods(cluster).has_default_resources:
        return
    limit = cluster.get("spec.resources.limits.memory")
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
