"""Tests Eco²'s stack in a cluster that already has RabbitMQ's operators or a broker."""

from pathlib import Path
from typing import Any

import pytest

from infra.config import settings
from infra.library.engine.errors import SettingsError
from tests.certificates import Authority
from tests.common.infra import variants
from tests.common.policies.pack import as_stack, violations_by_rule
from tests.common.recording import Recording, record
from tests.common.stacks import run_stack, stack_config

UNPINNED = {
    **dict.fromkeys(("clusterOperatorManifestSha256", "topologyOperatorManifestSha256"), ""),
    **dict.fromkeys(("clusterOperatorImage", "topologyOperatorImage"), ""),
}
"""The prod stack would reject these settings if it installed its own operators."""
OPERATORS = {"rabbitmqOperators": "existing", "rabbitmqOperatorsNamespace": "operators", **UNPINNED}
BROKER = {"rabbitmqExisting": "mq", "rabbitmqExistingNamespace": "shared", "rabbitmqImage": "rabbitmq:4", **UNPINNED}
NAME = "kubernetes.io/metadata.name"


def policy_peers(stack: Recording, policy: str, namespace: str, direction: str) -> set[tuple[str | None, int]]:
    """Returns the namespace and port of each peer that selects pods. None means all namespaces."""
    return {
        (peer["namespaceSelector"].get("matchLabels", {}).get(NAME), port["port"])
        for rule in stack.one("NetworkPolicy", policy, namespace).spec[direction]
        for peer in rule["from" if direction == "ingress" else "to"]
        for port in rule["ports"]
        if "namespaceSelector" in peer
    }


def mentions(stack: Recording, text: str) -> list[str]:
    return [resource.name for resource in stack.resources if text in str(resource.inputs)]


@pytest.mark.parametrize("overlay", [OPERATORS, BROKER], ids=["operators", "broker"])
def test_existing_operators_replace_own_and_pass_policies(overlay: dict[str, Any]) -> None:
    stack = run_stack("prod", **overlay)
    assert mentions(stack, "rabbitmq-system") == ["alerts"], "only the alerts may mention the operators' namespace"
    assert mentions(stack, "messaging-topology-operator") == []
    assert violations_by_rule(as_stack(stack), "prod") == {}


def test_existing_operators_can_reach_broker() -> None:
    stack = run_stack("prod", **OPERATORS)
    assert {
        namespace for namespace, port in policy_peers(stack, "rabbitmq", "rabbitmq", "ingress") if port == 15672
    } == {"operators"}


def test_shared_operators_reach_other_brokers_and_own_ones_do_not(dev: Recording) -> None:
    egress = ("messaging-topology-operator", "rabbitmq-system", "egress")
    assert policy_peers(run_stack("dev", **variants.SHARED_CLUSTER), *egress) - policy_peers(dev, *egress) == {
        (None, 15672)
    }


def test_resources_point_to_existing_broker() -> None:
    stack = run_stack("prod", **BROKER)
    assert not stack.of_kind("RabbitmqCluster") + stack.of_aws("NodeGroup")
    assert mentions(stack, "eco2-rabbitmq") == []
    assert "rabbitmq" not in {resource.metadata.get("namespace") for resource in stack.resources}
    (container,) = stack.one("Deployment", "scan-worker").spec["template"]["spec"]["containers"]
    assert {"name": "RABBITMQ_HOST", "value": "mq.shared.svc"} in container["env"]
    assert ("shared", 5672) in policy_peers(stack, "scan-worker", "scan", "egress")
    assert ("shared", 15692) in policy_peers(stack, "prometheus", "monitoring", "egress")
    assert stack.one("ServiceMonitor", "rabbitmq").spec["namespaceSelector"] == {"matchNames": ["shared"]}
    assert stack.one("Vhost", "eco2", "scan").spec["rabbitmqClusterReference"] == {"name": "mq", "namespace": "shared"}
    assert stack.outputs["management_port_forward"] == "kubectl -n shared port-forward svc/mq 15672"
    assert "-n shared get secret mq-default-user" in stack.outputs["management_password_command"]
    assert not [resource for resource in stack.of_kind("NetworkPolicy") if resource.metadata["namespace"] == "shared"]


def test_stack_adds_ingress_policy_to_existing_tls_broker(tmp_path: Path) -> None:
    certificate = Authority.create(tmp_path / "ca").certificate.read_text()
    more = {"rabbitmqExistingNetworkPolicies": True, "rabbitmqTlsCa": certificate, "workerScaling": "keda"}
    stack = run_stack("dev", **BROKER, **more)
    (policy,) = (resource for resource in stack.of_kind("NetworkPolicy") if resource.metadata["namespace"] == "shared")
    assert policy_peers(stack, policy.metadata["name"], "shared", "ingress") == {
        *((namespace, 5671) for namespace in ("scan", "character", "auth")),
        ("keda", 15672),
        ("monitoring", 15692),
    }
    worker = stack.one("Deployment", "scan-worker")
    assert policy in stack.dependencies_of(worker)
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
def test_conflicting_broker_settings_are_rejected(overlay: dict[str, Any], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        record(settings.load, stack_config("dev", **overlay))
