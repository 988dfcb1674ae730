"""An alert reaches somebody: from a real fault through Prometheus and Alertmanager to a receiver."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from app import topology
from tests.cluster.clients import Stack
from tests.cluster.monitoring import ALERTING, RUNBOOKS, WEBHOOK, Prometheus, Receiver
from tests.cluster.outages import Lab
from tests.common.clients import wait_for

pytestmark = pytest.mark.long

ALERT = "QueueWithoutConsumers"
MESSAGE_SECONDS = 240
"""The alert lasts for a minute before it fires, and Alertmanager waits up to another for more of its kind."""


@pytest.fixture
def receiver() -> Iterator[Receiver]:
    with Receiver() as listening:
        yield listening


@pytest.fixture
def with_receivers(stack: Stack, tmp_path: Path) -> Iterator[None]:
    """The running stack gains an Alertmanager, and loses it afterwards."""
    try:
        stack.with_settings(tmp_path / "alerting.yaml", **ALERTING).update()
        yield
    finally:
        stack.update()


@pytest.mark.prod
def test_stopped_workers_are_reported_with_the_runbook_and_so_is_their_return(
    receiver: Receiver, with_receivers: None, lab: Lab, prometheus: Prometheus
) -> None:
    runbook, summary = f"{RUNBOOKS}#{ALERT.lower()}", f"Nobody consumes {topology.VISION.queue}"

    def in_slack() -> list[str]:
        return [one["text"] for one in receiver.in_slack(f"Critical: {ALERT}") if summary in one["text"]]

    def by_webhook() -> list[dict[str, str]]:
        told = [alert["annotations"] for body in receiver.webhooks(ALERT, "firing") for alert in body["alerts"]]
        return [one for one in told if one["summary"] == summary]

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
    logs = lab.shell.kubectl("logs", "--namespace=monitoring", "alertmanager-alertmanager-0", "--all-containers")
    assert logs
    assert WEBHOOK not in logs
