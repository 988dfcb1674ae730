"""Tests that pods bound to a zone by a volume have a priority, so that stateless pods cannot crowd them out."""

from dataclasses import replace

import pytest

from infra import Monitoring, PostgreSQL, RabbitMQ, Redis
from tests.unit.conftest import PINNED, UNSET, Made, Recording, record, run_stack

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


def classes(made: Recording) -> list[tuple[Made, str | None]]:
    found = [(one, pod(one.spec)) for kind, pod in POD_SPECS.items() for one in made.of_kind(kind)]
    assert found
    return [(one, pod.get("priorityClassName")) for one, pod in found]


def assert_all_wait_for(name: str, made: Recording) -> None:
    created = made.one("PriorityClass", name)
    for one, chosen in classes(made):
        assert chosen == name, one.urn
        assert created in made.needed_by(one), "the API server refuses a pod whose class does not exist"


def test_every_store_of_the_stack_has_its_class(built: Recording) -> None:
    assert_all_wait_for("eco2-stores", built)


def test_replicated_stores_have_it_too_and_stateless_pods_do_not() -> None:
    made = run_stack("prod", highAvailability=True)
    assert_all_wait_for("eco2-stores", made)
    # GKE also rejects the system-* classes outside kube-system.
    assert not [one.urn for one in made.of_kind("Deployment") if "priorityClassName" in one.spec["template"]["spec"]]


def test_a_stack_that_names_an_existing_class_creates_none() -> None:
    made = run_stack("dev", storePriorityClass="ours")
    assert {chosen for _, chosen in classes(made)} == {"ours"}
    assert not made.of_kind("PriorityClass")


@pytest.mark.parametrize("component", COMPONENTS)
def test_a_component_creates_a_class_with_its_namespace(component: str) -> None:
    assert_all_wait_for("eco2-stores-one", record(lambda: COMPONENTS[component](cluster=CLUSTER)))


@pytest.mark.parametrize("named", ["", "ours"])
@pytest.mark.parametrize("component", ["RabbitMQ", "PostgreSQL"])
def test_a_component_in_somebody_elses_namespace_creates_no_class(component: str, named: str) -> None:
    cluster = replace(PINNED, priority_class=named)
    made = record(lambda: COMPONENTS[component](cluster=cluster, create_namespaces=False))
    assert {chosen for _, chosen in classes(made)} == {named or None}
    assert not made.of_kind("PriorityClass")
