"""Recognises managed Kubernetes services, and clusters that create nodes on demand."""

from eco2._cli.preflight.tools import read_server_version
from eco2._engine.kubectl import ClusterClient, Object, labels_of, name_of

AUTO_MODE_DRIVER = "ebs.csi.eks.amazonaws.com"
SYSTEM = "kube-system"

_AUTOPILOT_WEBHOOK = "sasecret-redacter.config.common-webhooks.networking.gke.io"


def find_daemon_set(cluster: ClusterClient, name: str) -> Object | None:
    return next((workload for workload in cluster.items("daemonsets") if name_of(workload) == name), None)


def has_driver(cluster: ClusterClient, name: str) -> bool:
    return any(name_of(driver) == name for driver in cluster.items("csidrivers"))


def is_eks(cluster: ClusterClient) -> bool:
    return "-eks-" in read_server_version(cluster)


def is_gke(cluster: ClusterClient) -> bool:
    return "-gke." in read_server_version(cluster)


def is_autopilot(cluster: ClusterClient) -> bool:
    """Detects Autopilot by node names, or by a webhook if there are no nodes.

    The auto.gke.io API is no evidence, because Standard clusters have it too.
    """
    if not is_gke(cluster):
        return False
    if nodes := cluster.items("nodes"):
        return all(name_of(node).startswith("gk3-") for node in nodes)
    return cluster.get("mutatingwebhookconfigurations", _AUTOPILOT_WEBHOOK) is not None


def is_auto_mode(cluster: ClusterClient) -> bool:
    """Whether pods can run on nodes of EKS Auto Mode. The driver alone counts only if no other node could work."""
    if not is_eks(cluster):
        return False
    return (
        any(labels_of(node).get("eks.amazonaws.com/compute-type") == "auto" for node in cluster.items("nodes"))
        or any(pool.get("nodeClassRef", {}).get("group") == "eks.amazonaws.com" for pool in _list_node_pools(cluster))
        or (has_driver(cluster, AUTO_MODE_DRIVER) and find_daemon_set(cluster, "aws-node") is None)
    )


def _list_node_pools(cluster: ClusterClient) -> list[Object]:
    """Returns the node template of each NodePool of Karpenter, which EKS Auto Mode also uses."""
    return [pool["spec"]["template"]["spec"] for pool in cluster.items("nodepools.karpenter.sh")]


def open_node_pools(cluster: ClusterClient) -> list[Object]:
    """Returns the node templates whose nodes accept pods without tolerations."""
    pools = _list_node_pools(cluster)
    return [pool for pool in pools if all(taint["effect"] == "PreferNoSchedule" for taint in pool.get("taints") or ())]


def has_node_pool(cluster: ClusterClient, label: str, value: str) -> bool:
    """Whether a NodePool creates nodes with this label."""
    templates = (pool["spec"]["template"] for pool in cluster.items("nodepools.karpenter.sh"))
    return any(template.get("metadata", {}).get("labels", {}).get(label) == value for template in templates)


def has_node_autoscaler(cluster: ClusterClient) -> bool:
    """Whether the cluster is known to create nodes for pending pods."""
    return is_autopilot(cluster) or bool(open_node_pools(cluster))
