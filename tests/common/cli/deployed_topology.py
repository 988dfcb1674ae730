"""A fake cluster with a stack's topology objects."""

import pytest

from eco2._cli.doctor import command
from tests.common.cli.deployed_cluster import BROKER, READY, DeployedCluster


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> DeployedCluster:
    monkeypatch.setattr(command, "check_all", lambda stack, cluster: [])
    return DeployedCluster()


def declare(cluster: DeployedCluster, kind: str, name: str, **spec):
    cluster.declare(f"rabbitmq.com/v1beta1:{kind}", f"rabbitmq/{name}")
    return cluster.add(kind, f"rabbitmq/{name}", {"name": name, "vhost": "eco2", **BROKER, **spec}, READY)
