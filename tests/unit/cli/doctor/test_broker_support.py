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

END = END_OF_SUPPORT[4, 2]


def check(image: str, today: date = date.max) -> Finding:
    return check_support(Stack(name="prod", folder=Path(), file=Path()), "mq/mq", image, today, is_own=True)


def test_warning_starts_after_the_last_day_of_support() -> None:
    image = f"mirror.example:5000/rabbitmq:4.2.9-management@sha256:{'a' * 64}"
    assert check(image, END).state is Severity.OK
    finding = check(image, END + timedelta(days=1))
    assert (finding.state, finding.settings) == (Severity.WARNING, {})
    assert finding.command.split(" && ") == [
        "pulumi up --stack prod",
        f"pulumi config set --stack prod eco2:rabbitmqImage {NEWEST_IMAGE}",
        "eco2 setup --stack prod",
        "pulumi up --stack prod",
    ]


@pytest.mark.parametrize(("image", "is_tested"), [(NEWEST_IMAGE, True), ("rabbitmq:4.4.1-management", False)])
def test_supported_series_is_accepted_even_if_untested(image: str, is_tested: bool) -> None:
    finding = check(image, END_OF_SUPPORT[4, 3])
    assert (finding.state, "not tested" not in finding.text) == (Severity.OK, is_tested)


@pytest.mark.parametrize(
    ("image", "words"),
    [
        ("rabbitmq:3.12.14", "newest 3.13.x first"),
        (NEWEST_IMAGE, "You can upgrade to 4.4, with which this release of Eco² is not tested"),
        ("rabbitmq:4.4.1", "knows no newer series"),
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
    cluster.find("Pod", "eco2-rabbitmq")["spec"]["containers"].append({"name": "rabbitmq", "image": "rabbitmq:4.1.1"})
    [line] = cluster.problems()
    assert line.startswith("warning rabbitmq version: rabbitmq/eco2-rabbitmq runs RabbitMQ 4.1, ")
    assert "eco2:rabbitmqImage rabbitmq:4.2." in line

    cluster.objects.remove(cluster.find("RabbitmqCluster", "eco2-rabbitmq"))
    [line] = cluster.problems()
    assert line.endswith("Ask the broker's owner to upgrade it.")
