"""Tests the stack with the built-in model, and that a stack with an external model is unaffected."""

from dataclasses import replace
from typing import Any

import pulumi
import pytest

from infra.config import settings
from infra.config.keys import defaults
from infra.config.services import Model
from infra.library.checks import SettingsError
from infra.library.kubernetes.flows import Addresses, Flow
from infra.services.flows import SCAN_WORKER, flows
from tests.unit.conftest import Recording, record, run_stack, stack_config
from tests.unit.policies.conftest import recorded, stopped_by

NAME = "builtin-model"
IMAGE = f"registry.example/eco2-app:model-1@sha256:{'2' * 64}"
NO_KEY = {"modelApiKey": defaults()["modelApiKey"]}
BUILTIN: dict[str, Any] = {"model": "builtin", "modelImage": IMAGE, **NO_KEY}


@pytest.fixture
def builtin() -> Recording:
    return run_stack("prod", **BUILTIN)


def container(stack: Recording, name: str) -> Any:
    return stack.one("Deployment", name).spec["template"]["spec"]["containers"][0]


def environment(stack: Recording, name: str) -> dict[str, str | None]:
    return {one["name"]: one.get("value") for one in container(stack, name)["env"]}


def loaded(config: dict[str, Any]) -> settings.Settings:
    found: list[settings.Settings] = []
    record(lambda: found.append(settings.load()), config)
    return found[0]


def test_it_brings_what_a_service_has_and_takes_the_key_away(builtin: Recording, prod: Recording) -> None:
    ours, others = (
        {(one.inputs["kind"], one.metadata["name"]) for one in stack.made if one.metadata} for stack in (builtin, prod)
    )
    kinds = ("ServiceAccount", "Deployment", "Service", "PodDisruptionBudget", "NetworkPolicy", "ServiceMonitor")
    watching = {("Service", f"{NAME}-metrics"), ("ConfigMap", "dashboard-model")}
    assert ours - others == {(kind, NAME) for kind in kinds} | watching
    assert others - ours == {("Secret", "model")}


def test_it_runs_from_its_own_image_and_is_told_no_secret(builtin: Recording) -> None:
    assert container(builtin, NAME)["image"] == IMAGE != container(builtin, "scan-worker")["image"]
    assert environment(builtin, NAME) == {"MODEL_THREADS": "1", "LOG_LEVEL": "INFO"}


def test_the_api_knows_that_it_answers_no_questions(builtin: Recording) -> None:
    assert environment(builtin, "scan-api")["MODEL_KIND"] == "builtin"


def test_the_workers_start_after_it_and_call_it_without_a_key(builtin: Recording) -> None:
    told = environment(builtin, "scan-worker")
    assert told["MODEL_BASE_URL"] == "http://builtin-model.scan.svc:8000/v1"
    assert "MODEL_API_KEY" not in told
    assert builtin.one("Service", NAME) in builtin.needed_by(builtin.one("Deployment", "scan-worker"))


def test_only_the_workers_call_it_and_it_takes_their_place_on_the_internet(builtin: Recording) -> None:
    policy = builtin.one("NetworkPolicy", NAME).spec
    clients = {
        (peer["podSelector"]["matchLabels"]["app.kubernetes.io/component"], port["port"])
        for rule in policy["ingress"]
        for peer in rule["from"]
        for port in rule["ports"]
    }
    assert clients == {("scan-worker", 8000), ("prometheus", 9000)}
    of_webhooks = builtin.one("NetworkPolicy", "webhook-worker").spec["egress"]
    assert policy["egress"] == [rule for rule in of_webhooks if "ipBlock" in rule["to"][0]]
    assert "ipBlock" not in str(builtin.one("NetworkPolicy", "scan-worker").spec)


@pytest.mark.parametrize("stack", ["dev", "prod"])
def test_it_passes_every_mandatory_rule(stack: str) -> None:
    against = stopped_by(recorded(stack, **BUILTIN), stack)
    assert not against, "\n".join(report.message for reports in against.values() for report in reports)


@pytest.mark.parametrize(
    ("overlay", "message"),
    [
        (NO_KEY, "modelApiKey is not set.*--secret eco2:modelApiKey"),
        ({**NO_KEY, "model": "built-in"}, "model must be one of external, builtin"),
        ({"model": "builtin"}, "model builtin needs modelImage"),
        ({**BUILTIN, "modelImage": "model:1"}, r"have no digest: modelImage \(model:1\)"),
        ({**BUILTIN, "modelThreads": 0}, "modelThreads must be 1 or more"),
    ],
)
def test_what_cannot_work_is_refused(overlay: dict[str, Any], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        loaded(stack_config("prod", **overlay))


def test_an_endpoint_that_wants_no_key_may_be_given_an_empty_one() -> None:
    loaded(stack_config("dev", modelApiKey=""))


def test_a_key_that_is_not_encrypted_is_warned_of(monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", told.append)
    monkeypatch.setattr("infra.config.services.is_config_secret", lambda key: False)
    loaded(stack_config("dev"))
    [warning] = told
    assert "--secret eco2:modelApiKey" in warning


def test_a_project_file_without_its_keys_gives_the_same_settings(monkeypatch: pytest.MonkeyPatch) -> None:
    config = stack_config("dev")
    keys = ("model", "modelImage", "modelReplicas", "modelThreads", "modelResources")
    for key in keys:
        del config[f"eco2:{key}"]
    declared = loaded(config).model
    for key in keys:
        monkeypatch.delitem(defaults(), key)
    assert replace(loaded(config).model, api_key=declared.api_key) == declared
    assert declared == Model(**{name: getattr(declared, name) for name in ("base_url", "api_key", "vision", "answer")})


def test_the_address_of_an_external_model_may_have_a_query() -> None:
    url = "https://models.example/openai/deployments/gpt?api-version=2024-10-21"
    config = loaded(stack_config("dev", modelBaseUrl=url))
    own: dict[str, Any] = dict.fromkeys(("own_redis", "own_postgres", "own_prometheus"), True)
    rows = flows(config.network, config.model, config.tracing, amqp_port=5672, keda=False, **own)
    assert config.model.base_url == url
    assert Flow(SCAN_WORKER, Addresses(("0.0.0.0/0",)), (443,)) in rows
