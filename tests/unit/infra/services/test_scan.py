"""Tests the rollout, shutdown and probes of scan-api and scan-worker. test_services.py tests their environment."""

from typing import Any

import pytest

from tests.common.recording import Recording


def container(stack: Recording, name: str) -> dict[str, Any]:
    found: dict[str, Any] = stack.one("Deployment", name, "scan").spec["template"]["spec"]["containers"][0]
    return found


def test_model_key_is_marked_secret(dev: Recording) -> None:
    assert any(path.startswith("data") for path in dev.one("Secret", "model", "scan").secrets)


def test_api_rollout_has_no_downtime(each_stack: Recording) -> None:
    strategy = each_stack.one("Deployment", "scan-api").spec["strategy"]["rollingUpdate"]
    assert strategy == {"maxSurge": 1, "maxUnavailable": 0}
    assert container(each_stack, "scan-api")["lifecycle"]["preStop"], (
        "without a preStop hook, a terminating pod refuses connections"
    )


def test_worker_grace_period_covers_model_call(each_stack: Recording) -> None:
    pod = each_stack.one("Deployment", "scan-worker").spec["template"]["spec"]
    assert pod["terminationGracePeriodSeconds"] >= 90


def probe_paths(stack: Recording, name: str) -> dict[str, str]:
    probed = container(stack, name)
    return {kind: probed[f"{kind}Probe"]["httpGet"]["path"] for kind in ("startup", "liveness", "readiness")}


@pytest.mark.parametrize("name", ["scan-api", "scan-worker"])
def test_liveness_ignores_dependencies(name: str, each_stack: Recording) -> None:
    assert probe_paths(each_stack, name)["liveness"] == "/livez"
    probed = container(each_stack, name)
    assert probed["livenessProbe"]["httpGet"]["port"] in {port["name"] for port in probed["ports"]}


def test_api_probes_use_separate_port(each_stack: Recording) -> None:
    probed = container(each_stack, "scan-api")
    requests = probed["startupProbe"]["httpGet"]["port"]
    for kind in ("liveness", "readiness"):
        assert probed[f"{kind}Probe"]["httpGet"]["port"] != requests, "probes would queue behind client requests"


def test_api_readiness_ignores_redis(each_stack: Recording) -> None:
    probed = container(each_stack, "scan-api")
    assert probed["readinessProbe"]["httpGet"] == probed["livenessProbe"]["httpGet"] | {"path": "/readyz"}, (
        "on the requests' port, a Redis outage would remove all API pods from the Service"
    )


def test_api_startup_probe_requires_redis(each_stack: Recording) -> None:
    assert probe_paths(each_stack, "scan-api")["startup"] == "/readyz", (
        "a rollout with a wrong Redis address would succeed"
    )


def test_api_startup_probe_outlasts_redis_outage(each_stack: Recording) -> None:
    startup = container(each_stack, "scan-api")["startupProbe"]
    assert startup["periodSeconds"] * startup["failureThreshold"] >= 300


def test_startup_probes_are_bounded(each_stack: Recording) -> None:
    for name in ("scan-api", "scan-worker"):
        startup = container(each_stack, name)["startupProbe"]
        assert startup["periodSeconds"] * startup["failureThreshold"] <= 600, (
            "a hung startup would go undetected for over ten minutes"
        )


def test_worker_is_ready_when_it_consumes(each_stack: Recording) -> None:
    assert probe_paths(each_stack, "scan-worker") == {"startup": "/livez", "liveness": "/livez", "readiness": "/readyz"}


def test_outputs_can_be_pasted_into_a_shell(dev: Recording) -> None:
    assert dev.outputs["api_url"] == "http://localhost:8080"
    assert dev.outputs["api_url"] in dev.outputs["curl_examples"]
    assert "eco2-rabbitmq-default-user" in dev.outputs["management_password_command"]
