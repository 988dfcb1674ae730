"""Tests the resources that ``eventBus kafka`` adds, and that other stacks are unaffected."""

import pytest

from app import topology
from app.settings import EventsWorkerSettings, OutboxSettings
from infra.library.checks import SettingsError
from tests.unit.conftest import Made, Recording, run_stack

CONNECT_IMAGE = f"registry.example/connect:1@sha256:{'1' * 64}"
CLIENTS = ("kafka-connect", "outbox", "events-worker")


@pytest.fixture
def own() -> Recording:
    """Returns a stack that runs its own Kafka brokers."""
    return run_stack("prod", eventBus="kafka", kafkaConnectImage=CONNECT_IMAGE)


@pytest.fixture
def elsewhere() -> Recording:
    return run_stack("dev", eventBus="kafka", kafkaBootstrap="a.queues.svc:9092,b.queues.svc:9094")


def of_strimzi(stack: Recording) -> list[Made]:
    return [made for made in stack.made if made.type.startswith("kubernetes:kafka.strimzi.io/")]


def env(stack: Recording, name: str) -> dict[str, object]:
    [container] = stack.one("Deployment", name).spec["template"]["spec"]["containers"]
    return {entry["name"]: entry.get("value", entry.get("valueFrom")) for entry in container["env"]}


def secret(name: str, key: str) -> dict[str, object]:
    return {"secretKeyRef": {"name": name, "key": key}}


def rights(stack: Recording, user: str) -> set[tuple[str, str]]:
    acls = stack.one("KafkaUser", user).spec["authorization"]["acls"]
    return {(acl["resource"]["name"], operation) for acl in acls for operation in acl["operations"]}


def test_a_stack_by_rabbitmq_has_nothing_of_it(built: Recording) -> None:
    assert not of_strimzi(built)
    assert "events" not in {made.metadata["name"] for made in built.of_kind("Namespace")}
    assert "wal_level" not in built.one("ConfigMap", "postgres", "postgres").inputs["data"]["postgresql.conf"]
    assert "EVENT_BUS" not in env(built, "character") | env(built, "reward-worker")


def test_who_makes_events_knows_that_they_go_by_kafka(own: Recording) -> None:
    assert env(own, "character")["EVENT_BUS"] == env(own, "reward-worker")["EVENT_BUS"] == "kafka"


def test_postgresql_keeps_its_log_for_debezium_within_bounds_and_keeps_its_volume(own: Recording) -> None:
    settings = own.one("ConfigMap", "postgres").inputs["data"]["postgresql.conf"]
    assert "wal_level = 'logical'\nmax_slot_wal_keep_size = '1GB'\n" in settings
    before, after = (stack.one("StatefulSet", "postgres") for stack in (run_stack("prod"), own))
    assert before.spec["volumeClaimTemplates"] == after.spec["volumeClaimTemplates"]
    assert before.spec["template"]["metadata"] != after.spec["template"]["metadata"], "nobody reads the new settings"


def test_strimzi_is_asked_for_the_topics_of_the_application(own: Recording) -> None:
    topics = {made.metadata["name"]: made.spec for made in own.of_kind("KafkaTopic")}
    assert {name: spec["partitions"] for name, spec in topics.items()} == {
        topic.name: topic.partitions for topic in topology.TOPICS
    }
    assert all(made.metadata["labels"]["strimzi.io/cluster"] == "events" for made in of_strimzi(own))


def test_the_policy_of_strimzi_lets_in_whom_the_table_of_flows_does(own: Recording) -> None:
    [listener] = own.one("Kafka", "events").spec["kafka"]["listeners"]
    rules = own.one("NetworkPolicy", "events-kafka").spec["ingress"]
    port = {"protocol": "TCP", "port": listener["port"]}
    allowed = [peer for rule in rules if port in rule["ports"] for peer in rule["from"]]
    assert len(allowed) == len(CLIENTS)
    assert sorted(listener["networkPolicyPeers"], key=str) == sorted(allowed, key=str)


@pytest.mark.parametrize(
    ("given", "versions"),
    [({}, ("4.3.1", "4.3")), ({"kafkaVersion": "4.10.0", "kafkaMetadataVersion": "4.3-IV0"}, ("4.10.0", "4.3-IV0"))],
)
def test_an_update_of_strimzi_changes_neither_brokers_nor_metadata(given: dict[str, str], versions: tuple) -> None:
    kafka = run_stack("dev", eventBus="kafka", **given).one("Kafka", "events").spec["kafka"]
    assert (kafka["version"], kafka["metadataVersion"]) == versions


def test_what_holds_events_is_protected_in_production(own: Recording) -> None:
    protected = {made.type.rpartition(":")[2] for made in of_strimzi(own) if made.protected}
    assert protected == {"Kafka", "KafkaNodePool", "KafkaTopic"}


def test_each_client_has_an_account_with_the_rights_that_it_uses(own: Recording) -> None:
    assert {made.metadata["name"] for made in own.of_kind("KafkaUser")} == set(CLIENTS)
    assert rights(own, "outbox") == {("scan.completed", "Describe"), ("reward.granted", "Describe")}
    read = {*topology.EVENT_GROUPS, "scan.completed", "reward.granted"}
    assert rights(own, "events-worker") == {(name, "Read") for name in read}
    assert ("scan.completed", "Write") in rights(own, "kafka-connect")
    assert ("scan.completed", "Read") not in rights(own, "kafka-connect")


@pytest.mark.parametrize("client", CLIENTS)
def test_a_client_knows_the_brokers_by_their_authority_and_is_known_by_its_own_certificate(
    client: str, own: Recording
) -> None:
    given = env(own, client)
    assert given["KAFKA_CA"] == secret("events-cluster-ca-cert", "ca.crt")
    assert given["KAFKA_CERTIFICATE"] == secret(client, "user.crt")
    assert given["KAFKA_KEY"] == secret(client, "user.key")


def test_a_kafka_that_is_there_needs_no_strimzi_and_is_reached_at_each_address(elsewhere: Recording) -> None:
    assert not of_strimzi(elsewhere)
    assert "KAFKA_CA" not in env(elsewhere, "events-worker")
    assert env(elsewhere, "kafka-connect")["BOOTSTRAP_SERVERS"] == "a.queues.svc:9092,b.queues.svc:9094"
    policies = {made.metadata["name"]: made for made in elsewhere.of_kind("NetworkPolicy")}
    ports = {port["port"] for rule in policies["events-worker"].spec["egress"] for port in rule["ports"]}
    assert ports == {9092, 9094, 5432, 6379, 50051}


def test_clients_of_a_kafka_with_tls_use_the_secret_that_they_are_told() -> None:
    stack = run_stack("dev", eventBus="kafka", kafkaBootstrap="kafka.example:9093", kafkaSecret="mine")
    for client in CLIENTS:
        given = env(stack, client)
        assert given["KAFKA_CA"] == secret("mine", "ca.crt")
        assert given["KAFKA_KEY"] == secret("mine", "user.key")
    assert env(stack, "kafka-connect")["CONNECT_PRODUCER_SECURITY_PROTOCOL"] == "SSL"


@pytest.mark.parametrize(("client", "settings"), [("outbox", OutboxSettings), ("events-worker", EventsWorkerSettings)])
def test_the_application_is_given_all_settings_that_it_needs(client: str, settings: type, own: Recording) -> None:
    needed = {name.upper() for name, field in settings.model_fields.items() if field.is_required()}
    assert needed <= set(env(own, client))


def test_with_high_availability_no_node_takes_the_events_along() -> None:
    stack = run_stack("prod", eventBus="kafka", kafkaConnectImage=CONNECT_IMAGE, highAvailability=True)
    for name in ("kafka-connect", "events-worker"):
        deployment = stack.one("Deployment", name).spec
        assert deployment["replicas"] == 2
        assert deployment["template"]["spec"]["topologySpreadConstraints"]
        assert stack.one("PodDisruptionBudget", name).spec["maxUnavailable"] == 1
    assert env(stack, "kafka-connect")["CONNECT_SCHEDULED_REBALANCE_MAX_DELAY_MS"] == "0"
    rules = stack.one("NetworkPolicy", "kafka-connect").spec["egress"]
    assert 8083 in {port["port"] for rule in rules for port in rule["ports"]}, "one could pass no request to the other"
    tolerations = stack.one("Deployment", "outbox").spec["template"]["spec"]["tolerations"]
    assert {toleration["tolerationSeconds"] for toleration in tolerations} == {10}


def test_debezium_has_a_password_of_its_own(own: Recording) -> None:
    [debezium, postgres] = (own.one("Secret", name, "events") for name in ("debezium", "postgres"))
    assert debezium.secrets == {"data"}
    assert debezium.inputs["data"]["password"] != postgres.inputs["data"]["password"]


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"eventBus": "nats"}, "eventBus must be one of rabbitmq, kafka"),
        ({"kafkaReplicas": 2}, r"kafkaReplicas must be odd \(got 2\).*Use 3"),
        ({"kafkaBootstrap": "kafka"}, "servers such as kafka.kafka.svc:9092"),
        ({"kafkaBootstrap": "http://kafka:9092"}, "servers such as"),
        ({"kafkaVersion": "4.3"}, "kafkaVersion must be a full version"),
        ({"kafkaMetadataVersion": "4.3.1"}, "a format such as 4.2"),
        ({"kafkaMetadataVersion": "4.10"}, "newer than kafkaVersion 4.3.1"),
        ({"kafkaSecret": "mine"}, "kafkaSecret needs kafkaBootstrap"),
        ({"awsClusterName": "c", "awsVpcId": "vpc-0000000e", "rdsInstanceClass": "db.m7g.large"}, "rdsInstanceClass"),
    ],
)
def test_what_cannot_work_is_refused_with_its_reason(given: dict[str, object], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        run_stack("dev", **{"eventBus": "kafka", **given})
