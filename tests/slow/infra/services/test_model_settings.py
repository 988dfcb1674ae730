"""Tests a stack's settings for a slow or self-hosted model server."""

from typing import Any

import pytest

from app import topology
from app.definitions import build_broker_definitions
from app.topology_model import model_timeout
from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.flows import INTERNET
from infra.library.rabbitmq.cluster import CONSUMER_TIMEOUT_MS
from infra.services import builtin_model
from infra.services.flows import PODS, WEBHOOK_WORKER
from tests.common.infra.network import flow_table
from tests.common.infra.services import BUILTIN
from tests.common.infra.settings import load
from tests.common.recording import Recording
from tests.common.stacks import run_stack

OLLAMA = "http://ollama.ai.svc:11434/v1"
RESTRICTED = {"modelCidrs": "203.0.113.0/24"}
STEP_QUEUES = [task.queue for task in topology.SCAN_TASKS]


def pod(stack: Recording, name: str) -> Any:
    return stack.one("Deployment", name).spec["template"]["spec"]


def environment(stack: Recording, name: str) -> dict[str, str | None]:
    return {variable["name"]: variable.get("value") for variable in pod(stack, name)["containers"][0]["env"]}


def consumer_timeouts(stack: Recording) -> dict[str, int]:
    policies = (resource.spec for resource in stack.resources if resource.inputs.get("kind") == "Policy")
    return {spec["name"]: time for spec in policies if (time := spec["definition"].get("consumer-timeout"))}


def test_long_timeout_extends_all_that_depends_on_it() -> None:
    stack = run_stack("dev", modelBaseUrl=OLLAMA, modelTimeoutSeconds=900, modelRequestFields='{"top_p": 0.5}')
    worker = environment(stack, "scan-worker")
    assert worker["MODEL_TIMEOUT_SECONDS"] == environment(stack, "scan-api")["MODEL_TIMEOUT_SECONDS"] == "900"
    assert worker["MODEL_REQUEST_FIELDS"] == '{"top_p": 0.5}'
    assert worker["IMAGE_URL_DOWNLOADER"] == "worker"
    assert pod(stack, "scan-worker")["terminationGracePeriodSeconds"] == 930
    assert consumer_timeouts(stack) == dict.fromkeys(STEP_QUEUES, len(STEP_QUEUES) * 960_000)
    in_compose = build_broker_definitions({}, 900)["policies"]
    assert [policy["name"] for policy in in_compose if "consumer-timeout" in policy["definition"]] == STEP_QUEUES


def test_default_timeout_changes_no_policy_or_grace_period(dev: Recording) -> None:
    assert (consumer_timeouts(dev), pod(dev, "scan-worker")["terminationGracePeriodSeconds"]) == ({}, 90)
    assert model_timeout.BROKER_CONSUMER_TIMEOUT.total_seconds() * 1000 == CONSUMER_TIMEOUT_MS


@pytest.mark.parametrize(
    ("overlay", "downloaders"),
    [
        ({}, ["scan-worker"]),
        ({"modelBaseUrl": OLLAMA}, ["scan-worker"]),
        (BUILTIN, ["scan-worker"]),
        (BUILTIN | {"imageUrlDownloader": "model"}, [builtin_model.SERVICE]),
        ({"modelBaseUrl": OLLAMA, "imageUrlDownloader": "model"}, []),
        ({"modelBaseUrl": OLLAMA, "imageUrlDownloader": "none"}, []),
        (RESTRICTED, []),
        (RESTRICTED | {"imageUrlDownloader": "worker"}, ["scan-worker"]),
    ],
)
def test_only_the_downloader_may_reach_public_addresses(overlay: dict[str, str], downloaders: list[str]) -> None:
    rows = flow_table(**overlay)
    clients = [row.client for row in rows if row.server == INTERNET and row.client != WEBHOOK_WORKER]
    assert clients == [PODS[name] for name in downloaders]


def test_workers_with_restricted_egress_get_no_image_urls() -> None:
    stack = run_stack("dev", **RESTRICTED)
    assert {environment(stack, name)["IMAGE_URL_DOWNLOADER"] for name in ("scan-api", "scan-worker")} == {"none"}


def test_unknown_downloader_is_rejected() -> None:
    with pytest.raises(SettingsError, match=r"got 'auto'.*pulumi config rm .*imageUrlDownloader"):
        load(imageUrlDownloader="auto")


@pytest.mark.parametrize("text", ["temperature=0", "[]", '{"stream": true}'])
def test_invalid_request_fields_are_rejected(text: str) -> None:
    with pytest.raises(SettingsError, match="modelRequestFields must"):
        load(modelRequestFields=text)
