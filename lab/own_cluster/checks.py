"""The checks that setup and doctor share."""

from lab.own_cluster.findings import Finding, failed, ok
from lab.own_cluster.kubectl import Cluster, ClusterError
from lab.own_cluster.stack import Stack

CONTEXT = "context"
"""The subject of the finding that says whether the cluster answers."""


def check_all(stack: Stack, cluster: Cluster) -> list[Finding]:
    """Changes nothing, and raises nothing for a cluster that cannot be read."""
    try:
        cluster.read("version")
        return [ok(CONTEXT, f"{cluster.context()} answers.")]
    except ClusterError as error:
        return [failed(CONTEXT, str(error))]
