"""Alerts are delivered: from a real fault through Prometheus and Alertmanager to a receiver."""

import json
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from app import topology
from lab.clients.shell import Shell
from lab.kubernetes.nodes import CONTROL
from tests.cluster.clients import Stack
from tests.cluster.docs_reader import DocsReader
from tests.cluster.monitoring import ALERT_URLS, ALERTING, RUNBOOKS, WEBHOOK, Prometheus, Receiver
from tests.cluster.outages import Lab
from tests.common.clients import wait_for

pytestmark = pytest.mark.long

ALERT = "QueueWithoutConsumers"
MESSAGE_SECONDS = 240
"""The alert is pending for a minute, and Alertmanager waits up to another minute to group similar alerts."""
SECOND_POD_SECONDS = 35
"""The second Alertmanager may get an alert 15 s after the first, and then waits 15 s to learn that it was sent."""


@pytest.fixture
def receiver() -> Iterator[Receiver]:
    with Receiver() as listening:
        yield listening


@pytest.fixture
def with_receivers(stack: Stack, tmp_path: Path) -> Iterator[None]:
    """Adds Alertmanager to the running stack, and removes it afterwards."""
    configured = stack.with_settings(tmp_path / "alerting.yaml", **ALERTING)
    for key, url in ALERT_URLS.items():
        configured.pulumi("config", "set", "--secret", f"eco2:{key}", url)
    try:
        configured.update()
        yield
    finally:
        stack.update()


@pytest.mark.prod
def test_stopped_workers_alert_fires_with_runbook_and_resolves(
    receiver: Receiver, with_receivers: None, lab: Lab, prometheus: Prometheus, docs_reader: DocsReader
) -> None:
    runbook = f"{RUNBOOKS}#{ALERT.lower()}"
    summary = f"{topology.VISION.queue} has no consumers"

    def in_slack() -> list[str]:
        return [
            attachment["text"]
            for attachment in receiver.in_slack(f"Critical: {ALERT}")
            if summary in attachment["text"]
        ]

    def by_webhook() -> list[dict[str, str]]:
        annotations = [alert["annotations"] for body in receiver.webhooks(ALERT, "firing") for alert in body["alerts"]]
        return [alert for alert in annotations if alert["summary"] == summary]

    with lab.without_workers():
        wait_for("both messages", lambda: in_slack() and by_webhook(), MESSAGE_SECONDS)
    assert by_webhook()[0]["runbook_url"] == runbook
    assert in_slack()[0].endswith(f"Runbook: {runbook}")
    wait_for(
        "both messages of its end",
        lambda: receiver.webhooks(ALERT, "resolved") and receiver.in_slack(f"Resolved: {ALERT}"),
        MESSAGE_SECONDS,
    )
    assert prometheus.values('sum(alertmanager_notifications_failed_total{job="alertmanager"})') == [0]
    logs = docs_reader("kubectl -n monitoring logs alertmanager-alertmanager-0")
    assert logs
    assert WEBHOOK not in logs


@pytest.fixture
def probe_alerts(shell: Shell) -> Iterator[None]:
    """Adds an alert that always fires, and one that fires when a Prometheus instance is down."""
    expressions = {"Always": "vector(1)", "HalfGone": 'count(up{job="prometheus"} == 1) < 2'}
    rules = [{"alert": name, "expr": expr} for name, expr in expressions.items()]
    manifest = {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "PrometheusRule",
        "metadata": {"name": "probes", "namespace": "monitoring", "labels": {"release": "prometheus"}},
        "spec": {"groups": [{"name": "probes", "rules": rules}]},
    }
    shell.kubectl("apply", "--filename=-", stdin=json.dumps(manifest))
    yield
    shell.kubectl("delete", "--filename=-", stdin=json.dumps(manifest))


def nodes_of(shell: Shell, component: str) -> set[str]:
    return {pod["spec"]["nodeName"] for pod in shell.ready_pods("monitoring", component)}


def node_with_both(shell: Shell) -> str:
    """Moves each Alertmanager to a node with a Prometheus, and returns such a node other than the control plane."""
    selector = {"matchLabels": {"app.kubernetes.io/component": "prometheus"}}
    terms = [{"labelSelector": selector, "topologyKey": "kubernetes.io/hostname"}]
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}
    # A lab volume would pin the pod to its current node.
    patch = {"spec": {"affinity": affinity, "storage": None}}
    shell.kubectl("-n", "monitoring", "patch", "alertmanager/alertmanager", "--type=merge", "-p", json.dumps(patch))

    def moved() -> list[str]:
        pods = shell.ready_pods("monitoring", "alertmanager")
        return [pod["spec"]["nodeName"] for pod in pods if "podAffinity" in pod["spec"]["affinity"]]

    wait_for("both Alertmanagers to have moved", lambda: len(moved()) == 2, MESSAGE_SECONDS, every_seconds=1)
    return min(set(moved()) - {CONTROL})


@pytest.mark.high_availability
def test_alertmanager_deduplicates_and_survives_node_failure(
    receiver: Receiver, probe_alerts: None, with_receivers: None, lab: Lab
) -> None:
    assert len(nodes_of(lab.shell, "prometheus")) == len(nodes_of(lab.shell, "alertmanager")) == 2
    wait_for("the first message", lambda: receiver.webhooks("Always", "firing"), MESSAGE_SECONDS)
    time.sleep(SECOND_POD_SECONDS)
    assert len(receiver.webhooks("Always", "firing")) == 1
    assert not receiver.webhooks("HalfGone", "firing")
    node = node_with_both(lab.shell)
    with lab.healthy_afterwards():
        lab.shell(sys.executable, "-m", "eco2", "lab", "node", "kill", node)
        try:
            wait_for("the message of the loss", lambda: receiver.webhooks("HalfGone", "firing"), MESSAGE_SECONDS)
        finally:
            lab.shell(sys.executable, "-m", "eco2", "lab", "node", "start", node)
