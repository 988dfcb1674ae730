"""Tests the stack with the built-in model, and that a stack with an external model is unaffected."""

from typing import Any

import pytest

from infra.config import settings
from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.flows import Addresses, Flow
from infra.services.flows import SCAN_WORKER, flows
from tests.common.infra.services import BUILTIN, IMAGE, NO_KEY
from tests.common.policies.pack import recorded_stack, violations_by_rule
from tests.common.recording import Recording, record
from tests.common.stacks import run_stack, stack_config

NAME = "builtin-model"


@pytest.fixture
def builtin() -> Recording:
    return run_stack("prod", **BUILTIN)


def container(stack: Recording, name: str) -> Any:
    return stack.one("Deployment", name).spec["template"]["spec"]["containers"][0]


def environment(stack: Recording, name: str) -> dict[str, str | None]:
    return {variable["name"]: variable.get("value") for variable in container(stack, name)["env"]}


def load_settings(config: dict[str, Any]) -> settings.Settings:
    found: list[settings.Settings] = []
    record(lambda: found.append(settings.load()), config)
    return found[0]


def test_builtin_model_adds_service_and_drops_key_secret(builtin: Recording, prod: Recording) -> None:
    ours, others = (
        {(resource.inputs["kind"], resource.metadata["name"]) for resource in stack.resources if resource.metadata}
        for stack in (builtin, prod)
    )
    kinds = ("ServiceAccount", "Deployment", "Service", "PodDisruptionBudget", "NetworkPolicy", "ServiceMonitor")
    watching = {("Service", f"{NAME}-metrics"), ("ConfigMap", "dashboard-model")}
    assert ours - others == {(kind, NAME) for kind in kinds} | watching
    assert others - ours == {("Secret", "model")}


def test_builtin_model_has_own_image_and_no_secrets(builtin: Recording) -> None:
    assert container(builtin, NAME)["image"] == IMAGE != container(builtin, "scan-worker")["image"]
    assert environment(builtin, NAME) == {"MODEL_THREADS": "1", "LOG_LEVEL": "INFO"}


def test_api_gets_builtin_model_kind(builtin: Recording) -> None:
    assert environment(builtin, "scan-api")["MODEL_KIND"] == "builtin"


def test_workers_depend_on_model_and_need_no_key(builtin: Recording) -> None:
    variables = environment(builtin, "scan-worker")
    assert variables["MODEL_BASE_URL"] == "http://builtin-model.scan.svc:8000/v1"
    assert "MODEL_API_KEY" not in variables
    assert builtin.one("Service", NAME) in builtin.dependencies_of(builtin.one("Deployment", "scan-worker"))


def test_model_admits_only_workers_and_leaves_downloads_to_them(builtin: Recording) -> None:
    policy = builtin.one("NetworkPolicy", NAME).spec
    clients = {
        (peer["podSelector"]["matchLabels"]["app.kubernetes.io/component"], port["port"])
        for rule in policy["ingress"]
        for peer in rule["from"]
        for port in rule["ports"]
    }
    assert clients == {("scan-worker", 8000), ("prometheus", 9000)}
    assert "egress" not in policy
    of_webhooks, of_scans = (
        [rule for rule in builtin.one("NetworkPolicy", name).spec["egress"] if "ipBlock" in rule["to"][0]]
        for name in ("webhook-worker", "scan-worker")
    )
    assert of_scans == of_webhooks != []


def test_builtin_model_passes_mandatory_policies() -> None:
    violations = violations_by_rule(recorded_stack("prod", **BUILTIN), "prod")
    assert not violations, "\n".join(report.message for reports in violations.values() for report in reports)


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
def test_invalid_model_settings_are_rejected(overlay: dict[str, Any], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        load_settings(stack_config("prod", **overlay))


def test_empty_model_key_is_accepted() -> None:
    load_settings(stack_config("dev", modelApiKey=""))


def test_model_url_may_have_query() -> None:
    url = "https://models.example/openai/deployments/gpt?api-version=2024-10-21"
    config = load_settings(stack_config("dev", modelBaseUrl=url))
    rows = flows(config, backup_url="")
    assert config.model.base_url == url
    assert Flow(SCAN_WORKER, Addresses(("0.0.0.0/0",)), (443,)) in rows
