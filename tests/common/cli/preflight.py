"""Fake clusters for the checks of `eco2 setup`."""

from tests.common.cli import clusters
from tests.common.cli.clusters import FakeCluster, daemon_set, data_nodes, node


def with_operators(rabbitmq: str = "rabbitmq-system") -> FakeCluster:
    cluster = clusters.bare(*(node(f"worker-{number}", provider="gce") for number in range(3)), *data_nodes(3))
    cluster.objects["storageclasses"][0]["provisioner"] = "pd.csi.storage.gke.io"
    cluster.with_objects(daemonsets=[daemon_set("calico-node")])
    cluster.with_operator(
        "clusters.postgresql.cnpg.io", "cnpg-controller-manager", "cnpg-system", name="cloudnative-pg", version="1.31.0"
    )
    return cluster.with_dns().with_rabbitmq(rabbitmq).with_prometheus("monitoring", "kps")


CLOUD_DNS = "169.254.169.254"


def cloud_dns() -> FakeCluster:
    """Returns a GKE cluster with Cloud DNS. kube-dns keeps running, although no pod uses it."""
    return clusters.gke().without("daemonsets").asking(CLOUD_DNS)


def dns_settings(values: dict[str, str]) -> dict[str, str]:
    return {key: value for key, value in values.items() if key.startswith("dns")}
