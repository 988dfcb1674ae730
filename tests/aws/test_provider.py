"""Terraform's AWS provider validates and plans every AWS resource of prod, without an account or an emulator."""

import json
from dataclasses import replace
from typing import Any

import pytest

from tests.aws.opentofu import OpenTofu
from tests.aws.sandbox import Sandbox
from tests.aws.translation import Json, module, prod
from tests.common.stacks import AWS_BACKUPS, STORES

VARIANTS: dict[str, dict[str, Any]] = {
    "plain": {},
    "stores": STORES,
    "backups": AWS_BACKUPS | {"restoreUrl": "s3://old/prod"},
    "turned": STORES
    | {
        "protectData": False,
        "elasticacheTokenUpdate": "SET",
        "awsDataInstanceType": "m7g.large",
        "awsDataAmiType": "AL2023_ARM_64_STANDARD",
        "awsCniOnNodes": False,
        "awsPodIdentityAgent": False,
        "awsRepository": "",
    },
}
"""Other settings only remove resources."""

NODES = "aws_eks_node_group.data"
CACHE = "aws_elasticache_replication_group.redis"
MISTAKES: dict[str, tuple[str, Json, str]] = {
    "taint": (NODES, {"taints": [{"key": "domain", "effect": "NoSchedule"}]}, "NoSchedule"),
    "ami": (NODES, {"amiType": "AL2023_x86"}, "ami_type"),
    "missing": (NODES, {"scalingConfig": {"minSize": 3, "maxSize": 3}}, "desired_size"),
    "unknown": (NODES, {"diskGib": 50}, "disk_gib"),
    "token": (CACHE, {"authToken": "short"}, "auth_token"),
    "version": (CACHE, {"engineVersion": "7.1.0"}, "engine_version"),
    "log": ("aws_db_instance.postgres", {"enabledCloudwatchLogsExports": ["postgres"]}, "cloudwatch_logs"),
    "trust": ("aws_iam_role.data-node", {"assumeRolePolicy": "{"}, "assume_role_policy"),
}
"""A resource, overrides for its inputs, and a word from the expected error."""


@pytest.fixture(scope="module")
def tofu(sandbox: Sandbox) -> OpenTofu:
    return OpenTofu(sandbox)


def module_with_error(tofu: OpenTofu, address: str, inputs: Json) -> Json:
    resources = prod(**STORES)
    resources[address] = replace(resources[address], inputs=resources[address].inputs | inputs)
    return module(resources, tofu.schemas)


def test_sandbox_isolates_network_and_environment(sandbox: Sandbox, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_PROFILE", "the-callers")
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "the-callers")
    assert [link["ifname"] for link in json.loads(sandbox.run("ip", "-json", "link", "show", "up").stdout)] == ["lo"]
    environment = sandbox.run("env").stdout
    assert "AWS_EC2_METADATA_DISABLED=true" in environment
    assert "the-callers" not in environment


def test_provider_validates_every_resource(tofu: OpenTofu) -> None:
    modules = {name: module(prod(**settings), tofu.schemas) for name, settings in VARIANTS.items()}
    assert tofu.validation_errors("variants", modules) == {}


def test_provider_detects_injected_errors(tofu: OpenTofu) -> None:
    modules = {name: module_with_error(tofu, address, inputs) for name, (address, inputs, _) in MISTAKES.items()}
    errors = tofu.validation_errors("mistakes", modules)
    missed = [name for name, (_, _, word) in MISTAKES.items() if word not in " ".join(errors.get(name, []))]
    assert not missed, errors


def test_provider_detects_conflicting_arguments(tofu: OpenTofu) -> None:
    """The provider finds these conflicts while planning, which starts only when each argument is valid by itself."""
    errors = tofu.validation_errors(
        "together", {"zones": module_with_error(tofu, CACHE, {"automaticFailoverEnabled": False})}
    )
    assert "automatic_failover_enabled must be true if multi_az_enabled is true" in " ".join(errors["zones"])
