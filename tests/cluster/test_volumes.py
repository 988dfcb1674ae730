"""Every pod with a volume can be replaced, on volumes that behave like a cloud's disks, and keeps its data."""

import stat
import time
import uuid
from base64 import b64decode
from pathlib import Path

import pytest

from app import topology
from eco2._base.paths import Checkout
from lab.chaos.clients import PHOTO
from lab.clients.health import RECOVERY_SECONDS
from lab.clients.rewards import RewardRows
from lab.clients.shell import Shell
from lab.kubernetes.node_agents import PRIVATE_DIRECTORIES, VOLUMES
from tests.cluster.monitoring import Prometheus
from tests.cluster.outages import Lab
from tests.common.clients import Json, wait_for
from tests.common.rewards import assert_all_granted_once

UNREAD = topology.archive_queue(topology.RULE.queue)
"""A queue without consumers."""
SETGID_AND_GROUP_WRITE = stat.S_ISGID | stat.S_IWGRP


def claims(pod: Json) -> list[str]:
    sources = (volume.get("persistentVolumeClaim") for volume in pod["spec"]["volumes"])
    return [source["claimName"] for source in sources if source]


def pods_with_volumes(shell: Shell) -> list[Json]:
    """Returns the stack's pods that have volumes, excluding the lab's S3."""
    pods = (pod for pod in shell.get("pods")["items"] if pod["metadata"]["namespace"] != "s3")
    return [pod for pod in pods if "volumes" in pod["spec"] and claims(pod)]


def roots(shell: Shell, pod: Json) -> list[Path]:
    """Returns the root directories of the pod's volumes on this machine."""
    on_node = Checkout.locate_current().nodes / pod["spec"]["nodeName"] / PRIVATE_DIRECTORIES[VOLUMES]
    bound = (shell.get("persistentvolumeclaims", name, namespace=pod["metadata"]["namespace"]) for name in claims(pod))
    volumes = (shell.get("persistentvolumes", claim["spec"]["volumeName"]) for claim in bound)
    return [on_node / Path(volume["spec"]["local"]["path"]).name for volume in volumes]


def test_volumes_behave_like_cloud_disks(shell: Shell) -> None:
    pods = pods_with_volumes(shell)
    assert {pod["metadata"]["namespace"] for pod in pods} == {"monitoring", "postgres", "rabbitmq", "redis"}
    for pod in pods:
        for root in roots(shell, pod):
            root_stat = root.stat()
            assert (root_stat.st_uid, root_stat.st_gid) == (0, pod["spec"]["securityContext"]["fsGroup"]), root
            assert root_stat.st_mode & (SETGID_AND_GROUP_WRITE | stat.S_IWOTH) == SETGID_AND_GROUP_WRITE, root
            assert (root / "lost+found").is_dir()


def replace_pods(lab: Lab) -> None:
    """Replaces all pods at once. Kubelet makes every file group-writable, as some CSI drivers always do."""
    shell = lab.shell
    pods = pods_with_volumes(shell)
    folders = [root for pod in pods for root in roots(shell, pod)]
    for root in folders:
        root.chmod(0o775)
    for pod in (item["metadata"] for item in pods):
        shell.kubectl("delete", "pod", pod["name"], f"--namespace={pod['namespace']}", "--wait=false")

    def are_replaced() -> bool:
        uids = {pod["metadata"]["uid"] for pod in pods_with_volumes(shell)}
        return len(uids) == len(pods) and uids.isdisjoint(pod["metadata"]["uid"] for pod in pods)

    wait_for("new pods", are_replaced, 3 * RECOVERY_SECONDS, every_seconds=1)
    lab.wait_until_healthy()
    assert [root for root in folders if not root.stat().st_mode & stat.S_ISGID] == [], "kubelet skipped fsGroup"


@pytest.mark.long
@pytest.mark.parametrize("stores", ["single", pytest.param("replicated", marks=pytest.mark.high_availability)])
def test_data_survives_replacing_all_stateful_pods(
    stores: str, lab: Lab, prometheus: Prometheus, rows: RewardRows
) -> None:
    scans = lab.scans
    letter = uuid.uuid4().hex
    before = scans.submit(PHOTO, rows.user_id_at(0))
    assert_all_granted_once(scans, rows, [before], 60)
    status = scans.status(before)
    decided = rows.decided
    lab.broker.publish("amq.default", UNREAD, letter)
    wait_for("the message to be stored", lambda: lab.messages_in(UNREAD))
    measured = f"count(up @ {time.time()})"
    assert prometheus.values(measured)

    try:
        replace_pods(lab)
        assert letter.encode() in [b64decode(message["payload"]) for message in lab.broker.messages(UNREAD)]
    finally:
        lab.broker.purge(UNREAD)

    assert scans.status(before) == status
    assert rows.decided == decided
    wait_for("Prometheus' earlier samples", lambda: prometheus.values(measured))
    assert_all_granted_once(scans, rows, [before, scans.submit(PHOTO, rows.user_id_at(1))], 120)
