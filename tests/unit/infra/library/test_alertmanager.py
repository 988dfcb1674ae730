"""Tests Alertmanager's receivers, the secrecy of their URLs, and its pods' egress rules."""

import functools
import json
from base64 import b64decode
from dataclasses import replace
from typing import Any

import pulumi
import pytest
import yaml

from infra import AlertReceivers, Monitoring
from infra.config import settings
from infra.library.checks import SettingsError
from infra.library.kubernetes.flows import INTERNET
from tests.unit.conftest import PINNED, UNSET, Recording, record, run_stack, stack_config

TOKEN = "t0ken-of-the-receiver"
WEBHOOK = f"https://pager.example/{TOKEN}"
SLACK = f"https://hooks.slack.example/services/{TOKEN}"
PUBLIC = {"ipBlock": {"cidr": "0.0.0.0/0", "except": list(INTERNET.excluded)}}
CLUSTER = replace(
    PINNED,
    prometheus_manifest=UNSET["prometheusOperatorManifest"],
    prometheus_sha256=UNSET["prometheusOperatorManifestSha256"],
)


@functools.cache
def installed(replicas: int = 1, **receivers: Any) -> Recording:
    return record(
        lambda: Monitoring("monitoring", cluster=CLUSTER, receivers=AlertReceivers(**receivers), replicas=replicas)
    )


@pytest.fixture(params=["library", "eco2"])
def with_both(request: pytest.FixtureRequest) -> Recording:
    """Returns a stack with two receivers and two Alertmanager pods."""
    if request.param == "library":
        return installed(2, webhook_url=WEBHOOK, slack_url=SLACK)
    return run_stack("prod", alertWebhookUrl=WEBHOOK, alertSlackUrl=SLACK, highAvailability=True)


def files(stack: Recording) -> dict[str, str]:
    name = stack.one("Alertmanager", "alertmanager").spec["configSecret"]
    return {key: b64decode(value).decode() for key, value in stack.one("Secret", name).inputs["data"].items()}


def calls(stack: Recording) -> list[tuple[list[Any], list[int]]]:
    egress = stack.one("NetworkPolicy", "alertmanager").spec["egress"]
    return [(rule["to"], [port["port"] for port in rule["ports"]]) for rule in egress]


def test_without_a_receiver_there_is_nothing_of_alertmanager(built: Recording) -> None:
    assert not [one.name for one in built.made if "alertmanager" in one.name]
    assert "alerting" not in built.one("Prometheus", "prometheus").spec


def test_each_receiver_is_told_of_an_alert_and_of_its_end(with_both: Recording) -> None:
    found = files(with_both)
    configuration = yaml.safe_load(found["alertmanager.yaml"])
    [people] = configuration["receivers"]
    [webhook], [slack] = people["webhook_configs"], people["slack_configs"]
    assert configuration["route"]["receiver"] == people["name"]
    assert found[webhook["url_file"].rpartition("/")[2]] == WEBHOOK
    assert found[slack["api_url_file"].rpartition("/")[2]] == SLACK
    assert webhook["send_resolved"]
    assert slack["send_resolved"]


def test_the_urls_are_only_in_encrypted_values(with_both: Recording) -> None:
    assert with_both.one("Secret", "alertmanager").secrets
    assert TOKEN not in json.dumps([one.inputs for one in with_both.made] + [with_both.outputs], default=str)
    assert TOKEN not in repr(AlertReceivers(webhook_url=WEBHOOK, slack_url=SLACK))


def test_prometheus_finds_alertmanager_and_may_call_it(with_both: Recording) -> None:
    [wanted] = with_both.one("Prometheus", "prometheus").spec["alerting"]["alertmanagers"]
    service = with_both.one("Service", wanted["name"], wanted["namespace"]).spec
    [port] = (one["port"] for one in service["ports"] if one["name"] == wanted["port"])
    egress = with_both.one("NetworkPolicy", "prometheus").spec["egress"]
    [rule] = (one for one in egress if one["to"][0].get("podSelector") == {"matchLabels": service["selector"]})
    assert rule["ports"] == [{"protocol": "TCP", "port": port}]


def test_the_operator_knows_the_kind_before_it_is_needed(with_both: Recording) -> None:
    needed = {one.metadata.get("name") for one in with_both.needed_by(with_both.one("Alertmanager", "alertmanager"))}
    assert {"alertmanagers.monitoring.coreos.com", "prometheus-operator"} <= needed
    [operator] = with_both.one("Deployment", "prometheus-operator").spec["template"]["spec"]["containers"]
    assert "--alertmanager-instance-namespaces=monitoring" in operator["args"]


@pytest.mark.parametrize("kind", ["Prometheus", "Alertmanager"])
def test_two_pods_are_on_two_nodes_and_are_drained_in_turn(with_both: Recording, kind: str) -> None:
    spec = with_both.one(kind, kind.lower()).spec
    pods = {"matchLabels": spec["podMetadata"]["labels"]}
    assert spec["replicas"] == 2
    assert spec["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] == [
        {"labelSelector": pods, "topologyKey": "kubernetes.io/hostname"}
    ]
    assert with_both.one("PodDisruptionBudget", kind.lower()).spec["selector"] == pods


def test_two_alertmanagers_may_gossip_by_tcp_and_udp(with_both: Recording) -> None:
    spec = with_both.one("NetworkPolicy", "alertmanager").spec
    for way in ("ingress", "egress"):
        assert [{"protocol": one, "port": 9094} for one in ("TCP", "UDP")] in [rule["ports"] for rule in spec[way]]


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
def test_alertmanager_may_call_its_receivers_alone(receivers: dict[str, Any], allowed: list[Any]) -> None:
    assert calls(installed(**receivers)) == allowed


@pytest.mark.parametrize(
    ("receivers", "says"),
    [
        ({}, "needs a webhook_url or a slack_url"),
        ({"webhook_url": WEBHOOK, "ports": ()}, "ports must be numbers"),
        ({"webhook_url": WEBHOOK, "cidrs": "10.0.0.0/8"}, "cidrs must be ranges"),
        ({"webhook_url": WEBHOOK, "namespace": "Ops"}, "namespace must be"),
        ({"webhook_url": TOKEN}, "webhook_url must be a URL"),
        ({"slack_url": f"{SLACK}\n"}, "slack_url must be a URL"),
        ({"webhook_url": f"https://pager.example:{TOKEN}/"}, "webhook_url must be a URL"),
        ({"webhook_url": f"http://pager.example/{TOKEN}"}, r"a port \(80\) that Alertmanager may not call"),
        ({"webhook_url": f"https://10.1.2.3/{TOKEN}"}, "an address or a port"),
        ({"webhook_url": f"https://pager.ops.svc/{TOKEN}"}, "Set AlertReceivers' namespace"),
    ],
)
def test_a_receiver_that_could_get_no_alert_is_refused_without_its_token(receivers: dict[str, Any], says: str) -> None:
    with pytest.raises(SettingsError, match=says) as refused:
        installed(**receivers)
    assert TOKEN not in str(refused.value)


def test_a_stack_is_told_the_names_of_its_settings() -> None:
    with pytest.raises(SettingsError, match=r"alertWebhookUrl names .* alertReceiverCidrs and alertReceiverPorts"):
        run_stack("dev", alertWebhookUrl="http://10.1.2.3/")


def test_a_receiver_is_refused_beside_the_prometheus_of_the_cluster() -> None:
    with pytest.raises(SettingsError, match="add the receiver to the Alertmanager of the cluster's Prometheus"):
        record(settings.load, stack_config("dev", alertSlackUrl=SLACK, monitoringOperator=False))


def test_only_a_stack_with_a_receiver_needs_the_digest_of_alertmanager() -> None:
    by_tag = {"alertmanagerImage": "registry.example/alertmanager:1"}
    record(settings.load, stack_config("prod", **by_tag))
    with pytest.raises(SettingsError, match="alertmanagerImage"):
        record(settings.load, stack_config("prod", alertSlackUrl=SLACK, **by_tag))


def test_a_link_that_no_reader_can_open_is_warned_of(monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", told.append)
    for runbooks in ("https://docs.example/runbooks", "docs/runbooks.md"):
        cluster, receivers = replace(CLUSTER, runbooks=runbooks), AlertReceivers(slack_url=SLACK)
        record(functools.partial(Monitoring, "monitoring", cluster=cluster, receivers=receivers))
    [warning] = told
    assert "docs/runbooks.md" in warning
