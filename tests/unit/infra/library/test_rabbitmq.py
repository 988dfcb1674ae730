"""Tests the broker configuration in the RabbitmqCluster."""

from infra.library.rabbitmq.cluster import disk_free_bytes
from tests.common.infra.rabbitmq import broker_config
from tests.common.recording import Recording

GIB = 2**30


def test_broker_config_sets_limits(dev: Recording) -> None:
    assert broker_config(dev) == {
        "vm_memory_high_watermark.relative": "0.8",
        "disk_free_limit.absolute": str(3 * GIB),
        "cluster_partition_handling": "pause_minority",
        "consumer_timeout": "1800000",
        "net_ticktime": "20",
        "raft.wal_max_size_bytes": "67108864",
        "deprecated_features.permit.transient_nonexcl_queues": "true",
        "queue_leader_locator": "balanced",
        "quorum_queue.continuous_membership_reconciliation.enabled": "true",
        "quorum_queue.continuous_membership_reconciliation.target_group_size": "3",
        "quorum_queue.continuous_membership_reconciliation.interval": "60000",
    }


def test_disk_free_limit_is_150_percent_of_memory() -> None:
    assert disk_free_bytes("4Gi") == 6 * GIB


def test_brokers_tolerate_and_require_their_nodes(each_stack: Recording) -> None:
    spec = each_stack.one("RabbitmqCluster", "eco2-rabbitmq").spec
    assert spec["tolerations"] == [{"key": "domain", "operator": "Equal", "value": "data", "effect": "NoSchedule"}]
    required = spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
    assert required["nodeSelectorTerms"][0]["matchExpressions"] == [
        {"key": "domain", "operator": "In", "values": ["data"]}
    ]


def test_no_two_brokers_share_a_node(prod: Recording) -> None:
    affinity = prod.one("RabbitmqCluster", "eco2-rabbitmq").spec["affinity"]
    assert affinity["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] == [
        {
            "labelSelector": {"matchLabels": {"app.kubernetes.io/name": "eco2-rabbitmq"}},
            "topologyKey": "kubernetes.io/hostname",
        }
    ], "two brokers could be scheduled on one node"


def test_prod_broker_memory_request_equals_limit(prod: Recording) -> None:
    resources = prod.one("RabbitmqCluster", "eco2-rabbitmq").spec["resources"]
    assert resources["requests"]["memory"] == resources["limits"]["memory"]


def test_broker_enables_prometheus_management_and_shovel_plugins(dev: Recording) -> None:
    plugins = dev.one("RabbitmqCluster", "eco2-rabbitmq").spec["rabbitmq"]["additionalPlugins"]
    assert set(plugins) == {"rabbitmq_prometheus", "rabbitmq_management", "rabbitmq_shovel"}


def test_new_cluster_enables_khepri(each_stack: Recording) -> None:
    """With Mnesia, the cluster would stay split after a network partition that heals too quickly."""
    spec = each_stack.one("RabbitmqCluster", "eco2-rabbitmq").spec
    assert "{forced_feature_flags_on_init, [khepri_db]}" in spec["rabbitmq"]["advancedConfig"]


def test_override_leaves_read_only_root_to_the_operator(dev: Recording) -> None:
    assert "readOnlyRootFilesystem" not in str(dev.one("RabbitmqCluster", "eco2-rabbitmq").spec["override"])


def test_brokers_may_replicate_streams_in_both_directions(dev: Recording) -> None:
    policy = dev.one("NetworkPolicy", "rabbitmq", "rabbitmq").spec
    streams = {"protocol": "TCP", "port": 6000, "endPort": 6500}
    for direction, side in (("ingress", "from"), ("egress", "to")):
        peers = [peer for rule in policy[direction] if streams in rule["ports"] for peer in rule[side]]
        assert [peer["podSelector"] for peer in peers] == [policy["podSelector"]]
