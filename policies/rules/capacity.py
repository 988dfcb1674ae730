"""Compares the pods' resource requests with the capacity of the nodes."""

from eco2._routing.quantities import parse_quantity

from ..resources import Stack, Violation
from ..rule import Setting, Violations, rule
from ..workloads import CLUSTER, Pods, list_all_pods

OTHER = "other"
"""The nodes that belong to no domain."""
GIB = 2**30


def get_node_pool(pods: Pods) -> str:
    """Returns the node domain that the pods tolerate, or ``OTHER``."""
    holder = pods.resource.get_part("spec") if pods.resource.kind == CLUSTER else pods
    domains = [
        toleration.get("value", OTHER)
        for toleration in holder.list_items("tolerations")
        if toleration.get("key") == "domain"
    ]
    return str(domains[0]) if domains else OTHER


def pod_resource_request(pods: Pods, unit: str) -> float:
    """Returns one pod's request. Init containers are ignored, because ours request no more than the main ones."""
    return sum(parse_quantity(container.get(f"resources.requests.{unit}")) or 0.0 for container in pods.running)


def steady_request(pods: Pods, unit: str) -> float:
    return pod_resource_request(pods, unit) * (pods.replicas if isinstance(pods.replicas, int) else 1)


def surge_request(pods: Pods, unit: str) -> float:
    """Returns the request of the extra pods during an update."""
    surge = pods.resource.get("spec.strategy.rollingUpdate.maxSurge", 0)
    return pod_resource_request(pods, unit) * (surge if isinstance(surge, int) else 0)


def format_quantity(value: float, unit: str) -> str:
    return f"{value:g} cores" if unit == "cpu" else f"{value / GIB:.1f}Gi"


@rule(
    remedy="Lower requests or replicas, or raise the settings nodes, cpu and memory in policies/<stack>.json",
    nodes=Setting({"data": "3", "other": "3"}, "the number of nodes in each domain"),
    cpu=Setting({"data": "1930m", "other": "1930m"}, "allocatable CPU per node"),
    memory=Setting({"data": "7Gi", "other": "7Gi"}, "allocatable memory per node"),
)
def limit_requests_to_nodes(stack: Stack, nodes: dict[str, str], **sizes: dict[str, str]) -> Violations:
    """The requests of all pods together, even during an update, fit the nodes."""
    everything = list_all_pods(stack)
    for pods in everything:
        if get_node_pool(pods) not in nodes:
            yield pods.make_violation(
                "tolerations", f"an existing node domain: {', '.join(nodes)}", get_node_pool(pods)
            )
    for name, number in nodes.items():
        here = [pods for pods in everything if get_node_pool(pods) == name]
        for unit, by_name in sizes.items():
            yield from _check_pool_capacity(here, unit, parse_quantity(by_name.get(name)) or 0.0, int(number), name)


def _check_pool_capacity(everything: list[Pods], unit: str, size: float, nodes: int, name: str) -> Violations:
    for pods in everything:
        if (per_pod := pod_resource_request(pods, unit)) > size:
            yield _build_capacity_violation(
                pods,
                unit,
                f"at most the {format_quantity(size, unit)} of a node of {name}",
                format_quantity(per_pod, unit),
            )
    together = {pods: steady_request(pods, unit) for pods in everything}
    # Updates take turns if room is short, so only the largest surge must fit.
    if updated := max(everything, key=lambda pods: surge_request(pods, unit), default=None):
        together[updated] += surge_request(updated, unit)
    if (total := sum(together.values())) > size * nodes:
        largest = max(together, key=lambda pods: together[pods])
        found = f"{format_quantity(together[largest], unit)} of {format_quantity(total, unit)} on all nodes of {name}"
        yield _build_capacity_violation(
            largest, unit, f"together at most the {format_quantity(size * nodes, unit)} of {nodes}", found
        )


def _build_capacity_violation(pods: Pods, unit: str, wanted: str, found: str) -> Violation:
    """Returns a violation for the first container, which is the largest in our pods."""
    holder = pods.resource.get_part("spec") if pods.is_operated or not pods.running else pods.running[0]
    return holder.make_violation(f"resources.requests.{unit}", wanted, found)
