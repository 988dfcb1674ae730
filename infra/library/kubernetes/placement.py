"""Which nodes a pod may run on, and how pods of a kind are spread over them.

Brokers run on nodes that carry the label and the taint ``domain=<their domain>``; everything else runs on the others.
A cluster whose domain is empty has no such nodes.
"""

from collections.abc import Mapping

from pulumi_kubernetes.core import v1 as core
from pulumi_kubernetes.meta.v1 import LabelSelectorArgs

DOMAIN = "domain"
HOSTNAME = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"


def on_nodes(domain: str) -> core.NodeAffinityArgs | None:
    return _required("In", domain) if domain else None


def off_nodes(domain: str) -> core.AffinityArgs | None:
    """Asked for beside the taint, because a node may be labelled before it is tainted."""
    return core.AffinityArgs(node_affinity=_required("NotIn", domain)) if domain else None


def tolerations(domain: str) -> list[core.TolerationArgs]:
    if not domain:
        return []
    return [core.TolerationArgs(key=DOMAIN, operator="Equal", value=domain, effect="NoSchedule")]


def _leaving_dead_nodes() -> list[core.TolerationArgs]:
    """For a pod that has no second one: it is replaced seconds after its node was given up, not after five minutes."""
    return [
        core.TolerationArgs(
            key=f"node.kubernetes.io/{state}", operator="Exists", effect="NoExecute", toleration_seconds=10
        )
        for state in ("not-ready", "unreachable")
    ]


def one_per_node(labels: Mapping[str, str]) -> core.PodAntiAffinityArgs:
    term = core.PodAffinityTermArgs(label_selector=LabelSelectorArgs(match_labels=labels), topology_key=HOSTNAME)
    return core.PodAntiAffinityArgs(required_during_scheduling_ignored_during_execution=[term])


def _beside(labels: Mapping[str, str], affinity: core.AffinityArgs | None) -> core.AffinityArgs:
    """Adds to ``affinity`` that a pod runs on the node of the pods with these labels. The first one runs anywhere."""
    term = core.PodAffinityTermArgs(label_selector=LabelSelectorArgs(match_labels=labels), topology_key=HOSTNAME)
    return core.AffinityArgs(
        node_affinity=affinity.node_affinity if affinity else None,
        pod_anti_affinity=affinity.pod_anti_affinity if affinity else None,
        pod_affinity=core.PodAffinityArgs(required_during_scheduling_ignored_during_execution=[term]),
    )


def spread(labels: Mapping[str, str]) -> list[core.TopologySpreadConstraintArgs]:
    """Over the nodes that can take them, without exception; over zones as far as there are any.

    Only nodes that take such pods count: a cluster of one node takes them all, and so does what is left when one dies.
    Each version of a Deployment is spread by itself, so that an update's pods do not end where the old ones left room.
    """
    return [
        core.TopologySpreadConstraintArgs(
            max_skew=1,
            topology_key=key,
            when_unsatisfiable=otherwise,
            label_selector=LabelSelectorArgs(match_labels=labels),
            node_taints_policy="Honor",
            match_label_keys=["pod-template-hash"],
        )
        for key, otherwise in ((HOSTNAME, "DoNotSchedule"), (ZONE, "ScheduleAnyway"))
    ]


def _required(operator: str, domain: str) -> core.NodeAffinityArgs:
    expression = core.NodeSelectorRequirementArgs(key=DOMAIN, operator=operator, values=[domain])
    terms = [core.NodeSelectorTermArgs(match_expressions=[expression])]
    return core.NodeAffinityArgs(
        required_during_scheduling_ignored_during_execution=core.NodeSelectorArgs(node_selector_terms=terms)
    )
