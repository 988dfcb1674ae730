"""Tests that the arguments of ``RabbitMQ`` reach its objects and its attributes."""

import json
from dataclasses import replace

import pulumi
import pytest
from eco2 import Cluster, RabbitMQ, Resources

from infra.config.settings import load
from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.cluster import Images
from infra.library.kubernetes.manifests import digest
from infra.library.rabbitmq.cluster import amqp_port
from infra.library.rabbitmq.trust import BrokerTrust, BrokerTrustArgs
from infra.services.broker import declare_broker as declare_stack_broker
from tests.certificates import Authority
from tests.common.infra.rabbitmq import BROKER_LABELS, allowed_ingress, app, declare_broker
from tests.common.recording import Recording, record
from tests.common.stacks import CLUSTER_OPERATOR, PINNED, stack_config


@pytest.fixture(scope="module")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> str:
    return Authority.create(tmp_path_factory.mktemp("tls") / "ca").certificate.read_text()


@pytest.fixture(scope="module")
def custom(certificate: str) -> Recording:
    """Records a broker in which no argument has its default."""

    def program() -> None:
        cluster = Cluster(
            images=Images(pull_policy="Always"),
            storage_class="fast",
            priority_class="stores",
            prometheus_namespace="metrics",
        )
        broker = RabbitMQ(
            "mq",
            cluster=cluster,
            namespace="queues",
            replicas=5,
            storage="8Gi",
            resources=Resources(cpu_request="2", cpu_limit="3", memory_request="1Gi", memory_limit="4Gi"),
            plugins=["rabbitmq_stream", "rabbitmq_management"],
            additional_config="channel_max = 256",
            tls_secret="tls",
            tls_ca=certificate,
            delay_start_seconds=0,
            termination_grace_seconds=30,
            allowed_namespaces=[],
            install_operators=False,
        )
        broker.admit("neighbour", "queues", [])
        for name in ("host", "management_url", "secret_name"):
            pulumi.export(name, getattr(broker, name))

    return record(program)


def get_pod_override(stack: Recording) -> dict:
    [cluster] = stack.of_kind("RabbitmqCluster")
    return cluster.spec["override"]["statefulSet"]["spec"]["template"]["spec"]


def test_broker_arguments_reach_the_spec(custom: Recording) -> None:
    spec = custom.one("RabbitmqCluster", "mq", "queues").spec
    assert (spec["replicas"], spec["delayStartSeconds"], spec["terminationGracePeriodSeconds"]) == (5, 0, 30)
    assert spec["persistence"] == {"storage": "8Gi", "storageClassName": "fast"}
    sizes = {name: (values["cpu"], values["memory"]) for name, values in spec["resources"].items()}
    assert sizes == {"requests": ("2", "1Gi"), "limits": ("3", "4Gi")}
    assert spec["rabbitmq"]["additionalPlugins"] == ["rabbitmq_prometheus", "rabbitmq_management", "rabbitmq_stream"]
    lines = spec["rabbitmq"]["additionalConfig"].splitlines()
    assert {"channel_max = 256", f"disk_free_limit.absolute = {6 * 2**30}"} <= set(lines)


def test_broker_attributes_name_the_objects_of_the_operator(custom: Recording) -> None:
    assert custom.outputs == {
        "host": "mq.queues.svc",
        "management_url": "http://mq.queues.svc:15672/",
        "secret_name": "mq-default-user",
    }


def test_empty_allowed_namespaces_allows_no_other_namespace(custom: Recording) -> None:
    assert custom.one("RabbitmqCluster", "mq").metadata["annotations"]["rabbitmq.com/topology-allowed-namespaces"] == ""


def test_update_waits_until_every_broker_has_restarted(custom: Recording) -> None:
    cluster = custom.one("RabbitmqCluster", "mq")
    awaited = json.loads(cluster.metadata["annotations"]["pulumi.com/waitFor"])
    assert awaited == ["condition=AllReplicasReady", "condition=ReconcileSuccess"]
    assert cluster.update_timeout == "75m"


def test_disruption_budget_and_monitor_select_the_brokers(custom: Recording) -> None:
    assert custom.one("PodDisruptionBudget", "mq", "queues").spec["selector"] == {"matchLabels": BROKER_LABELS}
    [monitor] = custom.of_kind("ServiceMonitor")
    assert monitor.spec["selector"] == {"matchLabels": BROKER_LABELS}
    assert monitor.spec["namespaceSelector"] == {"matchNames": ["queues"]}
    assert [endpoint["port"] for endpoint in monitor.spec["endpoints"]] == ["prometheus"]


def test_broker_alerts_count_its_replicas(custom: Recording) -> None:
    [group] = custom.of_kind("PrometheusRule")[0].spec["groups"]
    expressions = {rule["alert"]: rule["expr"] for rule in group["rules"]}
    assert expressions["NoMajority"].endswith(" < 3")
    assert expressions["BrokerDown"].endswith(" < 5")


def test_tls_closes_plain_amqp_but_keeps_plain_metrics(custom: Recording) -> None:
    spec = custom.one("RabbitmqCluster", "mq").spec
    assert "listeners.tcp = none" in spec["rabbitmq"]["additionalConfig"].splitlines()
    [port] = spec["override"]["service"]["spec"]["ports"]
    assert port == {"name": "prometheus", "protocol": "TCP", "port": 15692, "targetPort": 15692}


def test_stack_with_tls_opens_the_tls_port(certificate: str) -> None:
    config = stack_config("dev", rabbitmqTlsSecret="tls", rabbitmqTlsCa=certificate)

    def program() -> None:
        loaded = load()
        pulumi.export("ports", [amqp_port(loaded.rabbitmq), declare_stack_broker(loaded).port])

    stack = record(program, config | {"eco2:rabbitmqOperators": "existing"})
    assert stack.outputs["ports"] == [5671, 5671]
    assert not stack.of_kind("Deployment"), "the operators exist already"


def test_stack_with_an_existing_broker_only_admits_its_clients(certificate: str) -> None:
    existing = {"rabbitmqExisting": "mq", "rabbitmqExistingNamespace": "infra", "rabbitmqExistingNetworkPolicies": True}
    config = stack_config("dev", rabbitmqTlsCa=certificate, **existing)
    stack = record(lambda: app("shop", declare_stack_broker(load())), config)
    assert not stack.of_kind("RabbitmqCluster")
    assert allowed_ingress(stack, "infra") == {("shop", 5671)}


def test_readiness_probe_uses_the_open_amqp_port(custom: Recording, dev: Recording) -> None:
    probes = [get_pod_override(stack)["containers"][0]["readinessProbe"] for stack in (custom, dev)]
    assert [probe["tcpSocket"]["port"] for probe in probes] == ["amqps", "amqp"]


def test_override_hardens_both_containers_of_the_operator(custom: Recording) -> None:
    pod = get_pod_override(custom)
    assert (pod["priorityClassName"], pod["securityContext"]["fsGroup"]) == ("stores", 0)
    containers = [*pod["initContainers"], *pod["containers"]]
    assert [container["name"] for container in containers] == ["setup-container", "rabbitmq"]
    for container in containers:
        assert container["imagePullPolicy"] == "Always"
        assert container["securityContext"]["allowPrivilegeEscalation"] is False


def test_broker_without_clients_accepts_only_peers_operator_and_prometheus(custom: Recording) -> None:
    peers = {("queues", port) for port in (4369, 6000, 25672, *range(35672, 35683))}
    assert allowed_ingress(custom, "queues") == {*peers, ("rabbitmq-system", 15672), ("metrics", 15692)}


@pytest.mark.parametrize(("tag", "legacy"), [("4.2.3", "true"), ("4.2.4", None), ("4.2", None), ("management", None)])
def test_only_an_old_image_gets_the_legacy_startup_probe(tag: str, legacy: str | None) -> None:
    cluster = record(lambda: declare_broker(image=f"rabbitmq:{tag}")).one("RabbitmqCluster", "mq")
    assert cluster.metadata["annotations"].get("rabbitmq.com/legacy-startup-probe") == legacy


def test_newer_operators_get_their_connections_and_a_password() -> None:
    settings = {}
    for operator, version in (("cluster", "2.22"), ("topology", "1.20")):
        file = CLUSTER_OPERATOR.with_name(f"{operator}-operator-{version}.yaml")
        settings |= {f"{operator}_manifest": str(file), f"{operator}_sha256": digest(file.read_bytes())}
    operators = replace(PINNED.operators, topology_webhooks=True, **settings)
    cluster = replace(PINNED, operators=operators, webhook_namespace="proxies")
    stack = record(lambda: app("shop", RabbitMQ("mq", cluster=cluster)))
    assert "rabbitmq-cluster-operator" in str(stack.one("NetworkPolicy", "rabbitmq").spec["ingress"])
    assert "password" in stack.one("Secret", "worker-user").inputs["data"]
    rules = [rule for policy in stack.of_kind("NetworkPolicy") for rule in policy.spec.get("ingress", ())]
    assert [port["port"] for rule in rules if "proxies" in str(rule["from"]) for port in rule["ports"]] == [9443] * 2


def test_brokers_of_one_cluster_need_the_same_operators() -> None:
    other = replace(PINNED, operators=replace(PINNED.operators, topology_webhooks=True))
    with pytest.raises(SettingsError, match="need the same operators"):
        record(lambda: (RabbitMQ("a", cluster=PINNED), RabbitMQ("b", cluster=other)))


def test_clients_of_an_existing_broker_wait_for_its_dependencies() -> None:
    def program() -> None:
        opts = pulumi.ResourceOptions(depends_on=[declare_broker()])
        app("shop", RabbitMQ.existing("mq", namespace="mq", opts=opts))

    stack = record(program)
    assert stack.one("RabbitmqCluster", "mq") in stack.dependencies_of(stack.of_kind("Vhost")[0])


def test_clients_of_an_existing_broker_wait_for_the_dependencies_of_its_parent() -> None:
    def program() -> None:
        after_broker = pulumi.ResourceOptions(depends_on=[declare_broker()])
        parent = pulumi.ComponentResource("my:own:Platform", "platform", None, after_broker)
        app("shop", RabbitMQ.existing("mq", namespace="mq", opts=pulumi.ResourceOptions(parent=parent)))

    stack = record(program)
    assert stack.one("RabbitmqCluster", "mq") in stack.dependencies_of(stack.of_kind("Vhost")[0])


def test_protect_option_covers_the_brokers_without_protect_data() -> None:
    stack = record(lambda: declare_broker(opts=pulumi.ResourceOptions(protect=True)))
    assert stack.one("RabbitmqCluster", "mq").protected


def test_existing_broker_needs_a_valid_ca() -> None:
    with pytest.raises(SettingsError, match="tls_ca is not a PEM certificate"):
        record(lambda: RabbitMQ.existing("mq", namespace="mq", tls_ca="ca.crt"))


def test_each_client_namespace_gets_the_ca(certificate: str, dev: Recording) -> None:
    args = BrokerTrustArgs(namespaces=["shop", "blog"], certificates=f"\ufeff{certificate}")
    stack = record(lambda: BrokerTrust("trust", args))
    for namespace in args.namespaces:
        assert stack.one("ConfigMap", "rabbitmq-ca", namespace).inputs["data"] == {"ca.crt": certificate}
    assert "rabbitmq-ca" not in {config_map.metadata["name"] for config_map in dev.of_kind("ConfigMap")}


def test_stack_settings_reach_the_broker(prod: Recording) -> None:
    config = stack_config("prod")
    spec = prod.one("RabbitmqCluster", "eco2-rabbitmq").spec
    assert spec["image"] == config["eco2:rabbitmqImage"]
    assert spec["persistence"] == {"storage": config["eco2:rabbitmqStorage"], "storageClassName": "gp3"}
    assert spec["terminationGracePeriodSeconds"] == config["eco2:rabbitmqTerminationGraceSeconds"]
    assert spec["delayStartSeconds"] == config["eco2:rabbitmqDelayStartSeconds"]


def test_broker_and_operators_keep_their_urns_of_the_first_release(dev: Recording) -> None:
    aliased = {resource.name for resource in dev.resources if resource.was_at_top_level}
    assert aliased >= {"eco2-rabbitmq", "cluster-operator", "topology-operator"}
