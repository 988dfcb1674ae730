"""Tests how doctor reports deleted objects that wait for the topology operator."""

import pytest

from tests.common.cli.deployed_cluster import DeployedCluster, ago
from tests.common.cli.deployed_cluster import cluster as cluster

FINALIZER = "deletion.finalizers.permissions.rabbitmq.com"


def delete_permission(cluster: DeployedCluster, seconds_ago: float, finalizer: str) -> None:
    metadata = cluster.find("Permission", "scan-api")["metadata"]
    metadata |= {"deletionTimestamp": ago(seconds_ago), "finalizers": [finalizer]}


def test_waiting_object_is_reported_beside_its_cause(cluster: DeployedCluster) -> None:
    cluster.unschedule("eco2-rabbitmq-server-0", "2 Insufficient cpu")
    delete_permission(cluster, 600, FINALIZER)
    cause, waiting = cluster.problems()
    assert "Insufficient cpu" in cause
    assert "not deleted Permission scan/scan-api from rabbitmq/eco2-rabbitmq" in waiting
    assert "delete rabbitmqcluster" not in waiting


@pytest.mark.parametrize(("seconds_ago", "finalizer"), [(-600, FINALIZER), (600, "acme.example/archive")])
def test_recent_deletion_or_another_finalizer_is_not_reported(
    cluster: DeployedCluster, seconds_ago: float, finalizer: str
) -> None:
    delete_permission(cluster, seconds_ago, finalizer)
    assert not [line for line in cluster.problems() if "finalizer" in line]
