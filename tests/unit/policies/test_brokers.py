"""Tests the rules for the RabbitmqCluster, volumes and disruption budgets."""

from typing import Any

import pytest

from policies.resources import Resource
from policies.rules.brokers import REQUIRED
from policies.rules.data import EBS
from tests.common.policies.brokers import BROKER_SELECTOR, CLUSTER
from tests.common.policies.pack import Case, changed, declared, kubernetes, make_resource, messages
from tests.common.policies.topologies import plain

CONFIG = "spec.rabbitmq.additionalConfig"
APART = f"spec.affinity.podAntiAffinity.{REQUIRED}"
TERMS = f"spec.affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms"


def storage_class(**parameters: str) -> Resource:
    content = {"metadata": {"name": "gp3"}, "provisioner": EBS, "parameters": parameters}
    return make_resource("kubernetes:storage.k8s.io/v1:StorageClass", "gp3", content)


def workload_with_volume(kind: str, name: Any = None) -> Resource:
    claim = {"spec": {"storageClassName": name}}
    return kubernetes(
        kind,
        "store",
        {"volumeClaimTemplates": [claim]} if kind == "StatefulSet" else {"storage": {"volumeClaimTemplate": claim}},
    )


def budget(**spec: Any) -> Resource:
    return kubernetes("PodDisruptionBudget", "broker", {"selector": BROKER_SELECTOR, "maxUnavailable": 1, **spec})


ENCRYPTED = storage_class(type="gp3", encrypted="true")
SINGLE = changed(CLUSTER, "spec.replicas", 1)

CASES = [
    *(
        Case(
            "require-broker-majority",
            (CLUSTER,),
            (changed(CLUSTER, "spec.replicas", number),),
            f"spec.replicas is {number}",
        )
        for number in (1, 2, 4, "three")
    ),
    Case("require-broker-majority", (CLUSTER,), (changed(CLUSTER, "spec.replicas", ...),), "spec.replicas is 1"),
    Case("require-broker-majority", (changed(CLUSTER, "spec.replicas", 5),), (CLUSTER,), "5 or more", {"least": 5}),
    Case("spread-brokers", (CLUSTER, SINGLE), (changed(CLUSTER, APART, []),), APART),
    Case("spread-brokers", (CLUSTER,), (changed(CLUSTER, f"{APART}.0.topologyKey", "zone"),), APART),
    Case(
        "spread-brokers",
        (CLUSTER,),
        (changed(CLUSTER, f"{APART}.0.labelSelector", {"matchLabels": {"a": "b"}}),),
        APART,
    ),
    Case("require-data-nodes", (CLUSTER,), (changed(CLUSTER, "spec.tolerations", []),), "spec.tolerations is not set"),
    Case(
        "spread-brokers",
        (kubernetes("RabbitmqCluster", "default", {}), changed(SINGLE, APART, [])),
        (kubernetes("RabbitmqCluster", "pair", {"replicas": 2}),),
        APART,
    ),
    Case("require-data-nodes", (CLUSTER,), (changed(CLUSTER, "spec.tolerations.0.value", "gpu"),), "spec.tolerations"),
    # A node needs to match only one of the terms.
    Case("require-data-nodes", (CLUSTER,), (changed(CLUSTER, TERMS, [*CLUSTER.get(TERMS), {}]),), "in every term"),
    Case("require-data-nodes", (CLUSTER,), (changed(CLUSTER, TERMS, []),), TERMS),
    Case(
        "require-broker-memory",
        (CLUSTER,),
        (changed(CLUSTER, "spec.resources.requests.memory", "1Gi"),),
        "spec.resources.requests.memory is 1Gi, wanted 2Gi",
    ),
    Case(
        "require-broker-memory",
        (CLUSTER,),
        (changed(CLUSTER, "spec.resources.limits.memory", ...),),
        "spec.resources.limits.memory is not set",
    ),
    Case(
        "require-broker-settings",
        (CLUSTER,),
        (changed(CLUSTER, CONFIG, "cluster_partition_handling = ignore\n"),),
        "cluster_partition_handling = ignore, wanted cluster_partition_handling = pause_minority",
    ),
    Case(
        "require-broker-settings",
        (changed(CLUSTER, CONFIG, f"# A comment\ncluster_name = a = b\n{CLUSTER.get(CONFIG)}"),),
        (changed(CLUSTER, CONFIG, "cluster_partition_handling = pause_minority\n"),),
        "without consumer_timeout",
    ),
    Case(
        "require-broker-memory",
        (declared("rabbitmq.com/v1beta1:RabbitmqCluster", spec={"resources": {"limits": {"memory": "2Gi"}}}),),
        (changed(CLUSTER, "spec.resources.requests", ...),),
        "spec.resources.requests.memory is not set",
    ),
    Case(
        "require-broker-memory",
        (changed(CLUSTER, "spec.resources.requests.memory", "1Gi"),),
        (changed(CLUSTER, "spec.resources.limits", ...),),
        "wanted a limit",
        {"request_is_limit": False},
    ),
    Case(
        "require-disruption-budgets",
        (CLUSTER, budget()),
        (CLUSTER, changed(budget(), "metadata.namespace", "other")),
        "without a PodDisruptionBudget",
    ),
    Case("require-encrypted-volumes", (CLUSTER, ENCRYPTED), (CLUSTER,), "spec.persistence.storageClassName is gp3"),
    Case(
        "require-encrypted-volumes",
        (ENCRYPTED,),
        (storage_class(type="gp3"),),
        "StorageClass gp3: parameters.encrypted is not set",
    ),
    Case("require-encrypted-volumes", (ENCRYPTED,), (storage_class(type="gp2", encrypted="true"),), "type is gp2"),
    *(
        Case(
            "require-encrypted-volumes",
            (workload_with_volume(kind, "gp3"), ENCRYPTED),
            (workload_with_volume(kind), ENCRYPTED),
            "storageClassName is not set",
        )
        for kind in ("StatefulSet", "Prometheus")
    ),
    Case("require-disruption-budgets", (CLUSTER, budget()), (CLUSTER,), "spec.replicas is 3 without"),
    Case("require-disruption-budgets", (CLUSTER, budget()), (CLUSTER, budget(maxUnavailable=2)), "is 2, wanted 1"),
    Case("require-disruption-budgets", (SINGLE,), (SINGLE, budget()), "of a single pod"),
    Case("require-disruption-budgets", (CLUSTER, budget()), (budget(),), "spec.selector is a selector without pods"),
]


@pytest.mark.parametrize("case", CASES, ids=str)
def test_broker_rules_block_only_violations(case: Case) -> None:
    case.check()


def test_stack_without_domains_may_run_brokers_anywhere() -> None:
    assert not messages("require-data-nodes", changed(CLUSTER, "spec.tolerations", []), domain="")


def test_storage_class_of_another_provisioner_is_not_known_to_encrypt() -> None:
    [message] = messages("require-encrypted-volumes", CLUSTER, changed(ENCRYPTED, "provisioner", "nfs.csi.k8s.io"))
    assert "storageClassName is gp3" in message


def test_invalid_number_of_brokers_is_left_to_the_majority_rule() -> None:
    assert not messages("spread-brokers", kubernetes("RabbitmqCluster", "mq", {"replicas": "three"}))


def test_storage_class_can_be_trusted_as_encrypted() -> None:
    assert not messages("require-encrypted-volumes", CLUSTER, trusted=["gp3"])


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"vhost": "other"}, "its vhost is not declared"),
        ({"rabbitmqClusterReference": {"name": "mq", "namespace": "other"}}, "differs from the name or the namespace"),
        ({"permissions": {"read": "^(work"}}, "spec.permissions.read is not a regular expression"),
    ],
)
def test_permission_that_the_operator_cannot_apply_is_reported(spec: dict[str, Any], message: str) -> None:
    broker = (plain("RabbitmqCluster", "mq"), plain("Vhost", "shop", name="shop"))
    [found] = messages("require-valid-topology", *broker, plain("Permission", "worker", **spec))
    assert message in found
