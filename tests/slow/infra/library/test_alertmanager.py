"""Tests Alertmanager's receivers, the secrecy of their URLs, and its pods' egress rules."""

import functools
import json
from base64 import b64decode
from dataclasses import replace
from typing import Any

import pulumi
import pytest
import yaml
from eco2 import AlertReceivers, Monitoring

from infra.config import settings
from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.flows import INTERNET
from tests.common.infra import variants
from tests.common.recording import Recording, record
from tests.common.stacks import PINNED, UNSET, run_stack, stack_config

TOKEN = variants.RECEIVER_TOKEN
WEBHOOK = f"https://pager.example/{TOKEN}"
SLACK = f"https://hooks.slack.example/services/{TOKEN}"
PUBLIC = {"ipBlock": {"cidr": "0.0.0.0/0", "except": list(INTERNET.excluded)}}
CLUSTER = replace(
    PINNED,
    prometheus_manifest=UNSET["prometheusOperatorManifest"],
    prometheus_sha256=UNSET["prometheusOperatorManifestSha256"],
)


@functools.cache
def record_monitoring(replicas: int = 1, **receivers: Any) -> Recording:
    return record(
        lambda: Monitoring("monitoring", cluster=CLUSTER, receivers=AlertReceivers(**receivers), replicas=replicas)
    )


@pytest.fixture(params=["library", "eco2"])
def both_receivers(request: pytest.FixtureRequest) -> Recording:
    """Returns a stack with two receivers and two Alertmanager pods."""
    if request.param == "library":
        return record_monitoring(2, webhook_url=WEBHOOK, slack_url=SLACK)
    return run_stack("prod", **variants.HIGH_AVAILABILITY_WITH_EXTRAS)


def files(stack: Recording) -> dict[str, str]:
    name = stack.one("Alertmanager", "alertmanager").spec["configSecret"]
    return {key: b64decode(value).decode() for key, value in stack.one("Secret", name).inputs["data"].items()}


def egress_rules(stack: Recording) -> list[tuple[list[Any], list[int]]]:
    egress = stack.one("NetworkPolicy", "alertmanager").spec["egress"]
    return [(rule["to"], [port["port"] for port in rule["ports"]]) for rule in egress]


def test_alertmanager_is_omitted_without_receiver(each_stack: Recording) -> None:
    assert not [resource.name for resource in each_stack.resources if "alertmanager" in resource.name]
    assert "alerting" not in each_stack.one("Prometheus", "prometheus").spec


def test_receivers_get_firing_and_resolved_alerts(both_receivers: Recording) -> None:
    found = files(both_receivers)
    configuration = yaml.safe_load(found["alertmanager.yaml"])
    [receiver] = configuration["receivers"]
    [webhook], [slack] = receiver["webhook_configs"], receiver["slack_configs"]
    assert configuration["route"]["receiver"] == receiver["name"]
    assert found[webhook["url_file"].rpartition("/")[2]] == WEBHOOK
    assert found[slack["api_url_file"].rpartition("/")[2]] == SLACK
    assert webhook["send_resolved"]
    assert slack["send_resolved"]


def test_receiver_urls_are_secret(both_receivers: Recording) -> None:
    assert both_receivers.one("Secret", "alertmanager").secrets
    assert TOKEN not in json.dumps(
        [resource.inputs for resource in both_receivers.resources] + [both_receivers.outputs], default=str
    )
    assert TOKEN not in repr(AlertReceivers(webhook_url=WEBHOOK, slack_url=SLACK))


def test_prometheus_can_reach_alertmanager(both_receivers: Recording) -> None:
    [wanted] = both_receivers.one("Prometheus", "prometheus").spec["alerting"]["alertmanagers"]
    service = both_receivers.one("Service", wanted["name"], wanted["namespace"]).spec
    [port] = (entry["port"] for entry in service["ports"] if entry["name"] == wanted["port"])
    egress = both_receivers.one("NetworkPolicy", "prometheus").spec["egress"]
    [rule] = (rule for rule in egress if rule["to"][0].get("podSelector") == {"matchLabels": service["selector"]})
    assert rule["ports"] == [{"protocol": "TCP", "port": port}]


def test_alertmanager_depends_on_crd_and_operator(both_receivers: Recording) -> None:
    needed = {
        resource.metadata.get("name")
        for resource in both_receivers.dependencies_of(both_receivers.one("Alertmanager", "alertmanager"))
    }
    assert {"alertmanagers.monitoring.coreos.com", "prometheus-operator"} <= needed
    [operator] = both_receivers.one("Deployment", "prometheus-operator").spec["template"]["spec"]["containers"]
    assert "--alertmanager-instance-namespaces=monitoring" in operator["args"]


@pytest.mark.parametrize("kind", ["Prometheus", "Alertmanager"])
def test_replicas_have_anti_affinity_and_disruption_budget(both_receivers: Recording, kind: str) -> None:
    spec = both_receivers.one(kind, kind.lower()).spec
    pods = {"matchLabels": spec["podMetadata"]["labels"]}
    assert spec["replicas"] == 2
    assert spec["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] == [
        {"labelSelector": pods, "topologyKey": "kubernetes.io/hostname"}
    ]
    assert both_receivers.one("PodDisruptionBudget", kind.lower()).spec["selector"] == pods


def test_two_alertmanagers_may_gossip_by_tcp_and_udp(both_receivers: Recording) -> None:
    spec = both_receivers.one("NetworkPolicy", "alertmanager").spec
    for direction in ("ingress", "egress"):
        assert [{"protocol": protocol, "port": 9094} for protocol in ("TCP", "UDP")] in [
            rule["ports"] for rule in spec[direction]
        ]


@pytest.mark.parametrize(
    ("receivers", "allowed"),
    [
        ({"slack_url": SLACK}, [([PUBLIC], [443])]),
        (
            {"webhook_url": "http://10.1.2.3:8080/", "cidrs": ("10.1.2.3/32",), "ports": (8080,)},
            [([{"ipBlock": {"cidr": "10.1.2.3/32"}}], [8080])],
        ),
        (
            {"webhook_url": "http://pager.ops.svc/", "slack_url": SLACK, "namespace": "ops", "ports": (8080,)},
            [
                ([{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "ops"}}}], [8080]),
                ([PUBLIC], [443]),
            ],
        ),
    ],
)
def test_alertmanager_egress_allows_only_receivers(receivers: dict[str, Any], allowed: list[Any]) -> None:
    assert egress_rules(record_monitoring(**receivers)) == allowed


@pytest.mark.parametrize(
    ("receivers", "says"),
    [
        ({}, "needs a webhook_url or a slack_url"),
        ({"webhook_url": WEBHOOK, "ports": ()}, "ports must be a list of numbers"),
        ({"webhook_url": WEBHOOK, "cidrs": "10.0.0.0/8"}, "cidrs must be a list of ranges"),
        ({"webhook_url": WEBHOOK, "namespace": "Ops"}, "namespace must be"),
        ({"webhook_url": TOKEN}, "webhook_url must be a URL"),
        ({"slack_url": f"{SLACK}\n"}, "slack_url must be a URL"),
        ({"webhook_url": f"https://pager.example:{TOKEN}/"}, "webhook_url must be a URL"),
        ({"webhook_url": f"http://pager.example/{TOKEN}"}, r"a port \(80\) that Alertmanager may not call"),
        ({"webhook_url": f"https://10.1.2.3/{TOKEN}"}, "an address or a port"),
        ({"webhook_url": f"https://pager.ops.svc/{TOKEN}"}, "Set AlertReceivers' namespace"),
    ],
)
def test_invalid_receiver_is_rejected_without_leaking_token(receivers: dict[str, Any], says: str) -> None:
    with pytest.raises(SettingsError, match=says) as refused:
        record_monitoring(**receivers)
    assert TOKEN not in str(refused.value)


def test_receiver_error_names_stack_settings() -> None:
    with pytest.raises(SettingsError, match=r"alertWebhookUrl names .* alertReceiverCidrs and alertReceiverPorts"):
        run_stack("dev", alertWebhookUrl="http://10.1.2.3/")


def test_receiver_is_rejected_with_existing_prometheus() -> None:
    with pytest.raises(SettingsError, match="add the receiver to the Alertmanager of the cluster's Prometheus"):
        record(settings.load, stack_config("dev", alertSlackUrl=SLACK, monitoringOperator=False))


def test_alertmanager_digest_is_required_only_with_receiver() -> None:
    by_tag = {"alertmanagerImage": "registry.example/alertmanager:1"}
    record(settings.load, stack_config("prod", **by_tag))
    with pytest.raises(SettingsError, match="alertmanagerImage"):
        record(settings.load, stack_config("prod", alertSlackUrl=SLACK, **by_tag))


def test_relative_runbook_link_gets_warning(monkeypatch: pytest.MonkeyPatch) -> None:
    warnings: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    for runbooks in ("https://docs.example/runbooks", "docs/runbooks.md"):
        cluster = replace(CLUSTER, runbooks=runbooks)
        receivers = AlertReceivers(slack_url=SLACK)
        record(functools.partial(Monitoring, "monitoring", cluster=cluster, receivers=receivers))
    [warning] = warnings
    assert "docs/runbooks.md" in warning
