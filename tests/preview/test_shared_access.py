"""Runs `eco2 preview --base` on the changes that share a broker with outside clients and with people."""

from pathlib import Path

import pytest

from eco2._cli.preview.report import Section
from tests.certificates import Authority
from tests.preview.repository import COMMIT, create_small_project, section

pytestmark = pytest.mark.long

PREVIEW = "eco2 preview --base main"
PROGRAM = """
from eco2 import Queue, RabbitMQ, Vhost
broker = RabbitMQ("mq", tls_secret="tls", tls_ca={ca!r}, install_operators=False)
shop = Vhost("shop", broker=broker, queues=[Queue(name="invoices")])
"""


def test_report_says_who_gains_what(tmp_path: Path) -> None:
    program = PROGRAM.format(ca=Authority.create(tmp_path / "ca").certificate.read_text())
    stack = "config: {eco2:topologyOperatorVersion: 1.20.1}"
    repository = create_small_project(tmp_path, program, stack, has_policies=True)

    def review() -> str:
        report = repository.shell(PREVIEW)
        assert report.startswith("Review carefully")
        assert "RabbitmqCluster" not in report
        assert not section(report, Section.NOT_COMPARED)
        repository.shell(COMMIT)
        return report

    repository.append("__main__.py", 'shop.viewer("support")')
    access = section(review(), Section.ACCESS)
    assert "lets shop.support see the queues, rates and consumers of the vhost shop" in access

    repository.append("__main__.py", 'shop.client("depot", addresses=["10.20.0.0/16"], consumes=["invoices"])')
    access = section(review(), Section.ACCESS)
    assert "lets the client shop.depot connect from outside the cluster, from 10.20.0.0/16" in access
    assert "allows shop.depot in the vhost shop to read (invoices)" in access

    repository.append("__main__.py", 'shop.client("till", addresses=["10.20.0.0/16"], publishes=["to.invoices"])')
    assert "lets the client shop.till connect" in section(review(), Section.ACCESS)

    repository.edit("__main__.py", '0/16"], consumes', '0/16", "10.30.0.0/16"], consumes')
    assert "shop.depot connect from outside the cluster, from 10.30.0.0/16" in section(review(), Section.ACCESS)

    repository.edit("__main__.py", "broker=broker", "broker=broker, max_connections=5")
    assert "spec.limits" in review()
