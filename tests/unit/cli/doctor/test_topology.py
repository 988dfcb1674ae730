"""Tests which differences doctor reports. tests/containers/test_vhost_commands.py compares with a real broker."""

import pytest

from eco2._cli.broker_pod import BrokerPod
from eco2._engine.kubectl import ClusterError
from tests.common.cli.deployed_cluster import BROKER, READY, DeployedCluster, ago
from tests.common.cli.deployed_topology import cluster, declare

__all__ = ["cluster"]

RESTART = "Run: kubectl -n operators rollout restart deploy/messaging-topology-operator"
ROUTE = {"source": "amq.topic", "destination": "orders"}
NEW_BROKER = {
    "vhosts": [{"name": "/"}],
    "users": [{"name": "default_user_1"}],
    "permissions": [{"user": "default_user_1", "vhost": "/"}],
    "exchanges": [{"name": "amq.rabbitmq.log", "vhost": "/"}],
    "queues": [],
}
"""What a broker exports after its first start."""


def test_missing_queue_is_reported_without_its_bindings(cluster: DeployedCluster) -> None:
    declare(cluster, "Queue", "orders", durable=True)
    declare(cluster, "Binding", "a", destinationType="queue", **ROUTE)
    cluster.failure("The vhost eco2 lacks the queue orders. ", RESTART)


def test_missing_vhost_is_reported_without_its_contents(cluster: DeployedCluster) -> None:
    declare(cluster, "Queue", "orders", durable=True, vhost="shop")
    cluster.failure("The broker rabbitmq/eco2-rabbitmq lacks the vhost shop. ", RESTART)


@pytest.mark.parametrize("vhost", ["eco2", "/"])
def test_empty_broker_is_one_finding_with_one_command(cluster: DeployedCluster, monkeypatch, vhost: str) -> None:
    declare(cluster, "Vhost", vhost.replace("/", "default"))["spec"]["name"] = vhost
    declare(cluster, "Queue", "orders", durable=True, vhost=vhost)
    declare(cluster, "User", "api")["status"]["username"] = "shop.api"
    cluster.queues.clear()
    cluster.definitions = NEW_BROKER
    cluster.stop("scan-api")

    def refuse(*_: object) -> None:
        raise ClusterError(f"Virtual host '{vhost}' does not exist")

    monkeypatch.setattr(BrokerPod, "list_queues", refuse)
    cluster.failure("The broker rabbitmq/eco2-rabbitmq is empty", "docs/runbooks.md#restore-an-empty-broker", RESTART)


@pytest.mark.parametrize("kept", [{"users": [{"name": "shop.api"}]}, {"queues": [{"name": "theirs", "vhost": "/"}]}])
def test_broker_with_a_declared_user_or_any_queue_is_not_empty(cluster: DeployedCluster, kept) -> None:
    declare(cluster, "Queue", "orders", durable=True)
    declare(cluster, "User", "api")["status"]["username"] = "shop.api"
    cluster.definitions = NEW_BROKER | kept
    cluster.failure("The broker rabbitmq/eco2-rabbitmq lacks ", "the vhost eco2")


def test_new_broker_is_not_reported_as_empty_before_the_operator_declares(cluster: DeployedCluster) -> None:
    queue = declare(cluster, "Queue", "orders", durable=True)
    queue["status"] = {}
    queue["metadata"]["creationTimestamp"] = ago(1)
    cluster.definitions = NEW_BROKER
    [line] = cluster.problems()
    assert "still declaring" in line


@pytest.mark.parametrize("spec", [{"durable": False}, {"autoDelete": True}, {"arguments": {"x-expires": 1}}])
def test_temporary_queue_and_its_binding_may_be_missing(cluster: DeployedCluster, spec) -> None:
    declare(cluster, "Queue", "orders", **{"durable": True} | spec)
    declare(cluster, "Binding", "a", destinationType="queue", **ROUTE)
    assert cluster.problems() == []


def test_objects_and_subscriptions_of_others_are_ignored(cluster: DeployedCluster) -> None:
    cluster.add("Queue", "rabbitmq/theirs", {"name": "theirs", "vhost": "eco2", "durable": True, **BROKER}, READY)
    binding = {"vhost": "eco2", "destination_type": "queue", "routing_key": "#", "arguments": {}, **ROUTE}
    cluster.definitions["bindings"] = [binding]
    assert cluster.problems() == []


def test_undeclared_binding_is_a_warning_unless_a_client_may_create_it(cluster: DeployedCluster) -> None:
    declare(cluster, "Queue", "orders", durable=True, vhost="/")
    cluster.queues["orders"] = {"name": "orders"}
    binding = {"vhost": "/", "destination_type": "queue", "routing_key": "#", "arguments": {}, **ROUTE}
    cluster.definitions["bindings"] = [binding]
    [line] = cluster.problems()
    assert line.startswith("warning topology: The vhost / has the binding amq.topic -> orders (#)")
    rights = {"read": "^amq.topic$", "write": "^orders$"}
    cluster.add("Permission", "rabbitmq/api", {"user": "api", "vhost": "/", "permissions": rights, **BROKER}, READY)
    assert cluster.problems() == []


@pytest.mark.parametrize(
    ("kind", "arguments"),
    [
        ("Queue", {"x-message-ttl": 1000, "x-dead-letter-exchange": "gone"}),
        ("Exchange", {"alternate-exchange": "gone"}),
    ],
)
def test_undeclared_argument_is_a_warning(cluster: DeployedCluster, kind: str, arguments: dict) -> None:
    declare(cluster, kind, "orders", durable=True, vhost="/")
    entry = {"name": "orders", "vhost": "/", "type": "quorum", "durable": True, "auto_delete": False}
    cluster.definitions[f"{kind.lower()}s"] = [entry | {"arguments": {"x-queue-type": "quorum"}}]
    assert cluster.problems() == []
    cluster.definitions[f"{kind.lower()}s"] = [entry | {"arguments": arguments}]
    [line] = cluster.problems()
    assert line.startswith(f"warning topology: The vhost / has undeclared arguments on the {kind.lower()} orders (")
    assert all(f"{name} is " in line for name in arguments)


@pytest.mark.parametrize("kind", ["policy", "operator policy"])
def test_undeclared_policy_is_a_warning_if_it_can_drop_messages(cluster: DeployedCluster, kind: str) -> None:
    declare(cluster, "Queue", "orders", durable=True, vhost="/")
    cluster.queues["orders"] = {"name": "orders", "policy": "all", "operator_policy": ""}
    place = {"name": "all", "vhost": "/"}
    body = {"pattern": ".*", "apply-to": "queues", "priority": 0}
    for definition, count in (({"queue-version": 2}, 0), ({"message-ttl": 1000}, 1)):
        body["definition"] = definition
        cluster.queues["orders"]["effective_policy_definition"] = definition
        parameter = {**place, "component": "operator_policy", "value": body}
        cluster.definitions |= {"policies": [place | body]} if kind == "policy" else {"parameters": [parameter]}
        assert [f"the undeclared {kind} all (message-ttl)" in line for line in cluster.problems()] == [True] * count


def test_changed_permissions_are_reported(cluster: DeployedCluster) -> None:
    declare(cluster, "User", "api")["status"]["username"] = "shop.api"
    declare(cluster, "Permission", "api", userReference={"name": "api"}, permissions={"read": "^a$"})
    cluster.definitions["users"] = [{"name": "shop.api", "password_hash": "secret"}]
    rights = {"configure": "", "write": "", "read": ".*"}
    cluster.definitions["permissions"] = [{"user": "shop.api", "vhost": "eco2", **rights}]
    cluster.failure('the permissions of shop.api (read is ".*" instead of "^a$")', RESTART)


@pytest.mark.parametrize("metadata", [{"generation": 2}, {"generation": 1, "deletionTimestamp": ago(1)}])
def test_change_that_the_operator_has_not_handled_is_no_difference(cluster: DeployedCluster, metadata) -> None:
    queue = declare(cluster, "Queue", "orders", durable=True)
    queue["status"]["observedGeneration"] = 1
    queue["metadata"] |= metadata
    [line] = cluster.problems()
    assert line.startswith("warning topology: The operator is still declaring or deleting 1 of")


def test_each_reason_of_the_operator_is_reported_once(cluster: DeployedCluster) -> None:
    for name, message in {"a": "401 Unauthorized", "b": "inequivalent arg", "c": "inequivalent arg"}.items():
        refusal = {"type": "Ready", "status": "False", "message": message}
        declare(cluster, "Queue", name, durable=True)["status"] = {"conditions": [refusal]}
    declare(cluster, "Binding", "d")["status"] = {}
    denied, refused, ignored = cluster.problems()
    assert "set_permissions -p eco2" in denied
    assert "Queue rabbitmq/b (and 1 more) is not ready" in refused
    assert "inequivalent arg. Run: kubectl -n rabbitmq describe queue.rabbitmq.com b" in refused
    assert "has not reported a status" in ignored


def test_unreadable_export_is_a_warning_that_does_not_quote_it(cluster: DeployedCluster, monkeypatch) -> None:
    run = cluster.run
    monkeypatch.setattr(cluster, "run", lambda *words: '{"secret' if "export_definitions" in words else run(*words))
    [line] = cluster.problems()
    assert "warning topology: rabbitmq/eco2-rabbitmq could not be compared" in line
    assert "secret" not in line


def test_missing_vhost_limit_is_reported(cluster: DeployedCluster) -> None:
    declare(cluster, "Vhost", "eco2", limits={"connections": 5, "queues": 9})
    parameter = {"component": "vhost-limits", "name": "limits", "vhost": "eco2", "value": {"max-queues": 9}}
    cluster.definitions = cluster.definitions | {"parameters": [parameter]}
    cluster.failure("differs in the vhost eco2 (max-connections is unset instead of 5)", RESTART)
