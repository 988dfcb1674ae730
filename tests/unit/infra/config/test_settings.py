"""Tests that the settings' schema matches the code, and that an invalid value is reported with its consequence."""

import json
import re
from typing import Literal

import pulumi
import pytest

from infra.config import settings
from infra.config.page import _COMMON, PAGE, page
from infra.config.services import check_webhook_secret
from infra.config.settings import config_keys
from infra.library.checks import SettingsError
from tests.unit.conftest import ROOT, config_in, record, run_stack, stack_config

SCHEMA = {key: entry for key, entry in config_in("Pulumi.yaml").items() if ":" not in key}
TYPES = {str: "string", int: "integer", bool: "boolean", pulumi.Output[str]: "string", dict: "object"}
TYPES[dict[str, object]] = "object"


def load(**overlay: object) -> None:
    record(settings.load, stack_config("dev", **overlay))


def test_the_schema_has_exactly_the_keys_that_are_read() -> None:
    assert set(SCHEMA) == set(config_keys()), "a key in one list only is ignored, or cannot be set"


@pytest.mark.parametrize("key", SCHEMA)
def test_a_key_is_described_and_read_as_the_type_that_it_is_declared_as(key: str) -> None:
    assert SCHEMA[key]["type"] == TYPES[config_keys()[key]]
    assert len(SCHEMA[key]["description"]) > 10


@pytest.mark.parametrize("key", SCHEMA)
def test_what_is_read_as_a_secret_must_be_stored_as_one(key: str) -> None:
    is_optional = SCHEMA[key].get("default") in ("", "unset")
    assert SCHEMA[key].get("secret", False) == (config_keys()[key] == pulumi.Output[str] and not is_optional)
    assert "default" not in SCHEMA[key] or not SCHEMA[key].get("secret"), "the engine takes none"


@pytest.mark.parametrize("stack", ["dev", "prod"])
def test_a_stack_file_sets_no_key_that_does_not_exist(stack: str) -> None:
    own = config_in(f"Pulumi.{stack}.yaml")
    unknown = {key for key in own if key.startswith("eco2:")} - {f"eco2:{key}" for key in SCHEMA}
    assert not unknown, "the engine says nothing about a misspelt key"


def test_the_page_of_settings_is_as_pulumi_yaml_says() -> None:
    written = PAGE.read_text()
    assert written == page((ROOT / "Pulumi.yaml").read_text()), "run `make settings`"
    listed = re.findall(r"(?m)^\| `(\w+)` \|", written)
    assert listed[:12] == list(_COMMON)
    assert listed[12:] == list(SCHEMA)
    assert "(../how-to/high-availability.md)" in written, "a page that a description names becomes a link"


def test_a_misspelt_key_is_told_with_the_one_that_may_be_meant() -> None:
    given = ["aws:region", "eco2:apiReplicas", "eco2:rabbitmqReplica", "eco2:zzz"]
    assert settings.misspelt(given) == [
        "eco2:rabbitmqReplica is not a setting and is ignored; did you mean eco2:rabbitmqReplicas?",
        "eco2:zzz is not a setting and is ignored",
    ]


def test_secrets_are_read_also_when_typing_has_forgotten_their_type() -> None:
    """``typing`` caches only the last 128 parameterised types, and a program with many imports uses more."""
    for number in range(200):
        _ = pulumi.Output[Literal[number]]
    load()


def test_the_program_looks_for_misspelt_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[str] = []
    monkeypatch.setenv("PULUMI_CONFIG", json.dumps({"eco2:apiReplica": "2"}))
    monkeypatch.setattr(pulumi.log, "warn", told.append)
    load()
    assert told == ["eco2:apiReplica is not a setting and is ignored; did you mean eco2:apiReplicas?"]


@pytest.mark.parametrize(
    ("key", "value", "message"),
    [
        ("rabbitmqReplicas", 2, r"odd \(got 2\).*Use 3"),
        ("rabbitmqReplicas", 0, r"odd \(got 0\).*Use 1"),
        ("rabbitmqStorage", "3Gi", "twice rabbitmqResources.memoryLimit"),
        ("rabbitmqTerminationGraceSeconds", 5, "30 or more"),
        ("rabbitmqMemoryRequest", "4Gi", r"memoryRequest \(4Gi\) is above rabbitmqResources.memoryLimit \(2Gi\)"),
        ("workerCpuRequest", "3", "workerResources.cpuRequest .* is above"),
        ("redisMaxMemory", "900Mi", "three quarters of redisResources.memoryLimit"),
        ("redisStorage", "1Gi", "twice redisMaxMemory"),
        ("redisPassword", "short", "openssl rand"),
        ("redisPassword", "sixteen-or-more-but with spaces", "openssl rand"),
        ("modelApiKey", "sk-1\r", "modelApiKey contains a space, a line break"),
        ("modelApiKey", "\ufeffsk-1", "non-ASCII"),
        ("postgresPassword", "short", "postgresPassword must be 16 .*openssl rand"),
        (
            "postgresMaxConnections",
            200,
            r"\(200\) times 4Mi must be at most half of postgresResources.memoryLimit \(1Gi\)",
        ),
        ("postgresImage", "postgres:latest", "needs a tag"),
        ("characterReplicas", 0, "1 or more"),
        ("saverMemoryRequest", "1Gi", "saverResources.memoryRequest .* is above"),
        ("deadletterReplaySeconds", 0, "1 or more"),
        ("apiServiceType", "NodePort", "ClusterIP, LoadBalancer"),
        ("apiReplicas", 0, "1 or more"),
        ("appImage", "registry.example:5000/app", "needs a tag"),
        ("appImage", "app:latest", "needs a tag"),
        ("appImage", "app:1@sha256:0123", "needs a whole digest"),
        ("appImage", f"app@sha256:{'A' * 64}", "needs a whole digest"),
        ("imageDigests", "always", "required, optional"),
        ("imagePullPolicy", "Sometimes", "Always, IfNotPresent, Never"),
        ("modelBaseUrl", "model.example/v1", "https://"),
        ("logLevel", "LOUD", "DEBUG, INFO"),
        ("apiMemoryLimit", "1 GB", "not a Kubernetes quantity"),
    ],
)
def test_a_value_that_cannot_work_is_refused_with_its_reason(key: str, value: object, message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        load(**{key: value})


def test_a_flat_key_that_an_object_overrules_is_told(monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", told.append)
    load(workerCpuRequest="100m", workerMemoryLimit="3Gi", workerResources={"cpuRequest": "200m", "cpuLimit": "1"})
    assert told == ["workerCpuRequest is ignored, because workerResources overrides it with 200m"]


def test_an_object_has_the_last_word_on_cpu_and_memory_and_the_flat_keys_say_what_it_leaves_out() -> None:
    flat = {"workerCpuRequest": "100m", "workerMemoryLimit": "3Gi"}
    stack = run_stack("dev", **flat, workerResources='{"cpuRequest": "200m", "cpuLimit": 3}')
    [container] = stack.one("Deployment", "scan-worker").spec["template"]["spec"]["containers"]
    resources = container["resources"]
    assert (resources["requests"]["cpu"], resources["limits"]["cpu"]) == ("200m", "3")
    assert (resources["requests"]["memory"], resources["limits"]["memory"]) == ("1Gi", "3Gi")


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"cpuRequst": "1"}, r"apiResources\.cpuRequst is not a setting\. Use cpuRequest, cpuLimit, memoryRequest"),
        ({"memoryLimit": "1 GB"}, r"apiResources\.memoryLimit: '1 GB' is not a Kubernetes quantity\. Use .*512Mi"),
        ({"memoryLimit": "512m"}, r"apiResources\.memoryLimit must be a quantity, .* 1Gi for memory \(got '512m'\)"),
        ({"cpuLimit": True}, r"apiResources\.cpuLimit must be a quantity, such as 500m for CPU"),
        ({"cpuLimit": None}, r"apiResources\.cpuLimit must be a quantity.*got None"),
        ({"cpuRequest": 3}, r"apiResources\.cpuRequest \(3\) is above apiResources\.cpuLimit \(2\)"),
        ("[1]", r"apiResources must be an object such as \{cpuRequest: 500m"),
    ],
)
def test_what_an_object_cannot_have_is_refused_with_the_field_and_the_remedy(given: object, message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        load(apiResources=given)


@pytest.mark.parametrize("image", ["registry.example:5000/app:1", f"app@sha256:{'0' * 64}"])
def test_a_tag_or_a_digest_is_enough_for_an_image(image: str) -> None:
    load(appImage=image)


def load_prod(**overlay: object) -> None:
    record(settings.load, stack_config("prod", **overlay))


@pytest.mark.parametrize(
    ("overlay", "is_open"),
    [({}, True), ({"apiServiceType": "ClusterIP"}, False), ({"clientCidrs": "10.0.0.0/8"}, False)],
)
def test_an_api_that_anybody_can_reach_is_told(
    overlay: dict[str, str], is_open: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    told: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", told.append)
    load_prod(**overlay)
    assert (settings.OPEN_TO_ANYBODY in told) == is_open


def test_images_without_a_digest_are_all_named_where_digests_are_required() -> None:
    with pytest.raises(SettingsError) as refused:
        load_prod(appImage="app:1", clusterOperatorImage="")
    message = str(refused.value)
    assert "appImage (app:1), clusterOperatorImage (empty, so the tag in its manifest is used)" in message
    assert "crane digest" in message, "it must say where a digest is to be had"
    assert "redisImage" not in message


@pytest.mark.parametrize(
    ("key", "value", "image"),
    [
        ("elasticacheNodeType", "cache.m7g.large", "redisImage"),
        ("rdsInstanceClass", "db.m7g.large", "postgresExporterImage"),
        ("postgresHost", "postgres.example", "postgresImage"),
    ],
)
def test_an_image_that_no_pod_runs_needs_no_digest(key: str, value: str, image: str) -> None:
    load_prod(**{key: value, image: "store:1", "awsVpcId": "vpc-0000000e"})
    with pytest.raises(SettingsError, match=image):
        load_prod(**{image: "store:1"})


def test_production_ships_no_image_that_nobody_has_chosen() -> None:
    own = config_in("Pulumi.prod.yaml")
    assert own["eco2:imageDigests"] == "required"
    assert not [key for key in own if key.endswith("Image")], "a digest is of a registry that only its owner knows"


def test_the_secret_of_webhooks_is_taken_encrypted_alone() -> None:
    name, value = "webhookSecret", "long-enough-for-a-secret"
    check_webhook_secret(name, "")
    pulumi.runtime.set_all_config({f"eco2:{name}": value})
    with pytest.raises(SettingsError, match="--secret"):
        check_webhook_secret(name, value)
    pulumi.runtime.set_all_config({f"eco2:{name}": value}, [f"eco2:{name}"])
    check_webhook_secret(name, value)
    with pytest.raises(SettingsError, match="16 or more"):
        check_webhook_secret(name, "short")
