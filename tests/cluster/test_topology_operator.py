"""A running stack moves to the newest topology operator and back, and keeps its queues and messages."""

import json
import subprocess
from base64 import b64decode
from pathlib import Path

import pytest

from app import topology
from eco2._base.paths import TOPOLOGY_OPERATOR_NEXT
from lab.clients.shell import Shell
from tests.cluster.clients import Stack
from tests.cluster.lab_settings import LAB, settings_for
from tests.cluster.monitoring import Prometheus
from tests.cluster.outages import Lab
from tests.common.clients import ROOT, wait_for

pytestmark = [pytest.mark.long, pytest.mark.every_stack]

OPERATOR = "messaging-topology-operator"
ARCHIVE = topology.ARCHIVES[0].name
"""No service consumes this queue."""
NEW_QUEUE = "declared-by-the-newest-operator"


def test_topology_operator_upgrade_and_rollback_keep_queues(
    lab: Lab, stack: Stack, prometheus: Prometheus, photo: Path, request: pytest.FixtureRequest
) -> None:
    shell = lab.shell
    broker = lab.broker
    defaults = settings_for(stack.name, {item.path.name for item in request.session.items}, is_high=False)
    bodies = {f"kept-{number}".encode() for number in range(20)}
    for body in bodies:
        broker.publish(topology.DLX.name, ARCHIVE, body)
    queues = uids(shell, "queues")
    users = uids(shell, "users")

    def check_stack(scheme: str) -> None:
        lab.wait_until_healthy()
        assert uids(shell, "queues") == queues
        assert bodies <= {b64decode(message["payload"]) for message in broker.messages(ARCHIVE)}
        assert lab.scans.finish(lab.scans.submit(photo), 120)["status"] == "completed"
        wait_for(f"a scrape by {scheme}", lambda: scrapes(prometheus) == [(scheme, "up")], 240, every_seconds=2)

    try:
        up(stack, defaults | {"topologyOperatorImage": TOPOLOGY_OPERATOR_NEXT})
        assert TOPOLOGY_OPERATOR_NEXT in image(shell)
        check_stack("https")
        assert uids(shell, "users") == users
        check_new_queue(lab)
    finally:
        stack.pulumi("refresh", "--yes", "--skip-preview")
        up(stack, defaults)
    assert TOPOLOGY_OPERATOR_NEXT not in image(shell)
    check_stack("http")
    broker.purge(ARCHIVE)


def up(stack: Stack, settings: dict[str, str]) -> None:
    options = [f"--set={key}={value}" for key, value in settings.items()]
    subprocess.run([*LAB, "up", f"--stack={stack.name}", *options], cwd=ROOT, check=True)


def uids(shell: Shell, kind: str) -> set[str]:
    listed = shell.kubectl(
        "get", f"{kind}.rabbitmq.com", "--all-namespaces", "--output=jsonpath={.items[*].metadata.uid}"
    )
    return set(listed.split())


def image(shell: Shell) -> str:
    deployment = shell.get("deployments", OPERATOR, namespace="rabbitmq-system")
    return str(deployment["spec"]["template"]["spec"]["containers"][0]["image"])


def scrapes(prometheus: Prometheus) -> list[tuple[str, str]]:
    """Returns the scheme and the health of each of the operator's targets."""
    targets = (target for target in prometheus.targets() if target["labels"]["job"] == OPERATOR)
    return [(target["scrapeUrl"].partition(":")[0], target["health"]) for target in targets]


def check_new_queue(lab: Lab) -> None:
    queue = {
        "apiVersion": "rabbitmq.com/v1beta1",
        "kind": "Queue",
        "metadata": {"name": NEW_QUEUE, "namespace": "rabbitmq"},
        "spec": {
            "name": NEW_QUEUE,
            "vhost": topology.VHOST,
            "type": "quorum",
            "durable": True,
            "rabbitmqClusterReference": {"name": "eco2-rabbitmq"},
        },
    }
    lab.shell.kubectl("apply", "--filename=-", stdin=json.dumps(queue))
    try:
        wait_for(
            "the new queue", lambda: NEW_QUEUE in {queue["name"] for queue in lab.broker.list_in_vhost("queues")}, 120
        )
    finally:
        lab.shell.kubectl("delete", "--filename=-", stdin=json.dumps(queue))
