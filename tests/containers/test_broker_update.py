"""`make run` upgrades a broker with messages in its quorum queues to the next release series."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from kombu import Exchange, Producer

from app import topology
from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.containers.application import launch_containers
from eco2._cli.containers.broker import check_data
from lab.builder.building import build_application_images
from lab.builder.images import NEXT_BROKER, OLD_BROKER, SERIES_VARIABLE, find_next_series
from tests.common.broker_series import require_next_broker
from tests.common.clients import wait_for
from tests.containers.support.application import Application

pytestmark = pytest.mark.long

KEPT = (topology.dead_letter_queue(topology.VISION.queue), topology.archive_queue(topology.RULE.queue))
"""Queues without consumers."""
BODIES = [f"message {number}" for number in range(500)]


class UpgradableApplication(Application):
    """An application whose broker image can be overridden."""

    def broker_from(self, image: str, **environment: str) -> None:
        """Sets the broker's image for the next start. An empty string selects the checkout's image."""
        self._hooks = {**self._hooks, "rabbitmq": {"image": image} if image else {}}
        self._environment["rabbitmq"] = environment
        self._write_override()

    def load_broker(self, name: str) -> str:
        """Loads one of the lab's broker images, and returns its reference."""
        with build_application_images(Checkout.locate_current(), requested=[name]) as images:
            self._compose.run_engine("load", f"--input={images.wait_for_archive(name)}")
            return images.reference(name)

    def version(self) -> str:
        return self.broker.http.get("/api/overview").json()["rabbitmq_version"]

    def run(self) -> None:
        launch_containers(self._compose)

    def lacks_flags(self) -> bool:
        return check_data(self._compose)

    def flags(self) -> set[str]:
        return {flag["name"] for flag in self.broker.everywhere("feature-flags") if flag["state"] == "enabled"}


@pytest.fixture
def application(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> UpgradableApplication:
    """Provides an application that has not started. The tests choose their own series."""
    monkeypatch.delenv(SERIES_VARIABLE, raising=False)
    return UpgradableApplication(f"eco2-update-{os.environ.get('PYTEST_XDIST_WORKER', 'gw0')}", tmp_path)


@pytest.fixture
def old_broker(application: UpgradableApplication) -> Iterator[tuple[UpgradableApplication, str]]:
    """Provides an application whose broker runs the previous release series, and that broker's image."""
    image = application.load_broker(OLD_BROKER)
    application.broker_from(image)
    with application:
        yield application, image


def fill(application: Application) -> None:
    with application.amqp() as connection:
        connection.transport_options["confirm_publish"] = True
        producer = Producer(connection, Exchange(topology.DLX.name, no_declare=True))
        for queue in KEPT:
            for body in BODIES:
                producer.publish(body, routing_key=queue, delivery_mode=2)


def drain_messages(application: Application, queue: str) -> list[str]:
    with application.amqp() as connection:
        channel = connection.channel()
        return [message.body for message in iter(lambda: channel.basic_get(queue, no_ack=True), None)]


def test_broker_upgrade_keeps_messages_and_rejects_unsupported_steps(
    old_broker: tuple[UpgradableApplication, str], photo: Path
) -> None:
    application, old_image = old_broker
    fill(application)
    assert not {"rabbitmq_4.2.0", "khepri_db"} & application.flags()

    # The check reads only the version that the image reports, so this step needs no image of 4.3.
    broker = application.container("rabbitmq")
    application.broker_from("", RABBITMQ_VERSION="4.3.6")
    with pytest.raises(CliError, match=r"from 4\.1 to 4\.3 in one step\. Update to the newest 4\.2\.x first"):
        application.run()
    assert application.container("rabbitmq") == broker
    assert application.version().startswith("4.1.")

    application.broker_from("")
    application.run()
    application.wait_until_healthy()
    assert application.version().startswith("4.2.")
    assert {"rabbitmq_4.2.0", "khepri_db"} <= application.flags()
    assert not application.lacks_flags()

    application.stop("rabbitmq")
    application.start("rabbitmq")
    wait_for("the broker's queues", lambda: application.broker.list_in_vhost("queues"), 120)
    application.wait_until_healthy()
    assert {queue: drain_messages(application, queue) for queue in KEPT} == dict.fromkeys(KEPT, BODIES)
    assert application.scans.settle(application.scans.submit(photo))["status"] == "completed"

    application.broker_from(old_image)
    with pytest.raises(CliError, match=r"cannot go back from 4\.2 to 4\.1"):
        application.run()


def test_upgrade_to_next_series_boots_with_a_transient_queue(application: UpgradableApplication, photo: Path) -> None:
    require_next_broker()
    with application:
        fill(application)
        application.broker.declare_transient_queue("transient")

        application.broker_from(application.load_broker(NEXT_BROKER))
        application.run()
        application.wait_until_healthy()

        assert application.version().startswith(f"{find_next_series()}.")
        assert not application.lacks_flags()
        assert {queue: drain_messages(application, queue) for queue in KEPT} == dict.fromkeys(KEPT, BODIES)
        assert application.scans.settle(application.scans.submit(photo))["status"] == "completed"
