"""Tests the order in which resources are created. They are deleted in reverse order."""

import re

import pytest

from tests.common.recording import RecordedResource, Recording


def kinds(resources: list[RecordedResource]) -> set[str]:
    return {resource.type.rpartition(":")[2] for resource in resources}


def names(resources: list[RecordedResource], kind: str) -> set[str]:
    return {resource.metadata["name"] for resource in resources if re.fullmatch(f"kubernetes:.*:{kind}", resource.type)}


def test_crd_precedes_operator_and_operator_precedes_objects(each_stack: Recording) -> None:
    deployment = each_stack.one("Deployment", "rabbitmq-cluster-operator")
    assert names(each_stack.dependencies_of(deployment), "CustomResourceDefinition") == {
        "rabbitmqclusters.rabbitmq.com"
    }
    cluster = each_stack.one("RabbitmqCluster", "eco2-rabbitmq")
    assert "rabbitmq-cluster-operator" in names(each_stack.dependencies_of(cluster), "Deployment")


def namespaced(resources: list[RecordedResource], kind: str) -> set[tuple[str, str]]:
    """Returns the namespace and name of each resource of that kind."""
    found = [resource.metadata for resource in resources if re.fullmatch(f"kubernetes:.*:{kind}", resource.type)]
    return {(metadata["namespace"], metadata["name"]) for metadata in found}


@pytest.mark.parametrize("kind", ["Vhost", "Exchange", "Queue", "Policy", "Binding", "User", "Permission"])
def test_topology_depends_on_broker_and_operator(kind: str, each_stack: Recording) -> None:
    for resource in each_stack.of_kind(kind):
        needed = each_stack.dependencies_of(resource)
        assert "RabbitmqCluster" in kinds(needed), f"{resource.name} does not depend on the broker"
        operators = names(needed, "Deployment")
        assert "messaging-topology-operator" in operators, f"{resource.name} does not depend on the topology operator"


def test_vhost_objects_depend_on_vhost(each_stack: Recording) -> None:
    for kind in ("Exchange", "Queue", "Policy", "Binding", "Permission"):
        for resource in each_stack.of_kind(kind):
            assert "Vhost" in kinds(each_stack.dependencies_of(resource)), (
                f"{resource.name} does not depend on the vhost"
            )


def test_binding_depends_on_exchange_and_queue(each_stack: Recording) -> None:
    for binding in each_stack.of_kind("Binding"):
        needed = each_stack.dependencies_of(binding)
        ends = {resource.spec["name"] for resource in needed if resource.type.endswith((":Exchange", ":Queue"))}
        assert {binding.spec["source"], binding.spec["destination"]} <= ends


def test_policy_depends_on_its_targets(each_stack: Recording) -> None:
    """If RabbitMQ creates both at once, the queue can stay without its policy, and drop rejected messages."""
    for policy in each_stack.of_kind("Policy"):
        kind = "Exchange" if policy.spec["applyTo"] == "exchanges" else "Queue"
        targets = [item for item in each_stack.of_kind(kind) if re.search(policy.spec["pattern"], item.spec["name"])]
        direct = [each_stack.by_urn[urn] for urn in policy.depends_on]
        alternate = policy.spec["definition"].get("alternate-exchange")
        others = [item for item in direct if item.spec.get("name") != alternate]
        assert names(others, kind) == names(targets, kind) != set()


def test_permission_depends_on_user(each_stack: Recording) -> None:
    for permission in each_stack.of_kind("Permission"):
        assert permission.metadata["name"] in names(each_stack.dependencies_of(permission), "User")


STORES = {
    "scan-api": {"redis"},
    "scan-worker": {"redis"},
    "reward-worker": {"redis", "postgres"},
    "webhook-worker": {"redis"},
    "celery-beat": set(),
    "character": {"postgres"},
    "character-worker": {"postgres"},
    "users-worker": {"postgres"},
    "authz": {"redis"},
}


@pytest.mark.parametrize("service", STORES)
def test_app_depends_on_topology_user_and_stores(service: str, each_stack: Recording) -> None:
    needed = each_stack.dependencies_of(each_stack.one("Deployment", service))
    for kind in ("Queue", "Exchange", "Binding", "Policy"):
        assert names(needed, kind) == {resource.metadata["name"] for resource in each_stack.of_kind(kind)}, (
            f"the workload does not depend on every {kind}"
        )
    assert service in names(needed, "Permission")
    assert names(needed, "StatefulSet") >= STORES[service]


def job(stack: Recording, name: str) -> RecordedResource:
    (job,) = (resource for resource in stack.of_kind("Job") if resource.name == name)
    return job


@pytest.mark.parametrize("service", ["character", "character-worker", "users-worker"])
def test_database_clients_depend_on_migration(service: str, each_stack: Recording) -> None:
    assert job(each_stack, "character-migration") in each_stack.dependencies_of(each_stack.one("Deployment", service))


def test_migration_depends_on_database(each_stack: Recording) -> None:
    needed = each_stack.dependencies_of(job(each_stack, "character-migration"))
    assert "postgres" in names(needed, "StatefulSet")
    assert {"postgres"} == {
        resource.metadata["name"] for resource in needed if "password" in resource.inputs.get("data", {})
    }


def test_warm_up_depends_on_character(each_stack: Recording) -> None:
    assert "character" in names(each_stack.dependencies_of(job(each_stack, "character-warm-up")), "Deployment")


def test_reward_worker_depends_on_character(each_stack: Recording) -> None:
    needed = each_stack.dependencies_of(each_stack.one("Deployment", "reward-worker"))
    assert "character" in names(needed, "Deployment")
    assert job(each_stack, "character-warm-up") in needed


def test_beat_depends_on_reward_worker(each_stack: Recording) -> None:
    needed = each_stack.dependencies_of(each_stack.one("Deployment", "celery-beat"))
    assert "reward-worker" in names(needed, "Deployment")


def test_pod_depends_on_service_account(each_stack: Recording) -> None:
    for resource in (
        resource for kind in ("Deployment", "StatefulSet", "Job") for resource in each_stack.of_kind(kind)
    ):
        accounts = namespaced(each_stack.dependencies_of(resource), "ServiceAccount")
        account = resource.spec["template"]["spec"]["serviceAccountName"]
        assert (resource.metadata["namespace"], account) in accounts, (
            f"{resource.name} does not depend on its ServiceAccount"
        )


def test_pod_depends_on_services_it_calls(each_stack: Recording) -> None:
    checked = 0
    for resource in (resource for kind in ("Deployment", "Job") for resource in each_stack.of_kind(kind)):
        needed = each_stack.dependencies_of(resource)
        # The cluster operator creates the brokers' Service.
        known = namespaced(needed, "Service") | namespaced(needed, "RabbitmqCluster")
        for variable in resource.spec["template"]["spec"]["containers"][0].get("env", ()):
            # The API calls Character only for a user's own data, so neither waits for the other to start.
            if variable["name"].endswith("_HOST") and (resource.name, variable["name"]) != (
                "scan-api",
                "CHARACTER_HOST",
            ):
                name, namespace, suffix = variable["value"].split(".")
                assert (namespace, name) in known, (
                    f"{resource.name} does not depend on the Service in {variable['name']}"
                )
                assert suffix == "svc"
                checked += 1
    assert checked > 10


def test_namespaced_objects_depend_on_namespace(each_stack: Recording) -> None:
    for resource in each_stack.resources:
        namespace = resource.metadata.get("namespace")
        if namespace is not None:
            assert namespace in names(each_stack.dependencies_of(resource), "Namespace"), (
                f"{resource.name} does not depend on the namespace {namespace}"
            )
