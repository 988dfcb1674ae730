"""Tests that the settings' schema matches the code, and that an invalid value is reported with its consequence."""

import re
from typing import Literal

import pulumi
import pytest

from eco2._engine.settings import ALL_SECRETS
from infra.config import settings
from infra.config.page import COMMON, PAGE, page
from infra.config.services import check_webhook_secret
from infra.config.settings import config_keys
from infra.library.engine.errors import SettingsError
from infra.library.settings import keys
from tests.common.infra.settings import load
from tests.common.recording import Recording, record
from tests.common.stacks import ROOT, read_config, read_template, stack_config

SCHEMA = {key: entry for key, entry in read_config("Pulumi.yaml").items() if ":" not in key}
TYPES = {str: "string", int: "integer", bool: "boolean", pulumi.Output[str]: "string", dict: "object"}
TYPES[dict[str, object]] = "object"


def test_schema_has_exactly_the_keys_that_are_read() -> None:
    assert set(SCHEMA) == set(config_keys()), "Pulumi.yaml and the code have different settings"


@pytest.mark.parametrize("key", SCHEMA)
def test_schema_key_has_description_and_matching_type(key: str) -> None:
    assert SCHEMA[key]["type"] == TYPES[config_keys()[key]]
    assert len(SCHEMA[key]["description"]) > 10


@pytest.mark.parametrize("key", SCHEMA)
def test_secret_settings_are_marked_in_schema(key: str) -> None:
    is_optional = SCHEMA[key].get("default") in ("", "unset")
    assert SCHEMA[key].get("secret", False) == (config_keys()[key] == pulumi.Output[str] and not is_optional)
    assert "default" not in SCHEMA[key] or not SCHEMA[key].get("secret"), "Pulumi does not allow a default for a secret"


@pytest.mark.parametrize("stack", ["dev", "prod"])
def test_stack_files_have_no_unknown_keys(stack: str) -> None:
    stack_values = read_template(stack)
    unknown = {key for key in stack_values if key.startswith("eco2:")} - {f"eco2:{key}" for key in SCHEMA}
    assert not unknown, "Pulumi silently ignores unknown keys"


def test_settings_page_matches_pulumi_yaml() -> None:
    written = PAGE.read_text()
    assert written == page((ROOT / "Pulumi.yaml").read_text()), "run `make settings`"
    first_cells = re.findall(r"(?m)^\| (`.+?`) \|", written)
    assert sorted(re.findall(r"\w+", " ".join(first_cells))) == sorted(SCHEMA)
    assert set(COMMON) <= set(SCHEMA)
    assert "(../how-to/high-availability.md)" in written, "a page named in a description was not linked"
    assert "(../how-to/change-a-stack.md#delete-data-on-purpose)" in written, "a link lost its anchor"


def test_secrets_load_after_typing_cache_eviction() -> None:
    """``typing`` caches only the last 128 parameterised types, and a program with many imports uses more."""
    for number in range(200):
        _ = pulumi.Output[Literal[number]]
    load()


def test_misspelt_key_is_refused() -> None:
    with pytest.raises(SettingsError, match=r"eco2:apiReplica is not a setting\. Did you mean eco2:apiReplicas\?"):
        load(apiReplica=2)


@pytest.mark.parametrize("key", [key for key in ALL_SECRETS if key != "backupAccessKeyId"])
def test_unencrypted_secret_is_refused(monkeypatch: pytest.MonkeyPatch, key: str) -> None:
    monkeypatch.setattr(keys, "is_config_secret", lambda name: name != f"eco2:{key}")
    with pytest.raises(SettingsError, match=f"unencrypted.*pulumi config set --secret eco2:{key}$"):
        load(**{key: "long-enough-for-a-secret"})


@pytest.mark.parametrize(
    ("key", "value", "message"),
    [
        ("rabbitmqReplicas", 2, r"odd \(got 2\).*Use 3"),
        ("rabbitmqReplicas", 0, r"odd \(got 0\).*Use 1"),
        ("rabbitmqStorage", "3Gi", "twice rabbitmqResources.memoryLimit"),
        ("rabbitmqTerminationGraceSeconds", 5, "30 or more"),
        ("rabbitmqMemoryRequest", "4Gi", r"memoryRequest \(4Gi\) is above rabbitmqResources.memoryLimit \(2Gi\)"),
        ("apiCpuRequest", "3", "apiResources.cpuRequest .* is above"),
        ("redisMaxMemory", "900Mi", "three quarters of redisResources.memoryLimit"),
        ("redisStorage", "2Gi", "Raise redisStorage to 2560Mi .* or lower redisMaxMemory to 512Mi"),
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
def test_invalid_value_is_rejected_with_reason(key: str, value: object, message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        load(**{key: value})


def test_overridden_flat_key_gets_warning(monkeypatch: pytest.MonkeyPatch) -> None:
    warnings: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    load(workerCpuRequest="100m", workerMemoryLimit="3Gi", workerResources={"cpuRequest": "200m", "cpuLimit": "1"})
    assert warnings == ["workerCpuRequest is ignored, because workerResources overrides it with 200m"]


def test_resources_object_overrides_flat_keys(variant: Recording) -> None:
    [container] = variant.one("Deployment", "scan-worker").spec["template"]["spec"]["containers"]
    resources = container["resources"]
    assert (resources["requests"]["cpu"], resources["limits"]["cpu"]) == ("200m", "3")
    assert (resources["requests"]["memory"], resources["limits"]["memory"]) == ("256Mi", "3Gi")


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
def test_invalid_resources_field_is_rejected_with_fix(given: object, message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        load(apiResources=given)


@pytest.mark.parametrize("image", ["registry.example:5000/app:1", f"app@sha256:{'0' * 64}"])
def test_tag_or_a_digest_is_enough_for_an_image(image: str) -> None:
    load(appImage=image)


def load_prod(**overlay: object) -> None:
    record(settings.load, stack_config("prod", **overlay))


def test_required_digests_error_lists_all_images() -> None:
    with pytest.raises(SettingsError) as refused:
        load_prod(appImage="app:1", clusterOperatorImage="")
    message = str(refused.value)
    assert "appImage (app:1), clusterOperatorImage (empty, so a default tag is used)" in message
    assert "crane digest" in message, "the error does not explain how to get a digest"
    assert "redisImage" not in message


@pytest.mark.parametrize(
    ("key", "value", "image"),
    [
        ("elasticacheNodeType", "cache.m7g.large", "redisImage"),
        ("rdsInstanceClass", "db.m7g.large", "postgresExporterImage"),
        ("postgresHost", "postgres.example", "postgresImage"),
    ],
)
def test_unused_image_needs_no_digest(key: str, value: str, image: str) -> None:
    load_prod(**{key: value, image: "store:1", "awsVpcId": "vpc-0000000e"})
    with pytest.raises(SettingsError, match=image):
        load_prod(**{image: "store:1"})


def test_prod_requires_digests_and_sets_no_images() -> None:
    stack_values = read_template("prod")
    assert stack_values["eco2:imageDigests"] == "required"
    assert not [key for key in stack_values if key.endswith("Image")], (
        "the stack file sets images, which depend on the user's registry"
    )


def test_webhook_secret_must_be_empty_or_long() -> None:
    check_webhook_secret("webhookSecret", "")
    with pytest.raises(SettingsError, match="16 or more"):
        check_webhook_secret("webhookSecret", "short")


ISSUER = {"authIssuer": "https://id.example", "authAudience": "eco2", "authJwksUri": "https://id.example/keys"}


@pytest.mark.parametrize(
    ("overlay", "limit"),
    [
        ({}, 0),
        ({"production": True}, 5),
        (ISSUER, 5),
        ({"userOpenScans": 2}, 2),
        ({"production": True, **ISSUER, "userOpenScans": 0}, 0),
    ],
)
def test_open_scans_are_limited_by_default_with_an_issuer_or_in_production(
    overlay: dict[str, object], limit: int
) -> None:
    assert load(**overlay).api.user_open_scans == limit
