"""Tests ``RabbitMQ`` in users' programs, which set none of Eco²'s settings."""

import re
from collections import Counter
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from eco2 import Cluster, Operators, RabbitMQ, Resources

from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.manifests import ManifestError
from tests.certificates import Authority
from tests.common.infra.rabbitmq import allowed_ingress, app
from tests.common.policies.pack import as_stack, violations_by_rule
from tests.common.recording import Recording, record
from tests.common.stacks import PINNED

ALLOWED = "rabbitmq.com/topology-allowed-namespaces"
SMALL = {"cpu_request": "100m", "cpu_limit": "1", "memory_request": "1Gi", "memory_limit": "1Gi"}


def record_broker(name: str = "mq", **arguments: Any) -> Recording:
    return record(lambda: RabbitMQ(name, **{"cluster": PINNED, **arguments}))


def objects(stack: Recording) -> list[tuple[str, str, str]]:
    found = [resource for resource in stack.resources if resource.type.startswith("kubernetes:")]
    return [(resource.type, resource.metadata.get("namespace", ""), resource.metadata["name"]) for resource in found]


def test_broker_needs_only_a_name() -> None:
    stack = record_broker()
    assert {resource.metadata["name"] for resource in stack.of_kind("Namespace")} == {"mq", "rabbitmq-system"}
    spec = stack.one("RabbitmqCluster", "mq", "mq").spec
    assert (spec["replicas"], spec["persistence"], spec["affinity"]) == (1, {"storage": "10Gi"}, {})
    assert spec["rabbitmq"]["additionalPlugins"] == ["rabbitmq_prometheus", "rabbitmq_management"]
    assert "tls" not in spec
    assert "service" not in spec["override"]
    assert not stack.of_kind("ServiceMonitor"), "a ServiceMonitor requires prometheus-operator"


def test_network_policies_select_brokers_by_name() -> None:
    stack = record_broker("orders", namespace="queues")
    brokers = {"matchLabels": {"app.kubernetes.io/name": "orders"}}
    assert stack.one("NetworkPolicy", "rabbitmq", "queues").spec["podSelector"] == brokers
    assert {("queues", 25672), ("rabbitmq-system", 15672)} <= allowed_ingress(stack, "queues")


def test_brokers_depend_on_network_policies_and_operator() -> None:
    stack = record_broker()
    needed = stack.dependencies_of(stack.one("RabbitmqCluster", "mq"))
    assert stack.one("Deployment", "rabbitmq-cluster-operator") in needed
    assert all(resource in needed for resource in (*stack.of_kind("Namespace"), *stack.of_kind("NetworkPolicy")))


def test_clients_depend_on_brokers_and_topology_operator() -> None:
    stack = record(lambda: app("shop", RabbitMQ("mq", cluster=PINNED)))
    needed = stack.dependencies_of(stack.of_kind("Vhost")[0])
    assert stack.one("RabbitmqCluster", "mq") in needed
    assert stack.one("Deployment", "messaging-topology-operator") in needed


def test_three_brokers_on_their_own_nodes_pass_the_policy_pack() -> None:
    cluster = replace(PINNED, node_domain="data", storage_class="gp3", prometheus_namespace="monitoring")
    stack = record_broker(cluster=cluster, replicas=3, resources=Resources(**SMALL))
    assert violations_by_rule(as_stack(stack), "dev") == {}
    assert stack.of_kind("ServiceMonitor")
    assert ("monitoring", 15692) in allowed_ingress(stack, "mq")


def test_protect_data_covers_namespaces_and_brokers() -> None:
    stack = record_broker(cluster=replace(PINNED, protect_data=True))
    assert {resource.type.rpartition(":")[2] for resource in stack.resources if resource.protected} == {
        "Namespace",
        "RabbitmqCluster",
    }


def test_tls_clients_use_only_tls_port(tmp_path: Path) -> None:
    certificate = Authority.create(tmp_path / "ca").certificate.read_text()
    endpoints = []

    def program() -> None:
        broker = RabbitMQ("mq", cluster=PINNED, tls_secret="tls", tls_ca=f"\ufeff{certificate}")
        endpoints.append((broker.host, broker.port, broker.ca_certificate))
        app("shop", broker)

    stack = record(program)
    assert endpoints == [("mq.mq.svc", 5671, certificate)]
    assert stack.one("RabbitmqCluster", "mq").spec["tls"] == {"secretName": "tls"}
    assert {port for namespace, port in allowed_ingress(stack, "mq") if namespace == "shop"} == {5671}


def test_two_apps_share_a_broker() -> None:
    def program() -> None:
        broker = RabbitMQ("mq", cluster=PINNED)
        app("shop", broker)
        app("blog", broker)

    stack = record(program)
    assert len(stack.of_kind("Queue")) == len(stack.of_kind("User")) == 2, (
        "a resource is missing; two may have the same URN"
    )
    assert max(Counter(objects(stack)).values()) == 1
    assert len({resource.inputs["data"]["username"] for resource in stack.of_kind("Secret")}) == 2
    assert {("shop", 5672), ("blog", 5672)} <= allowed_ingress(stack, "mq")
    assert stack.one("RabbitmqCluster", "mq").metadata["annotations"][ALLOWED] == "blog,shop"


def test_second_stack_reuses_operators_of_first() -> None:
    first = record(lambda: app("shop", RabbitMQ("mq", cluster=PINNED)))
    second = record(lambda: app("blog", RabbitMQ("other", install_operators=False)))
    assert not set(objects(first)) & set(objects(second))
    assert ("rabbitmq-system", 15672) in allowed_ingress(second, "other")
    anywhere = {"to": [{"namespaceSelector": {}}], "ports": [{"protocol": "TCP", "port": 15672}]}
    assert anywhere in first.one("NetworkPolicy", "messaging-topology-operator-shared").spec["egress"]


def test_existing_operators_are_allowed_from_their_namespace() -> None:
    stack = record_broker(cluster=Cluster(), install_operators=False, operators_namespace="operators")
    assert {namespace for namespace, port in allowed_ingress(stack, "mq") if port == 15672} == {"operators"}
    assert {namespace or name for _, namespace, name in objects(stack)} == {"mq", "eco2-stores-mq"}


@pytest.mark.parametrize("install", [True, False])
def test_one_program_installs_the_operators_once(install: bool) -> None:
    stack = record(lambda: [RabbitMQ("a", cluster=PINNED), RabbitMQ("b", cluster=PINNED, install_operators=install)])
    needed = stack.dependencies_of(stack.one("RabbitmqCluster", "b"))
    assert [operator in needed for operator in stack.of_kind("Deployment")] == [install, install]
    assert len(stack.of_kind("RabbitmqCluster")) == 2
    assert max(Counter(objects(stack)).values()) == 1


def test_shared_namespaces_get_no_network_policies() -> None:
    stack = record(lambda: app("shop", RabbitMQ("mq", cluster=PINNED, create_namespaces=False)))
    assert not stack.of_kind("Namespace") + stack.of_kind("NetworkPolicy")


def test_existing_broker_is_not_modified() -> None:
    stack = record(lambda: app("shop", RabbitMQ.existing("mq", namespace="infra")))
    assert {namespace for _, namespace, _ in objects(stack)} == {"shop"}, (
        "objects were created outside the app's namespace"
    )
    assert stack.of_kind("Vhost")[0].spec["rabbitmqClusterReference"] == {"name": "mq", "namespace": "infra"}


def test_app_adds_ingress_policy_to_broker_of_other_stack() -> None:
    stack = record(lambda: app("shop", RabbitMQ.existing("mq", namespace="infra", network_policies=True)))
    (policy,) = stack.of_kind("NetworkPolicy")
    assert policy.spec["podSelector"] == {"matchLabels": {"app.kubernetes.io/name": "mq"}}
    assert policy.spec["policyTypes"] == ["Ingress"]
    assert allowed_ingress(stack, "infra") == {("shop", 5672)}


def test_allowed_namespaces_rejects_others() -> None:
    def program(name: str) -> Recording:
        return record(lambda: app(name, RabbitMQ("mq", cluster=PINNED, allowed_namespaces=["shop", "web"])))

    assert program("shop").one("RabbitmqCluster", "mq").metadata["annotations"][ALLOWED] == "shop,web"
    with pytest.raises(SettingsError, match="blog needs 'blog' in allowed_namespaces of the broker mq"):
        program("blog")


def test_unpinned_operators_are_rejected() -> None:
    with pytest.raises(ManifestError, match="clusterOperatorManifestSha256 is empty"):
        record_broker(cluster=Cluster(operators=Operators()))
    with pytest.raises(ManifestError, match="clusterOperatorManifestSha256 is empty"):
        record(lambda: RabbitMQ("mq"))


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"name": "My_MQ"}, "The broker's name must be"),
        ({"name": "m" * 46}, "at most 45"),
        ({"namespace": "a.b"}, "namespace must be"),
        ({"replicas": 2}, "replicas must be odd (got 2)"),
        ({"replicas": -1}, "neither half has a majority. Use 1."),
        ({"delay_start_seconds": -1}, "delay_start_seconds must be 0 or more"),
        ({"resources": Resources(**SMALL | {"memory_request": "2Gi"})}, "resources.memory_request (2Gi) is above"),
        ({"resources": Resources(**SMALL | {"memory_limit": "6Gi"})}, "must be twice resources.memory_limit (6Gi)"),
        ({"replicas": "3"}, "replicas must be a whole number"),
        ({"storage": "10GB"}, "storage: '10GB' is not a Kubernetes quantity"),
        ({"storage": "3Gi"}, "storage (3Gi) must be twice resources.memory_limit (2Gi)"),
        ({"resources": Resources(**SMALL | {"cpu_request": "2"})}, "resources.cpu_request (2) is above"),
        ({"resources": Resources(**SMALL | {"cpu_limit": "one"})}, "resources.cpu_limit: 'one'"),
        ({"tls_secret": "tls"}, "tls_secret and tls_ca must be set together"),
        ({"tls_secret": "tls", "tls_ca": "ca.crt"}, "tls_ca is not a PEM certificate"),
        ({"termination_grace_seconds": 5}, "termination_grace_seconds must be 30 or more"),
        ({"plugins": "rabbitmq_shovel"}, "plugins must be a list"),
        ({"allowed_namespaces": "shop"}, "allowed_namespaces must be a list"),
        ({"allowed_namespaces": ["shop,web"]}, "Each of allowed_namespaces must be"),
        ({"operators_namespace": "operators"}, "operators_namespace needs install_operators=False"),
    ],
)
def test_invalid_broker_argument_is_rejected(arguments: dict[str, Any], message: str) -> None:
    with pytest.raises(SettingsError, match=re.escape(message)):
        record_broker(**arguments)
