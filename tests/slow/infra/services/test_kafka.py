"""Tests the resources that ``eventBus kafka`` adds, and that other stacks are unaffected."""

from types import SimpleNamespace

import pulumi
import pytest

from app import topology
from app.settings import EventsWorkerSettings, OutboxSettings
from infra.library.engine.errors import SettingsError
from infra.services.broker import after
from tests.common.infra import variants
from tests.common.recording import RecordedResource, Recording, record
from tests.common.stacks import ROOT, run_stack

CONNECT_IMAGE = variants.KAFKA["kafkaConnectImage"]
CLIENTS = ("kafka-connect", "outbox", "events-worker")


@pytest.fixture
def own_kafka() -> Recording:
    """Returns a stack that runs its own Kafka brokers."""
    return run_stack("prod", **variants.KAFKA)


@pytest.fixture
def external_kafka() -> Recording:
    return run_stack("dev", **variants.SHARED_CLUSTER)


def strimzi_resources(stack: Recording) -> list[RecordedResource]:
    return [resource for resource in stack.resources if resource.type.startswith("kubernetes:kafka.strimzi.io/")]


def env(stack: Recording, name: str) -> dict[str, object]:
    [container] = stack.one("Deployment", name).spec["template"]["spec"]["containers"]
    return {entry["name"]: entry.get("value", entry.get("valueFrom")) for entry in container["env"]}


def secret(name: str, key: str) -> dict[str, object]:
    return {"secretKeyRef": {"name": name, "key": key}}


def acl_operations(stack: Recording, user: str) -> set[tuple[str, str]]:
    acls = stack.one("KafkaUser", user).spec["authorization"]["acls"]
    return {(acl["resource"]["name"], operation) for acl in acls for operation in acl["operations"]}


def test_rabbitmq_stack_has_no_kafka_resources(each_stack: Recording) -> None:
    assert not strimzi_resources(each_stack)
    assert "events" not in {resource.metadata["name"] for resource in each_stack.of_kind("Namespace")}
    assert "wal_level" not in each_stack.one("ConfigMap", "postgres", "postgres").inputs["data"]["postgresql.conf"]
    assert "EVENT_BUS" not in env(each_stack, "character") | env(each_stack, "reward-worker")


def test_producers_get_kafka_event_bus_setting(own_kafka: Recording) -> None:
    assert env(own_kafka, "character")["EVENT_BUS"] == env(own_kafka, "reward-worker")["EVENT_BUS"] == "kafka"


def test_postgres_enables_bounded_logical_wal_and_keeps_volume(own_kafka: Recording) -> None:
    settings = own_kafka.one("ConfigMap", "postgres").inputs["data"]["postgresql.conf"]
    assert "wal_level = 'logical'\nmax_slot_wal_keep_size = '1GB'\n" in settings
    before, after = (stack.one("StatefulSet", "postgres") for stack in (run_stack("prod"), own_kafka))
    assert before.spec["volumeClaimTemplates"] == after.spec["volumeClaimTemplates"]
    assert before.spec["template"]["metadata"] != after.spec["template"]["metadata"], (
        "PostgreSQL would not restart with the new settings"
    )


def test_kafka_topics_match_topology(own_kafka: Recording) -> None:
    topics = {resource.metadata["name"]: resource.spec for resource in own_kafka.of_kind("KafkaTopic")}
    assert {name: spec["partitions"] for name, spec in topics.items()} == {
        topic.name: topic.partitions for topic in topology.TOPICS
    }
    assert all(
        resource.metadata["labels"]["strimzi.io/cluster"] == "events" for resource in strimzi_resources(own_kafka)
    )


def test_strimzi_network_peers_match_flow_table(own_kafka: Recording) -> None:
    [listener] = own_kafka.one("Kafka", "events").spec["kafka"]["listeners"]
    rules = own_kafka.one("NetworkPolicy", "events-kafka").spec["ingress"]
    port = {"protocol": "TCP", "port": listener["port"]}
    allowed = [peer for rule in rules if port in rule["ports"] for peer in rule["from"]]
    assert len(allowed) == len(CLIENTS)
    assert sorted(listener["networkPolicyPeers"], key=str) == sorted(allowed, key=str)


@pytest.mark.parametrize(
    ("given", "versions"),
    [(variants.KAFKA, ("4.3.2", "4.3")), (variants.KAFKA_AND_BACKUP_ROLE, ("4.10.0", "4.3-IV0"))],
)
def test_kafka_and_metadata_versions_are_pinned(given: dict[str, str], versions: tuple) -> None:
    kafka = run_stack("prod", **given).one("Kafka", "events").spec["kafka"]
    assert (kafka["version"], kafka["metadataVersion"]) == versions


def test_kafka_data_is_protected_in_prod(own_kafka: Recording) -> None:
    protected = {resource.type.rpartition(":")[2] for resource in strimzi_resources(own_kafka) if resource.protected}
    assert protected == {"Kafka", "KafkaNodePool", "KafkaTopic"}


def test_kafka_users_have_least_privilege(own_kafka: Recording) -> None:
    assert {resource.metadata["name"] for resource in own_kafka.of_kind("KafkaUser")} == set(CLIENTS)
    assert acl_operations(own_kafka, "outbox") == {("scan.completed", "Describe"), ("reward.granted", "Describe")}
    read = {*topology.EVENT_GROUPS, "scan.completed", "reward.granted"}
    assert acl_operations(own_kafka, "events-worker") == {(name, "Read") for name in read}
    assert ("scan.completed", "Write") in acl_operations(own_kafka, "kafka-connect")
    assert ("scan.completed", "Read") not in acl_operations(own_kafka, "kafka-connect")


@pytest.mark.parametrize("client", CLIENTS)
def test_kafka_clients_use_mutual_tls(client: str, own_kafka: Recording) -> None:
    variables = env(own_kafka, client)
    assert variables["KAFKA_CA"] == secret("events-cluster-ca-cert", "ca.crt")
    assert variables["KAFKA_CERTIFICATE"] == secret(client, "user.crt")
    assert variables["KAFKA_KEY"] == secret(client, "user.key")


def test_external_kafka_needs_no_strimzi_and_is_reachable(external_kafka: Recording) -> None:
    assert not strimzi_resources(external_kafka)
    assert "KAFKA_CA" not in env(external_kafka, "events-worker")
    assert env(external_kafka, "kafka-connect")["BOOTSTRAP_SERVERS"] == "a.queues.svc:9092,b.queues.svc:9094"
    policies = {resource.metadata["name"]: resource for resource in external_kafka.of_kind("NetworkPolicy")}
    ports = {port["port"] for rule in policies["events-worker"].spec["egress"] for port in rule["ports"]}
    assert ports == {9092, 9094, 5432, 6379, 50051}


def test_external_kafka_tls_uses_given_secret() -> None:
    stack = run_stack("dev", eventBus="kafka", kafkaBootstrap="kafka.example:9093", kafkaSecret="mine")
    for client in CLIENTS:
        variables = env(stack, client)
        assert variables["KAFKA_CA"] == secret("mine", "ca.crt")
        assert variables["KAFKA_KEY"] == secret("mine", "user.key")
    assert env(stack, "kafka-connect")["CONNECT_PRODUCER_SECURITY_PROTOCOL"] == "SSL"


@pytest.mark.parametrize(("client", "settings"), [("outbox", OutboxSettings), ("events-worker", EventsWorkerSettings)])
def test_kafka_clients_get_required_settings(client: str, settings: type, own_kafka: Recording) -> None:
    needed = {name.upper() for name, field in settings.model_fields.items() if field.is_required()}
    assert needed <= set(env(own_kafka, client))


def test_high_availability_replicates_event_services() -> None:
    stack = run_stack("prod", **variants.KAFKA_AND_BACKUP_ROLE)
    for name in ("kafka-connect", "events-worker"):
        deployment = stack.one("Deployment", name).spec
        assert deployment["replicas"] == 2
        assert deployment["template"]["spec"]["topologySpreadConstraints"]
        assert stack.one("PodDisruptionBudget", name).spec["maxUnavailable"] == 1
    assert env(stack, "kafka-connect")["CONNECT_SCHEDULED_REBALANCE_MAX_DELAY_MS"] == "0"
    rules = stack.one("NetworkPolicy", "kafka-connect").spec["egress"]
    assert 8083 in {port["port"] for rule in rules for port in rule["ports"]}, (
        "Kafka Connect pods cannot reach each other"
    )
    tolerations = stack.one("Deployment", "outbox").spec["template"]["spec"]["tolerations"]
    assert {toleration["tolerationSeconds"] for toleration in tolerations} == {10}


def test_debezium_has_a_password_of_its_own(own_kafka: Recording) -> None:
    [debezium, postgres] = (own_kafka.one("Secret", name, "events") for name in ("debezium", "postgres"))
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
        ({"kafkaMetadataVersion": "4.10"}, "newer than kafkaVersion 4.3.2"),
        ({"kafkaSecret": "mine"}, "kafkaSecret needs kafkaBootstrap"),
        ({"awsClusterName": "c", "awsVpcId": "vpc-0000000e", "rdsInstanceClass": "db.m7g.large"}, "rdsInstanceClass"),
    ],
)
def test_invalid_kafka_settings_are_rejected(given: dict[str, object], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        run_stack("dev", **{"eventBus": "kafka", **given})


def test_documented_policy_for_a_consumer_selects_the_brokers_and_their_port(own_kafka: Recording) -> None:
    code = (ROOT / "docs" / "reference" / "stack.md").read_text().partition("```python")[2].partition("```")[0]

    def program() -> None:
        network = SimpleNamespace(policies=pulumi.ComponentResource("test:network:Network", "network"))
        exec(code, {"after": after, "network": network})

    [policy] = record(program).of_kind("NetworkPolicy")
    own = own_kafka.one("NetworkPolicy", "events-kafka", policy.metadata["namespace"])
    assert policy.spec["podSelector"] == own.spec["podSelector"]
    [rule] = policy.spec["ingress"]
    assert [set(peer) for peer in rule["from"]] == [{"namespaceSelector", "podSelector"}]
    [listener] = own_kafka.one("Kafka", "events").spec["kafka"]["listeners"]
    assert rule["ports"] == [{"port": listener["port"]}]
