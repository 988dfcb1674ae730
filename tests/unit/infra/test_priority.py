"""Tests that pods bound to a zone by a volume have a priority, so that stateless pods cannot crowd them out."""

from dataclasses import replace

import pytest
from eco2 import Monitoring, PostgreSQL, RabbitMQ, Redis

from tests.common.infra.services import assert_priority_class, priority_classes
from tests.common.recording import Recording, record
from tests.common.stacks import PINNED, UNSET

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
