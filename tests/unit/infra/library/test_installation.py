"""Tests ``Monitoring``, which installs prometheus-operator and Prometheus on a cluster that has neither."""

import functools
from dataclasses import replace
from typing import Any

import pytest

from infra import Monitoring, RabbitMQ, Resources
from infra.library.checks import SettingsError
from tests.unit.conftest import PINNED, UNSET, Recording, record


@functools.cache
def installed() -> Recording:
    def program() -> None:
        cluster = replace(
            PINNED,
            prometheus_manifest=UNSET["prometheusOperatorManifest"],
            prometheus_sha256=UNSET["prometheusOperatorManifestSha256"],
            prometheus_release="ours",
            prometheus_version="2.53.3",
        )
        RabbitMQ("mq", cluster=Monitoring("metrics", cluster=cluster, metrics_ports=[8000]).cluster)

    return record(program)


def test_the_brokers_monitor_and_alerts_wait_for_their_definitions_and_are_taken_up() -> None:
    prometheus = installed().one("Prometheus", "prometheus", "metrics").spec
    assert prometheus["version"] == "v2.53.3"
    for kind, selector in (("ServiceMonitor", "serviceMonitorSelector"), ("PrometheusRule", "ruleSelector")):
        [made] = installed().of_kind(kind)
        assert prometheus[selector] == {"matchLabels": {"release": made.metadata["labels"]["release"]}}
        assert "prometheus-operator" in {one.metadata.get("name") for one in installed().needed_by(made)}


def test_the_broker_does_not_wait_for_prometheus() -> None:
    needed = installed().needed_by(installed().one("RabbitmqCluster", "mq"))
    assert not [one for one in needed if one.metadata.get("namespace") == "metrics"]


def test_prometheus_finds_pods_in_every_namespace_and_reads_no_secret() -> None:
    rules = installed().one("ClusterRole", "metrics-prometheus").inputs["rules"]
    assert {name for rule in rules for name in rule["resources"]} == {"pods", "services", "endpointslices"}
    assert {verb for rule in rules for verb in rule["verbs"]} == {"get", "list", "watch"}
    binding = installed().one("ClusterRoleBinding", "metrics-prometheus").inputs
    assert binding["roleRef"]["name"] == "metrics-prometheus"
    assert binding["subjects"] == [{"kind": "ServiceAccount", "name": "prometheus", "namespace": "metrics"}]


def test_prometheus_may_call_the_ports_of_metrics_in_every_namespace_and_nobody_may_call_it() -> None:
    spec = installed().one("NetworkPolicy", "prometheus", "metrics").spec
    [to_pods] = (rule for rule in spec["egress"] if rule["to"] == [{"namespaceSelector": {}}])
    assert [port["port"] for port in to_pods["ports"]] == [8000, 9000, 9187, 15692]
    assert "ingress" not in spec


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        ({"name": "Metrics"}, "name of Monitoring must be"),
        ({"storage": "10GB"}, "storage: '10GB' is not a Kubernetes quantity"),
        ({"retention_days": 0}, "retention_days must be 1 or more"),
        ({"metrics_ports": [70000]}, "metrics_ports must be numbers"),
        ({"resources": Resources(cpu_request="a", cpu_limit="1", memory_request="1Gi", memory_limit="1Gi")}, "cpu_req"),
    ],
)
def test_a_wrong_argument_is_refused_in_words(arguments: dict[str, Any], says: str) -> None:
    given: dict[str, Any] = {"name": "metrics", "cluster": PINNED, **arguments}
    with pytest.raises(SettingsError, match=says):
        record(lambda: Monitoring(**given))
