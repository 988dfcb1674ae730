"""The only broker loses its volume while scans wait at every step."""

import pytest
from kombu import Connection

from app import topology
from app.deadletters.broker import ConfirmingPublisher
from lab.clients.brokers import BROKER, BROKER_PODS
from lab.clients.health import RECOVERY_SECONDS
from lab.clients.rewards import RewardRows
from tests.cluster.docs_reader import DocsReader
from tests.cluster.outages import Lab
from tests.common.clients import ModelControl, wait_for
from tests.common.lost_messages import WaitingScans

POD = f"{BROKER_PODS}-0"
RESTORE_OWNERSHIPS = (
    "kubectl -n character exec deploy/character -- python -m app.events replay --from DAY --consumer ownerships"
)


def delete_volume(lab: Lab) -> None:
    lab.shell.kubectl("delete", "persistentvolumeclaim", f"persistence-{POD}", "--namespace=rabbitmq", "--wait=false")
    lab.shell.kubectl("delete", "pod", POD, "--namespace=rabbitmq", "--grace-period=1")

    def is_empty() -> bool:
        vhosts = lab.broker.http.get("/api/vhosts").raise_for_status().json()
        return topology.VHOST not in [vhost["name"] for vhost in vhosts]

    wait_for("an empty broker", is_empty, RECOVERY_SECONDS, every_seconds=2)


@pytest.mark.long
def test_scans_at_every_step_survive_the_loss_of_the_volume(
    lab: Lab, model: ModelControl, rows: RewardRows, docs_reader: DocsReader
) -> None:
    user = lab.shell.read_secret("rabbitmq", f"{BROKER}-default-user")
    address = lab.shell.get_cluster_ip("rabbitmq", BROKER)

    def count(queue: str) -> tuple[int, int]:
        with Connection(address, user["username"], user["password"], topology.VHOST) as connection:
            return ConfirmingPublisher(connection).count(queue)

    waiting = WaitingScans(lab.scans, lab.broker, model, rows, count)
    waiting.add_waiting_for_model(180)
    with waiting.at_every_step(2):
        delete_volume(lab)
        docs_reader("kubectl -n rabbitmq-system rollout restart deploy/messaging-topology-operator")
        lab.wait_until_healthy()
    waiting.assert_each_finishes_once()
    assert "0 rows changed" in docs_reader(RESTORE_OWNERSHIPS, DAY="2026-01-01")
