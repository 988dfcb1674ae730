"""Tests that the custom resources match app/topology.py, in both directions."""

import re
from collections.abc import Iterable

import pytest

from app import topology
from tests.common.recording import Recording

TOPOLOGY_KINDS = ("Vhost", "Exchange", "Queue", "Policy", "Binding")


def specs(stack: Recording, kind: str) -> list[dict[str, object]]:
    """Returns the specs of one kind, without the cluster reference that they all share."""
    cluster = {"name": "eco2-rabbitmq", "namespace": "rabbitmq"}
    found = [resource.spec for resource in stack.of_kind(kind)]
    assert all(spec.pop("rabbitmqClusterReference") == cluster for spec in found)
    return by_name(found)


def by_name(specs: Iterable[dict[str, object]]) -> list[dict[str, object]]:
    return sorted(specs, key=lambda spec: str(spec.get("name")))


def test_queue_resources_match_topology(each_stack: Recording) -> None:
    expected = [{"name": queue.name, "vhost": "eco2", "type": "quorum", "durable": True} for queue in topology.QUEUES]
    assert specs(each_stack, "Queue") == by_name(expected), (
        "the queues differ from the topology; their arguments are immutable"
    )


def test_exchange_resources_match_topology(each_stack: Recording) -> None:
    assert specs(each_stack, "Exchange") == by_name(
        {"name": exchange.name, "vhost": "eco2", "type": exchange.type.value, "durable": True}
        for exchange in topology.EXCHANGES
    )


def test_policy_resources_match_topology(each_stack: Recording) -> None:
    assert specs(each_stack, "Policy") == by_name(
        {
            "name": policy.name,
            "vhost": "eco2",
            "pattern": policy.pattern,
            "applyTo": policy.apply_to.value,
            "definition": policy.definition,
        }
        for policy in topology.POLICIES
    )


def test_binding_resources_match_topology(each_stack: Recording) -> None:
    actual = [
        (spec["source"], spec["destination"], spec.get("routingKey", "")) for spec in specs(each_stack, "Binding")
    ]
    expected = [(binding.exchange, binding.queue, binding.routing_key) for binding in topology.BINDINGS]
    assert sorted(map(str, actual)) == sorted(map(str, expected))


def test_users_and_permissions_match_topology(each_stack: Recording) -> None:
    for service in topology.SERVICES:
        permission = each_stack.one("Permission", service.name, service.namespace)
        assert permission.spec["userReference"] == {"name": service.name}
        assert permission.spec["permissions"] == {
            "configure": service.configure,
            "write": service.write,
            "read": service.read,
        }
        assert each_stack.one("User", service.name, service.namespace).spec["importCredentialsSecret"] == {
            "name": f"{service.name}-user"
        }
    assert len(each_stack.of_kind("User")) == len(each_stack.of_kind("Permission")) == len(topology.SERVICES)


def test_user_imports_its_name_and_no_password(each_stack: Recording) -> None:
    for service in topology.SERVICES:
        imported = each_stack.one("Secret", f"{service.name}-user", service.namespace).inputs["data"]
        assert list(imported) == ["username"], "an imported password would be stored in the stack's state"


@pytest.mark.parametrize("kind", TOPOLOGY_KINDS)
def test_no_two_resources_share_a_name(kind: str, dev: Recording) -> None:
    names = [resource.metadata["name"] for resource in dev.of_kind(kind)]
    assert len(set(names)) == len(names)
    assert all(re.fullmatch(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?", name) for name in names)


def test_broker_allows_namespaces_of_its_users(each_stack: Recording) -> None:
    annotations = each_stack.of_kind("RabbitmqCluster")[0].metadata["annotations"]
    allowed = annotations["rabbitmq.com/topology-allowed-namespaces"].split(",")
    assert set(allowed) == {service.namespace for service in topology.SERVICES}


def test_every_custom_resource_is_awaited_by_its_status(each_stack: Recording) -> None:
    for resource in each_stack.resources:
        if resource.type.startswith("kubernetes:rabbitmq.com/"):
            waits = resource.metadata["annotations"]["pulumi.com/waitFor"]
            expected = "AllReplicasReady" if resource.type.endswith("RabbitmqCluster") else "condition=Ready"
            assert expected in waits, f"Pulumi does not wait for {resource.name} to become ready"
