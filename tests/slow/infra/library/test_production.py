"""Tests the warnings about what a production stack lacks."""

import pulumi
import pytest
from eco2 import AlertReceivers, Backups, Bucket, Monitoring, PostgreSQL, RabbitMQ

from tests.common.recording import record
from tests.common.stacks import UNSET

PINNED = {f"eco2:{key}": value for key, value in UNSET.items() if "Manifest" in key}
PRODUCTION = PINNED | {"eco2:production": True}


@pytest.fixture
def warnings(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    logged: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", lambda message, *_: logged.append(message))
    return logged


def declare_defaults() -> None:
    RabbitMQ("mq")
    PostgreSQL("db")


def test_only_production_warns_about_alerts_and_backups(warnings: list[str]) -> None:
    plain = record(declare_defaults, PINNED)
    assert warnings == []
    production = record(declare_defaults, PRODUCTION)
    alerts, backups = warnings
    assert "Set eco2:prometheusNamespace" in alerts
    assert "db has no backups" in backups
    assert production.one("RabbitmqCluster", "mq").inputs == plain.one("RabbitmqCluster", "mq").inputs


def test_production_with_backups_and_a_prometheus_has_no_warning(warnings: list[str]) -> None:
    def declare() -> None:
        RabbitMQ.existing("mq", namespace="mq")
        PostgreSQL("db", backups=Backups(bucket=Bucket(url="s3://backups/prod")))

    record(declare, PRODUCTION | {"eco2:prometheusNamespace": "monitoring"})
    assert warnings == []


@pytest.mark.parametrize("receivers", [None, AlertReceivers(slack_url="https://hooks.slack.example/1")])
def test_production_warns_about_monitoring_without_receivers(
    warnings: list[str], receivers: AlertReceivers | None
) -> None:
    record(lambda: RabbitMQ("mq", cluster=Monitoring("monitoring", receivers=receivers).cluster), PRODUCTION)
    assert any("alerts notify nobody" in warning for warning in warnings) == (receivers is None)
