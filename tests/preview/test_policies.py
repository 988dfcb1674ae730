"""Runs the policy pack in the engine: a change that violates a rule fails the preview."""

import subprocess

import pytest

from tests.preview.projects import preview


@pytest.fixture(scope="module")
def failed_preview() -> subprocess.CompletedProcess[str]:
    return preview("rabbitmqReplicas=1", "protectData=false")


def test_policy_violation_fails_preview(failed_preview: subprocess.CompletedProcess[str]) -> None:
    assert failed_preview.returncode != 0
    assert "[mandatory]  require-broker-majority" in failed_preview.stdout
    assert "[mandatory]  protect-data" in failed_preview.stdout


def test_policy_message_names_resource_property_and_fix(
    failed_preview: subprocess.CompletedProcess[str],
) -> None:
    expected = "RabbitmqCluster rabbitmq/eco2-rabbitmq: spec.replicas is 1, wanted an odd number, 3 or more."
    assert f"{expected} Set replicas of RabbitMQ, or eco2:rabbitmqReplicas" in failed_preview.stdout
