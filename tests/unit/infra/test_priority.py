"""Tests that pods bound to a zone by a volume have a priority, so that stateless pods cannot crowd them out."""

from dataclasses import replace

import pytest

from infra import Monitoring, PostgreSQL, RabbitMQ, Redis
from tests.unit.conftest import PINNED, UNSET, RecordedResource, Recording, record

PASSWORD = "not-a-real-password"
CLUSTER = replace(
    PINNED,
    prometheus_manifest=UNSET["prometheusOperatorManifest"],
    prometheus_sha256=UNSET["prometheusOperatorManifestSha256"],
)
COMPONENTS = {
    "RabbitMQ": lambda **arguments: RabbitMQ("one", **arguments),
    "PostgreSQL": lambda **arguments: PostgreSQL("one", password=PASSWORD, **arguments),
    "Redis": lambda **arguments: Redis("one", password=PASSWORD, clients=["shop"], **arguments),
    "Monitoring": lambda **arguments: Monitoring("one", **arguments),
}
POD_SPECS = {
    "StatefulSet": lambda spec: spec["template"]["spec"],
    "RabbitmqCluster": lambda spec: spec["override"]["statefulSet"]["spec"]["template"]["spec"],
    "KafkaNodePool": lambda spec: spec["template"]["pod"],
    **dict.fromkeys(("Cluster", "Prometheus", "Alertmanager"), lambda spec: spec),
}


def priority_classes(stack: Recording) -> list[tuple[RecordedResource, str | None]]:
    found = [(resource, pod(resource.spec)) for kind, pod in POD_SPECS.items() for resource in stack.of_kind(kind)]
    assert found
    return [(resource, pod.get("priorityClassName")) for resource, pod in found]


def assert_priority_class(name: str, stack: Recording) -> None:
    created = stack.one("PriorityClass", name)
    for resource, chosen in priority_classes(stack):
        assert chosen == name, resource.urn
        assert created in stack.dependencies_of(resource), "the workload does not depend on its PriorityClass"


def test_every_store_has_priority_class(each_stack: Recording) -> None:
    assert_priority_class("eco2-stores", each_stack)


def test_existing_priority_class_is_reused(variant: Recording) -> None:
    assert {chosen for _, chosen in priority_classes(variant)} == {"ours"}
    assert not variant.of_kind("PriorityClass")


@pytest.mark.parametrize("component", COMPONENTS)
def test_component_creates_priority_class_with_its_namespace(component: str) -> None:
    assert_priority_class("eco2-stores-one", record(lambda: COMPONENTS[component](cluster=CLUSTER)))


@pytest.mark.parametrize("named", ["", "ours"])
@pytest.mark.parametrize("component", ["RabbitMQ", "PostgreSQL"])
def test_component_in_shared_namespace_creates_no_priority_class(component: str, named: str) -> None:
    cluster = replace(PINNED, priority_class=named)
    stack = record(lambda: COMPONENTS[component](cluster=cluster, create_namespaces=False))
    assert {chosen for _, chosen in priority_classes(stack)} == {named or None}
    assert not stack.of_kind("PriorityClass")
