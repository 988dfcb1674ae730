"""Tests ``Monitoring``, which installs prometheus-operator and Prometheus on a cluster that has neither."""

import functools
from dataclasses import replace
from typing import Any

import pytest
from eco2 import Monitoring, RabbitMQ, Resources

from infra.library.engine.errors import SettingsError
from tests.common.recording import Recording, record
from tests.common.stacks import PINNED, UNSET


@functools.cache
def record_monitoring() -> Recording:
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


def test_broker_monitors_wait_for_crds_and_are_selected() -> None:
    prometheus = record_monitoring().one("Prometheus", "prometheus", "metrics").spec
    assert prometheus["version"] == "v2.53.3"
    for kind, selector in (("ServiceMonitor", "serviceMonitorSelector"), ("PrometheusRule", "ruleSelector")):
        [resource] = record_monitoring().of_kind(kind)
        assert prometheus[selector] == {"matchLabels": {"release": resource.metadata["labels"]["release"]}}
        assert "prometheus-operator" in {
            resource.metadata.get("name") for resource in record_monitoring().dependencies_of(resource)
        }


def test_broker_does_not_wait_for_prometheus() -> None:
    needed = record_monitoring().dependencies_of(record_monitoring().one("RabbitmqCluster", "mq"))
    assert not [resource for resource in needed if resource.metadata.get("namespace") == "metrics"]


def test_prometheus_finds_pods_in_every_namespace_and_reads_no_secret() -> None:
    rules = record_monitoring().one("ClusterRole", "metrics-prometheus").inputs["rules"]
    assert {name for rule in rules for name in rule["resources"]} == {"pods", "services", "endpointslices"}
    assert {verb for rule in rules for verb in rule["verbs"]} == {"get", "list", "watch"}
    binding = record_monitoring().one("ClusterRoleBinding", "metrics-prometheus").inputs
    assert binding["roleRef"]["name"] == "metrics-prometheus"
    assert binding["subjects"] == [{"kind": "ServiceAccount", "name": "prometheus", "namespace": "metrics"}]


def test_prometheus_has_metrics_egress_and_no_ingress() -> None:
    spec = record_monitoring().one("NetworkPolicy", "prometheus", "metrics").spec
    [to_pods] = (rule for rule in spec["egress"] if rule["to"] == [{"namespaceSelector": {}}])
    assert [port["port"] for port in to_pods["ports"]] == [5555, 8000, 9000, 9187, 15692]
    assert "ingress" not in spec


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        ({"name": "Metrics"}, "name of Monitoring must be"),
        ({"storage": "10GB"}, "storage: '10GB' is not a Kubernetes quantity"),
        ({"retention_days": 0}, "retention_days must be 1 or more"),
        ({"metrics_ports": [70000]}, "metrics_ports must be a list of numbers"),
        ({"resources": Resources(cpu_request="a", cpu_limit="1", memory_request="1Gi", memory_limit="1Gi")}, "cpu_req"),
    ],
)
def test_invalid_monitoring_argument_is_rejected(arguments: dict[str, Any], says: str) -> None:
    options: dict[str, Any] = {"name": "metrics", "cluster": PINNED, **arguments}
    with pytest.raises(SettingsError, match=says):
        record(lambda: Monitoring(**options))
