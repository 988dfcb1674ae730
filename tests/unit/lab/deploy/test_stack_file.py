import hashlib
from pathlib import Path

import pytest

from eco2._base.errors import CliError
from eco2._engine.settings import (
    SECRETS,
    find_missing_secrets,
    make_setting_placeholders,
    merge_stack_file,
    needed_secrets,
    parse_overrides,
    program_secrets,
)
from eco2._project.stack_file import read_stack_file
from lab.deploy.stack_file import build_lab_settings, find_lab_defaults

ENCRYPTED = {"encryptionsalt": "v1:salt", "config": {"eco2:modelApiKey": {"secure": "v1:lab"}}}


@pytest.fixture
def manifest(tmp_path: Path) -> Path:
    file = tmp_path / "operator.yml"
    file.write_text("kind: List\n")
    return file


def test_lab_values_override_stack_values() -> None:
    stack_file = {"config": {"eco2:storageClass": "standard", "eco2:rabbitmqReplicas": 3}}
    config = merge_stack_file(stack_file, {"storageClass": "gp3"}, ENCRYPTED)["config"]
    assert config["eco2:storageClass"] == "gp3"
    assert config["eco2:rabbitmqReplicas"] == 3, "the stack's own setting was lost"


def test_lab_defaults_apply_only_to_unset_settings() -> None:
    assert "workerCpuRequest" in find_lab_defaults({})
    assert find_lab_defaults({"config": {"eco2:workerCpuRequest": "1"}}) == {}
    assert find_lab_defaults({"config": {"eco2:workerResources": {"cpuRequest": "1"}}}) == {}


def test_flat_override_replaces_the_field_of_a_resources_object() -> None:
    stack_file = {"config": {"eco2:workerResources": {"cpuRequest": "1", "cpuLimit": "2"}}}
    config = merge_stack_file(stack_file, {"workerCpuRequest": "100m"}, ENCRYPTED)["config"]
    assert config["eco2:workerResources"] == {"cpuLimit": "2"}
    assert config["eco2:workerCpuRequest"] == "100m"


def test_stack_file_secrets_are_dropped() -> None:
    stack_file = {"encryptionsalt": "v1:other", "config": {"eco2:token": {"secure": "v1:other"}, "aws:region": "r"}}
    content = merge_stack_file(stack_file, {}, ENCRYPTED)
    assert content["encryptionsalt"] == "v1:salt"
    assert "eco2:token" not in content["config"], "a secret with another passphrase was kept"
    assert content["config"]["aws:region"] == "r"


def test_labs_secrets_stay_encrypted() -> None:
    assert merge_stack_file({}, {}, ENCRYPTED)["config"]["eco2:modelApiKey"] == {"secure": "v1:lab"}


def test_new_lab_generates_all_secrets() -> None:
    assert find_missing_secrets({"encryptionsalt": "v1:salt"}) == [f"eco2:{name}" for name in SECRETS]


def test_existing_lab_generates_only_missing_secrets() -> None:
    missing = find_missing_secrets(ENCRYPTED)
    assert "eco2:postgresPassword" in missing, "a missing secret was not found"
    assert "eco2:modelApiKey" not in missing, "an existing secret was reported as missing"


@pytest.mark.parametrize("own", [{}, {"config": None}], ids=["empty file", "empty config"])
def test_stack_file_without_values_is_fine(own: dict[str, None]) -> None:
    assert merge_stack_file(own, {"a": "b"}, ENCRYPTED)["config"]["eco2:a"] == "b"


def test_manifests_come_with_their_checksum(manifest: Path) -> None:
    values = build_lab_settings(lambda name: f"localhost/eco2/{name}:1", lambda tool: manifest)
    assert values["clusterOperatorManifest"] == str(manifest)
    assert values["topologyOperatorManifestSha256"] == hashlib.sha256(manifest.read_bytes()).hexdigest()


def test_all_images_come_from_lab(manifest: Path) -> None:
    values = build_lab_settings(lambda name: f"localhost/eco2/{name}:1", lambda tool: manifest)
    images = {key: value for key, value in values.items() if key.endswith("Image")}
    assert len(images) == 16
    assert all(value.startswith("localhost/eco2/") for value in images.values()), "an image is not local"


def test_builtin_model_needs_no_key() -> None:
    stack_file = {"config": {"eco2:model": "builtin"}}
    assert needed_secrets(stack_file) == ["redisPassword", "postgresPassword"]
    assert needed_secrets({}) == list(SECRETS)


def test_preview_placeholders_fill_only_unset_values() -> None:
    given = {"eco2:appImage": "registry/app:7", "eco2:awsVpcId": "vpc-7", "shop:image": "registry/shop:7"}
    assert not given.keys() & make_setting_placeholders(given, {}, "shop:image"), "the stack's value was replaced"
    assert not given.keys() & make_setting_placeholders({}, given, "shop:image"), "the project's value was replaced"
    assert given.keys() <= make_setting_placeholders({}, dict.fromkeys(given, ""), "shop:image").keys()


def test_default_image_gets_only_its_missing_digest() -> None:
    defaults = {"eco2:imageDigests": "required", "eco2:redisImage": "redis:8", "eco2:postgresImage": "p:17@sha256:1"}
    values = make_setting_placeholders({}, defaults | {"eco2:awsVpcId": "vpc-7"})
    assert {key: values[key] for key in {*defaults, "eco2:awsVpcId"} & values.keys()} == {
        "eco2:redisImage": f"redis:8@sha256:{'0' * 64}"
    }
    assert make_setting_placeholders({}, defaults, has_esc=True)["eco2:redisImage"].startswith("registry.example/")


def test_required_digests_get_placeholder_for_every_image() -> None:
    images = {
        key: value
        for key, value in make_setting_placeholders({"eco2:imageDigests": "required"}, {}).items()
        if "Image" in key
    }
    assert len(images) == 18
    assert all(value.endswith(f"@sha256:{'0' * 64}") for value in images.values()), "an image is no placeholder"
    stack_values = {"eco2:imageDigests": "required", "eco2:redisImage": "r@sha256:1"}
    assert "eco2:redisImage" not in make_setting_placeholders(stack_values, {})


def test_stack_kubeconfig_and_context_are_dropped() -> None:
    stack_values = {
        "kubernetes:kubeconfig": "/etc/prod",
        "kubernetes:context": "prod",
        "kubernetes:enablePatchForce": "true",
    }
    assert list(merge_stack_file({"config": stack_values}, {}, {"encryptionsalt": "salt"})["config"]) == [
        "kubernetes:enablePatchForce"
    ]


SCHEMA = {"apiReplicas": {}, "redisPassword": {"secret": True}}


@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"], ids=["LF", "CRLF", "CR"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_stack_file_accepts_any_encoding_and_line_ending(encoding: str, line_end: str, tmp_path: Path) -> None:
    file = tmp_path / "Pulumi.mine.yaml"
    file.write_bytes("# 우리 것\nconfig:\n  eco2:apiReplicas: 2\n".replace("\n", line_end).encode(encoding))
    assert read_stack_file(file) == {"config": {"eco2:apiReplicas": 2}}


@pytest.mark.parametrize(
    ("typed", "message"),
    [
        (b"config:\n  eco2:a: 1\n\teco2:b: 2\n", "line 3: found character '\\\\t'"),
        (b"config:\n  eco2:a: [1\n", "line 3: expected"),
        ("config:\n  # 우리 것\n".encode("cp949"), r"is not UTF-8 \(line 2\)"),
        ("config: {}\n".encode("utf-16-le"), "is not UTF-8"),
        (b"config:\n  eco2:a: \x1b\n", "control character U.001B"),
        (b"config:\n  eco2:apiReplicas:2\n", "is not a valid stack file.* eco2:apiReplicas: 2"),
        (b"- eco2:apiReplicas\n", "is not a valid stack file"),
    ],
)
def test_invalid_stack_file_is_reported_with_line_and_cause(typed: bytes, message: str, tmp_path: Path) -> None:
    file = tmp_path / "Pulumi.mine.yaml"
    file.write_bytes(typed)
    with pytest.raises(CliError, match=rf"Pulumi\.mine\.yaml.*{message}"):
        read_stack_file(file)


def test_set_option_accepts_namespace_prefix() -> None:
    assert (
        parse_overrides([("eco2:apiReplicas", "2")], SCHEMA)
        == parse_overrides([("apiReplicas", "2")], SCHEMA)
        == {"apiReplicas": "2"}
    )


def test_unknown_setting_is_rejected_with_suggestion() -> None:
    with pytest.raises(CliError, match=r"--set apiReplica: there is no such setting; did you mean apiReplicas\?"):
        parse_overrides([("apiReplica", "2")], SCHEMA)


@pytest.mark.parametrize("key", SECRETS)
def test_secret_on_command_line_is_rejected_with_fix(key: str) -> None:
    with pytest.raises(CliError, match=f"--set {key}: .*docs/contributing/lab.md") as refused:
        parse_overrides([(f"eco2:{key}", "hidden-value")], SCHEMA)
    assert "hidden" not in str(refused.value)


def test_nested_program_secrets_are_substituted_or_dropped() -> None:
    own = {"config": {"shop:smtp": [{"host": "mail", "password": {"secure": "v1:other"}}], "shop:ui": {"secure": True}}}
    [key] = program_secrets(own["config"])
    assert merge_stack_file(own, {}, {**ENCRYPTED, "config": {key: {"secure": "v1:lab"}}})["config"] == {
        "shop:smtp": [{"host": "mail", "password": {"secure": "v1:lab"}}],
        "shop:ui": {"secure": True},
    }
    assert "shop:smtp" not in merge_stack_file(own, {}, ENCRYPTED)["config"]
