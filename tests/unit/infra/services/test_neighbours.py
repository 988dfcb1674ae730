"""Tests Eco²'s stack in a cluster that already has RabbitMQ's operators or a broker."""

from pathlib import Path
from typing import Any

import pytest

from infra.config import settings
from infra.library.checks import SettingsError
from tests.certificates import Authority
from tests.unit.conftest import Recording, record, run_stack, stack_config
from tests.unit.policies.conftest import as_stack, stopped_by

UNPINNED = {
    **dict.fromkeys(("clusterOperatorManifestSha256", "topologyOperatorManifestSha256"), ""),
    **dict.fromkeys(("clusterOperatorImage", "topologyOperatorImage"), ""),
}
"""The prod stack would reject these settings if it installed its own operators."""
OPERATORS = {"rabbitmqOperators": "existing", "rabbitmqOperatorsNamespace": "operators", **UNPINNED}
BROKER = {"rabbitmqExisting": "mq", "rabbitmqExistingNamespace": "shared", "rabbitmqImage": "rabbitmq:4", **UNPINNED}
NAME = "kubernetes.io/metadata.name"


def rows(stack: Recording, policy: str, namespace: str, direction: str) -> set[tuple[str | None, int]]:
    """Returns the namespace and port of each peer that selects pods. None means all namespaces."""
    return {
        (peer["namespaceSelector"].get("matchLabels", {}).get(NAME), port["port"])
        for rule in stack.one("NetworkPolicy", policy, namespace).spec[direction]
        for peer in rule["from" if direction == "ingress" else "to"]
        for port in rule["ports"]
        if "namespaceSelector" in peer
    }


def mentions(stack: Recording, text: str) -> list[str]:
    return [made.name for made in stack.made if text in str(made.inputs)]


@pytest.mark.parametrize("overlay", [OPERATORS, BROKER], ids=["operators", "broker"])
def test_nothing_is_left_of_the_stacks_own_operators_and_the_policies_pass(overlay: dict[str, Any]) -> None:
    stack = run_stack("prod", **overlay)
    assert mentions(stack, "rabbitmq-system") == ["alerts"], "it is one of those whose certificates may expire"
    assert mentions(stack, "messaging-topology-operator") == []
    assert stopped_by(as_stack(stack), "prod") == {}


def test_the_clusters_operators_may_manage_the_stacks_broker() -> None:
    stack = run_stack("prod", **OPERATORS)
    assert {namespace for namespace, port in rows(stack, "rabbitmq", "rabbitmq", "ingress") if port == 15672} == {
        "operators"
    }


def test_shared_operators_reach_other_brokers_and_own_ones_do_not(dev: Recording) -> None:
    way = ("messaging-topology-operator", "rabbitmq-system", "egress")
    assert rows(run_stack("dev", rabbitmqOperators="shared"), *way) - rows(dev, *way) == {(None, 15672)}


def test_pods_policies_monitors_and_outputs_follow_the_clusters_broker() -> None:
    stack = run_stack("prod", **BROKER)
    assert not stack.of_kind("RabbitmqCluster") + stack.of_aws("NodeGroup")
    assert mentions(stack, "eco2-rabbitmq") == []
    assert "rabbitmq" not in {made.metadata.get("namespace") for made in stack.made}
    (container,) = stack.one("Deployment", "scan-worker").spec["template"]["spec"]["containers"]
    assert {"name": "RABBITMQ_HOST", "value": "mq.shared.svc"} in container["env"]
    assert ("shared", 5672) in rows(stack, "scan-worker", "scan", "egress")
    assert ("shared", 15692) in rows(stack, "prometheus", "monitoring", "egress")
    assert stack.one("ServiceMonitor", "rabbitmq").spec["namespaceSelector"] == {"matchNames": ["shared"]}
    assert stack.one("Vhost", "eco2", "scan").spec["rabbitmqClusterReference"] == {"name": "mq", "namespace": "shared"}
    assert stack.outputs["management_port_forward"] == "kubectl -n shared port-forward svc/mq 15672"
    assert "-n shared get secret mq-default-user" in stack.outputs["management_password_command"]
    assert not [made for made in stack.of_kind("NetworkPolicy") if made.metadata["namespace"] == "shared"]


def test_the_stack_lets_itself_in_to_a_closed_broker_with_tls(tmp_path: Path) -> None:
    certificate = Authority.create(tmp_path / "ca").certificate.read_text()
    more = {"rabbitmqExistingNetworkPolicies": True, "rabbitmqTlsCa": certificate, "workerScaling": "keda"}
    stack = run_stack("dev", **BROKER, **more)
    (policy,) = (made for made in stack.of_kind("NetworkPolicy") if made.metadata["namespace"] == "shared")
    assert rows(stack, policy.metadata["name"], "shared", "ingress") == {
        *((namespace, 5671) for namespace in ("scan", "character", "auth")),
        ("keda", 15672),
        ("monitoring", 15692),
    }
    worker = stack.one("Deployment", "scan-worker")
    assert policy in stack.needed_by(worker)
    assert "rabbitmq-ca" in {volume["name"] for volume in worker.spec["template"]["spec"]["volumes"]}
    assert "mq.shared.svc" in str(stack.one("ScaledObject", "scan-worker").spec)


@pytest.mark.parametrize(
    ("overlay", "message"),
    [
        ({"rabbitmqExisting": "mq"}, "rabbitmqExistingNamespace must be"),
        ({"rabbitmqExistingNamespace": "shared"}, "rabbitmqExisting must be"),
        ({"rabbitmqOperators": "none"}, "one of own, shared, existing"),
        ({"rabbitmqOperatorsNamespace": "operators"}, "needs rabbitmqOperators existing"),
        (BROKER | {"rabbitmqTlsSecret": "tls"}, "set only rabbitmqTlsCa"),
        (BROKER | {"rabbitmqTlsCa": "ca.crt"}, "rabbitmqTlsCa is not a PEM certificate"),
    ],
)
def test_settings_that_do_not_go_together_are_named(overlay: dict[str, Any], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        record(settings.load, stack_config("dev", **overlay))
