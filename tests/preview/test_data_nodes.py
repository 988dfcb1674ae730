"""No setting removes all broker nodes at once. The updates use the real engine and a stand-in for the AWS plugin."""

import json
import os
import shlex
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from eco2._base.paths import Checkout
from eco2._cli.preview.planning import ensure_pulumi_programs, scratch_checkout
from eco2._engine.workspace import Workspace
from tests.common.recording import ENCRYPTED
from tests.common.stacks import ROOT, stack_config

pytestmark = pytest.mark.long

PROGRAM = """
import os

import pulumi

from infra.config import settings
from infra.services.aws.cloud import cloud


def without_guards(resource):
    resource.opts.protect = resource.opts.delete_before_replace = resource.opts.ignore_changes = None
    return pulumi.ResourceTransformationResult(resource.props, resource.opts)


if os.environ.get("AS_RELEASED"):
    pulumi.runtime.register_stack_transformation(without_guards)
cloud(settings.load())
"""
"""The AWS part of the stack. With ``AS_RELEASED``, it produces the same state as earlier releases."""

NODES_ALONE = {"awsEbsCsi": False, "awsRepository": "", "protectData": False}
OTHER_SUBNETS = {"awsSubnetIds": "subnet-0000001a,subnet-0000001b,subnet-0000001c"}
OTHER_IMAGE = {"awsDataAmiType": "AL2023_ARM_64_STANDARD"}
OTHER_DOMAIN = {"rabbitmqNodeDomain": "brokers"}
UP = "pulumi up --skip-preview"
"""A preview would stop at the same errors, and hide what an update does before it reaches them."""


@dataclass(frozen=True)
class Stack:
    workspace: Workspace
    project: Path
    folder_of_groups: Path

    def groups(self) -> dict[str, str]:
        return {file.name: file.read_text() for file in self.folder_of_groups.iterdir()}

    def configure(self, **settings: object) -> None:
        file = self.project / "Pulumi.prod.yaml"
        salt = [line for line in file.read_text().splitlines() if line.startswith("encryptionsalt:")]
        config = stack_config("prod", **NODES_ALONE | settings)
        secrets = [f"--secret={key}={config.pop(key)}" for key in config.keys() & ENCRYPTED]
        file.write_text("\n".join([*salt, f"config: {json.dumps(config)}"]))
        self.run(shlex.join(["pulumi", "config", "set-all", *secrets]))

    def run(self, command: str, *, fails: bool = False, **environment: str) -> str:
        variables = {"NODE_GROUPS": str(self.folder_of_groups), "PULUMI_SKIP_CONFIRMATIONS": "true", **environment}
        result = subprocess.run(
            shlex.split(command),
            cwd=self.project,
            env={**os.environ, **self.workspace.environment, "PYTHONPATH": str(ROOT), **variables},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        assert (result.returncode != 0) == fails, result.stdout
        return result.stdout


@pytest.fixture
def stack(tmp_path: Path) -> Iterator[Stack]:
    """Provides a stack that is not yet deployed."""
    plugin = tmp_path / "plugin"
    project = tmp_path / "project"
    groups = tmp_path / "groups"
    plugin.write_text("#!/usr/bin/env python3\nfrom tests.preview.node_groups import main\nmain()\n")
    plugin.chmod(0o755)
    project.mkdir()
    groups.mkdir()
    (project / "Pulumi.yaml").write_text("name: eco2\nruntime: python\n")
    (project / "__main__.py").write_text(PROGRAM)
    with scratch_checkout(Checkout(ROOT)) as checkout:
        workspace = Workspace(checkout, "prod", {**ensure_pulumi_programs(checkout), "pulumi-resource-aws": plugin})
        workspace.install_engine_and_plugins(["kubernetes", "aws"])
        stack = Stack(workspace, project, groups)
        stack.run("pulumi stack init prod --no-select")
        stack.configure()
        yield stack


def test_node_group_replacement_and_deletion_are_rejected(stack: Stack) -> None:
    stack.run(UP)
    before = stack.groups()
    for change, refusal in (
        (OTHER_SUBNETS, "unable to replace resource"),
        (OTHER_IMAGE, "unable to replace resource"),
        ({"awsClusterName": "another"}, "unable to replace resource"),
        ({"awsClusterName": ""}, "because it is protected"),
        ({"rabbitmqExisting": "theirs", "rabbitmqExistingNamespace": "theirs"}, "because it is protected"),
    ):
        stack.configure(**change)
        assert refusal in stack.run(UP, fails=True), change
        assert stack.groups() == before, change
    stack.configure()
    stack.run(f"{UP} --expect-no-changes")


def test_upgrade_from_release_keeps_node_group(stack: Stack) -> None:
    stack.run(UP, AS_RELEASED="true")
    before = stack.groups()
    stack.configure(**OTHER_SUBNETS)
    assert "ResourceInUseException" in stack.run(UP, fails=True)
    stack.configure(**OTHER_DOMAIN)
    stack.run(UP)
    assert stack.groups() == before
    assert '"domain": "brokers"' in stack.run("pulumi stack export")


def test_node_group_can_be_recreated_and_stack_destroyed(stack: Stack) -> None:
    """Follows docs/how-to/aws.md."""
    stack.run(UP)
    (name,) = stack.groups()
    (stack.folder_of_groups / name).unlink()
    stack.configure(**OTHER_SUBNETS, **OTHER_IMAGE)
    stack.run("pulumi refresh --target '**NodeGroup::data'")
    stack.run("pulumi up")
    assert stack.groups().keys() == {name}

    stack.run("pulumi destroy", fails=True)
    stack.run("pulumi state unprotect --all")
    stack.run("pulumi destroy")
    assert not stack.groups()
