"""Tests that ``cluster_from_config`` uses a project's settings, and the library's defaults for the rest."""

import re
from dataclasses import asdict, replace
from inspect import signature
from typing import Any

import pytest
from eco2 import Cluster, Images, Operators, PostgreSQL, RabbitMQ, Redis, cluster_from_config

from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.flows import DNS, Addresses, DnsServers, Pods
from infra.library.settings.keys import defaults
from tests.common.recording import record


def read(**given: Any) -> Cluster:
    found: list[Cluster] = []
    record(lambda: found.append(cluster_from_config()), {f"eco2:{key}": value for key, value in given.items()})
    return found[0]


def test_empty_config_gives_library_defaults() -> None:
    assert read() == Cluster()


def test_pulumi_yaml_matches_cluster_defaults() -> None:
    assert read(**defaults()) == Cluster(storage_class="gp3", node_domain="data", prometheus_namespace="monitoring")


@pytest.mark.parametrize(
    ("argument", "key"),
    [
        ("replicas", "rabbitmqReplicas"),
        ("storage", "rabbitmqStorage"),
        ("delay_start_seconds", "rabbitmqDelayStartSeconds"),
        ("termination_grace_seconds", "rabbitmqTerminationGraceSeconds"),
        ("operators_namespace", "rabbitmqOperatorsNamespace"),
    ],
)
def test_pulumi_yaml_matches_broker_defaults(argument: str, key: str) -> None:
    assert signature(RabbitMQ).parameters[argument].default == defaults()[key]


def test_cluster_fields_are_configurable() -> None:
    texts = (
        *("storageClass", "rabbitmqNodeDomain", "webhookNamespace", "kedaNamespace", "prometheusNamespace"),
        *("prometheusRelease", "alertRunbooks", "storePriorityClass"),
        *(key for key in defaults() if "OperatorManifest" in key),
    )
    cluster = read(
        **dict.fromkeys(texts, "own"),
        **{key: "own:1" for key in defaults() if key.endswith("Image")},
        imagePullPolicy="Never",
        protectData=False,
        production=True,
        workerSurge=False,
        topologyWebhooks=True,
        topologyOperatorVersion="1.20.1",
        prometheusVersion="2.53.3",
        alertmanagerVersion="0.27.0",
        kubernetesApiCidrs="10.0.0.1/32, 10.1.0.0/16",
        kubernetesApiPorts="8443",
        dnsPods="dns/app=coredns",
        dnsCidrs="169.254.20.10/32",
        dnsPorts="53,8053",
    )
    for configured, default in ((cluster, Cluster()), (cluster.images, Images()), (cluster.operators, Operators())):
        assert {name for name, value in asdict(configured).items() if value == asdict(default)[name]} <= {
            "prometheus_operator"
        }
    assert (cluster.api_cidrs, cluster.api_ports) == (("10.0.0.1/32", "10.1.0.0/16"), (8443,))
    peers = (Pods("dns", "coredns", (("app", "coredns"),)), Addresses(("169.254.20.10/32",)))
    assert cluster.dns == DnsServers(peers, (53, 8053))


def test_dns_setting_keeps_other_dns_defaults() -> None:
    assert read(dnsPorts="8053") == replace(Cluster(), dns=DnsServers((DNS,), (8053,)))


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("rabbitmqImage", "rabbitmq"),
        ("imagePullPolicy", "Sometimes"),
        ("kubernetesApiCidrs", ""),
        ("kubernetesApiPorts", "https"),
        ("dnsPods", "kube-dns"),
        ("dnsCidrs", "local"),
    ],
)
def test_invalid_setting_error_names_key(key: str, value: str) -> None:
    with pytest.raises(SettingsError, match=key):
        read(**{key: value})


@pytest.mark.parametrize(
    ("kind", "arguments", "message"),
    [
        (Cluster, {"api_cidrs": ()}, "api_cidrs must be a list"),
        (Cluster, {"api_cidrs": "10.0.0.0/8"}, "api_cidrs must be a list"),
        (Cluster, {"api_ports": 443}, "api_ports must be a list"),
        (Cluster, {"api_ports": (0,)}, "api_ports must be a list"),
        (Cluster, {"keda_namespace": "KEDA"}, "keda_namespace must be"),
        (Cluster, {"prometheus_version": "3"}, "prometheus_version must be"),
        (Images, {"redis": "redis:latest"}, "images.redis 'redis:latest' needs a tag"),
        (Images, {"pull_policy": "always"}, "images.pull_policy must be one of"),
    ],
)
def test_invalid_argument_error_names_argument(kind: type, arguments: dict[str, Any], message: str) -> None:
    with pytest.raises(SettingsError, match=re.escape(message)):
        kind(**arguments)


@pytest.mark.parametrize(
    "declare",
    [
        lambda **cluster: RabbitMQ("mq", install_operators=False, **cluster),
        lambda **cluster: PostgreSQL("db", install_operator=False, **cluster),
        lambda **cluster: Redis("cache", **cluster),
    ],
)
def test_component_without_cluster_uses_stack_settings(declare: Any) -> None:
    config = {"eco2:storageClass": "fast-disks"}
    assert "fast-disks" in str(record(declare, config).resources)
    assert "fast-disks" not in str(record(lambda: declare(cluster=Cluster()), config).resources)


def test_existing_broker_without_cluster_uses_stack_settings() -> None:
    found: list[RabbitMQ] = []
    record(lambda: found.append(RabbitMQ.existing("mq", namespace="mq")), {"eco2:storageClass": "fast-disks"})
    assert found[0].cluster == Cluster(storage_class="fast-disks")
