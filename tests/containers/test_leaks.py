"""Logs hold no whole scan ID, and the engine's arguments hold no password."""

import json

import pytest

from tests.common.clients import ModelControl, Scans, wait_for
from tests.common.rewards import CAN
from tests.containers.support.application import API, APP_SERVICES, GATEWAY, REWARDS, WORKER, Application


def test_logs_name_a_scan_by_the_beginning_of_its_id(
    application: Application, scans: Scans, model: ModelControl
) -> None:
    with model.set(vision_seconds=0.0, answer_seconds=0.0):
        completed = scans.submit_url(CAN)
        scans.settle(completed)
    with model.set(vision_seconds=0.0, fault="content_filter"):
        failed = scans.submit_url(CAN)
        scans.finish(failed)
    for service in (API, WORKER, REWARDS):
        wait_for(f"{service} to log the scan", lambda service=service: completed[:8] in application.logs(service))
    wait_for("the failure's log line", lambda: failed[:8] in application.logs(WORKER))
    logs = {service: application.logs(service) for service in (*APP_SERVICES, "model", "rabbitmq", "postgres")}
    assert [service for service, log in logs.items() if completed in log or failed in log] == []


@pytest.mark.long
def test_gateway_logs_the_beginning_of_a_scan_id(application: Application, scans: Scans) -> None:
    task_id = scans.submit_url(CAN)
    scans.settle(task_id)
    with application.healthy_afterwards(), application.frozen("redis"):
        assert scans.http.get(f"/task/{task_id}/status").status_code == 503
    wait_for("the access log", lambda: f"GET /task/{task_id[:8]}" in application.logs(GATEWAY))
    assert task_id not in application.logs(GATEWAY) + application.logs(API)


def test_podman_gets_no_password_as_an_argument(application: Application) -> None:
    configuration = application.configuration(WORKER)
    if "CreateCommand" not in configuration:
        pytest.skip("Docker Compose creates containers through the engine's API")
    variables = dict(variable.split("=", 1) for variable in configuration["Env"])
    for name in ("RABBITMQ_PASSWORD", "REDIS_PASSWORD", "MODEL_API_KEY"):
        assert variables[name] not in json.dumps(configuration["CreateCommand"])
    assert variables["MODEL_REQUEST_FIELDS"] == ""
