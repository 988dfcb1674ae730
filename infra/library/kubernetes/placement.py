"""Node affinities, tolerations and spread constraints.

Brokers run on nodes with the label and taint ``domain=VALUE``, and all other pods avoid those nodes. An empty domain
means that the cluster has no dedicated nodes.
"""

from collections.abc import Mapping

import pulumi
from pulumi_kubernetes.core import v1 as core
from pulumi_kubernetes.meta.v1 import LabelSelectorArgs

DOMAIN = "domain"
HOSTNAME = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"


def on_nodes(domain: pulumi.Input[str]) -> core.NodeAffinityArgs | None:
    return _required_node_affinity("In", domain) if domain else None


def off_nodes(domain: pulumi.Input[str]) -> core.AffinityArgs | None:
    """Returns an affinity that avoids the domain's nodes. The taint is not enough: a node may be labelled first."""
    return core.AffinityArgs(node_affinity=_required_node_affinity("NotIn", domain)) if domain else None


def tolerations(domain: pulumi.Input[str]) -> list[core.TolerationArgs]:
    if not domain:
        return []
    return [core.TolerationArgs(key=DOMAIN, operator="Equal", value=domain, effect="NoSchedule")]


def fast_eviction_tolerations() -> list[core.TolerationArgs]:
    """Returns tolerations that replace a single pod 10 s after its node has failed, instead of after five minutes."""
    return [
        core.TolerationArgs(
            key=f"node.kubernetes.io/{state}", operator="Exists", effect="NoExecute", toleration_seconds=10
        )
        for state in ("not-ready", "unreachable")
    ]


def one_per_node(labels: Mapping[str, pulumi.Input[str]]) -> core.PodAntiAffinityArgs:
    term = core.PodAffinityTermArgs(label_selector=LabelSelectorArgs(match_labels=labels), topology_key=HOSTNAME)
    return core.PodAntiAffinityArgs(required_during_scheduling_ignored_during_execution=[term])


def with_pod_affinity(labels: Mapping[str, pulumi.Input[str]], affinity: core.AffinityArgs | None) -> core.AffinityArgs:
    """Adds to ``affinity`` that a pod runs on the node of the pods with these labels. The first one runs anywhere."""
    term = core.PodAffinityTermArgs(label_selector=LabelSelectorArgs(match_labels=labels), topology_key=HOSTNAME)
    return core.AffinityArgs(
        node_affinity=affinity.node_affinity if affinity else None,
        pod_anti_affinity=affinity.pod_anti_affinity if affinity else None,
        pod_affinity=core.PodAffinityArgs(required_during_scheduling_ignored_during_execution=[term]),
    )


def spread(labels: Mapping[str, pulumi.Input[str]]) -> list[core.TopologySpreadConstraintArgs]:
    """Spreads pods strictly across nodes, and across zones where possible.

    Only nodes that can run the pods count, so they still fit on a single node or after a node failure. Each revision of
    a Deployment is spread separately, so that old pods do not skew the placement of new ones.
    """
    return [
        core.TopologySpreadConstraintArgs(
            max_skew=1,
            topology_key=key,
            when_unsatisfiable=when_unsatisfiable,
            label_selector=LabelSelectorArgs(match_labels=labels),
            node_taints_policy="Honor",
            match_label_keys=["pod-template-hash"],
        )
        for key, when_unsatisfiable in ((HOSTNAME, "DoNotSchedule"), (ZONE, "ScheduleAnyway"))
    ]


def _required_node_affinity(operator: str, domain: pulumi.Input[str]) -> core.NodeAffinityArgs:
    expression = core.NodeSelectorRequirementArgs(key=DOMAIN, operator=operator, values=[domain])
    terms = [core.NodeSelectorTermArgs(match_expressions=[expression])]
    return core.NodeAffinityArgs(
        required_during_scheduling_ignored_during_execution=core.NodeSelectorArgs(node_selector_terms=terms)
    )
