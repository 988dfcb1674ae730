"""Tests what doctor says about the support of a broker's release series."""

from datetime import date, timedelta
from pathlib import Path

import pytest

from eco2._cli.doctor.broker_support import check_support
from eco2._cli.findings import Finding, Severity
from eco2._cli.stack import Stack
from infra.library.rabbitmq.versions import END_OF_SUPPORT, NEWEST_IMAGE
from tests.common.cli.deployed_cluster import DeployedCluster
from tests.common.cli.deployed_cluster import cluster as cluster

SETUP = ["eco2 setup --stack prod", "pulumi up --stack prod"]


def check(image: str, today: date = date.max) -> Finding:
    return check_support(Stack(name="prod", folder=Path(), file=Path()), "mq/mq", image, today, is_own=True)


def test_warning_starts_after_the_last_day_of_support() -> None:
    image = f"rabbitmq:4.3.9-management@sha256:{'a' * 64}"
    assert check(image, END_OF_SUPPORT[4, 3]).state is Severity.OK
    finding = check(image, END_OF_SUPPORT[4, 3] + timedelta(days=1))
    assert (finding.state, finding.settings) == (Severity.WARNING, {})
    assert finding.command.split(" && ") == [
        "pulumi up --stack prod",
        f"pulumi config set --stack prod eco2:rabbitmqImage {NEWEST_IMAGE}",
        *SETUP,
    ]


@pytest.mark.parametrize(("version", "fixed"), [("4.3.8", "4.3.9"), ("4.4.1", "4.4.2")])
def test_patch_with_advisories_is_reported_while_its_series_is_supported(version: str, fixed: str) -> None:
    finding = check(f"rabbitmq:{version}-management", END_OF_SUPPORT[4, 3])
    assert (finding.state, finding.command.split(" && ")) == (Severity.WARNING, SETUP)
    assert f"advisories, which {fixed} fixes" in finding.text


def test_upgrade_from_4_2_stops_before_the_newer_erlang() -> None:
    finding = check("rabbitmq:4.2.9-management")
    assert "no public release of its series fixes" in finding.text
    assert "eco2:rabbitmqImage rabbitmq:4.3.9-management" in finding.command


@pytest.mark.parametrize(
    ("image", "words"),
    [
        ("rabbitmq:3.12.14", "newest 3.13.x first"),
        (NEWEST_IMAGE, "knows no newer series"),
        ("mirror.example:5000/rabbitmq:4.2.9-management", "Set eco2:rabbitmqImage to an image of 4.3.9"),
        ("rabbitmq:4.4-management", "names no patch release"),
        ("rabbitmq:9.0.0", "cannot tell when"),
        ("rabbitmq:4-management", "cannot tell whether"),
        (f"rabbitmq@sha256:{'a' * 64}", "cannot tell whether"),
    ],
)
def test_warning_without_a_known_next_image_has_no_command(image: str, words: str) -> None:
    finding = check(image)
    assert (finding.state, finding.command) == (Severity.WARNING, "")
    assert words in finding.text


def test_doctor_reads_the_series_from_the_pods(cluster: DeployedCluster) -> None:
    container = {"name": "rabbitmq", "image": "rabbitmq:4.1.1-management"}
    cluster.find("Pod", "eco2-rabbitmq")["spec"]["containers"].append(container)
    [line] = cluster.problems()
    assert line.startswith("warning rabbitmq version: rabbitmq/eco2-rabbitmq runs RabbitMQ 4.1.1, ")
    assert "eco2:rabbitmqImage rabbitmq:4.2." in line

    cluster.objects.remove(cluster.find("RabbitmqCluster", "eco2-rabbitmq"))
    [line] = cluster.problems()
    assert line.endswith("Ask the broker's owner to upgrade it.")
