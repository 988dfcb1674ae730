"""A user of the last release upgrades each of its templates with only the commands under "Before you upgrade".

The release's own package writes the project and its state. There is no cluster, so the commands that read one are left
to tests/cluster/test_upgrade.py.
"""

import json
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest

from app.api.version import VERSION
from eco2._base.paths import Checkout
from eco2._cli.preview.planning import ensure_pulumi_programs, scratch_checkout
from eco2._engine.workspace import Workspace
from infra.library.engine.data_resources import holds_data
from tests.common.package import build_wheel
from tests.common.recording import ENCRYPTED
from tests.common.stacks import IMAGES, ROOT, UNSET
from tests.common.upgrade_steps import IN_PROJECT, Case, ReleasedTool, list_commands
from tests.preview.projects import POLICY_PACK

pytestmark = pytest.mark.long

ENGINE = {"PULUMI_SKIP_CONFIRMATIONS": "true", "PULUMI_SKIP_CHECKPOINTS": "true", "PULUMI_DEBUG_COMMANDS": "true"}
"""Confirms Pulumi's prompts, and saves the state only at the end."""
NEEDS_CLUSTER = ("eco2 setup ", "eco2 doctor ")
MANIFESTS = {f"eco2:{key}": value for key, value in UNSET.items() if "Manifest" in key}
LIBRARY = MANIFESTS | {"image": "registry.example/shop:1"}
OWN_DEV = {f"eco2:{key}": value for key, value in UNSET.items() if not key.startswith("aws")}
OWN_PROD = OWN_DEV | {f"eco2:{key}": value for key, value in IMAGES.items()} | {"eco2:awsClusterName": ""}
"""The lab's AWS plugin cannot deploy, so prod runs without AWS."""


@dataclass(frozen=True)
class ReleasedStack:
    name: str
    settings: Mapping[str, str]
    """What setup or the user has written with the last release."""


@dataclass(frozen=True)
class User:
    tool: ReleasedTool
    profile: str

    def run(self, command: str) -> str:
        return self.tool.run_shell(f"{self.profile} && {command}").stdout

    def deploy(self, stack: ReleasedStack) -> None:
        settings = {**stack.settings, "kubernetes:renderYamlToDirectory": str(self.tool.folder.parent / stack.name)}
        flags = (f"--{'secret' if key in ENCRYPTED else 'plaintext'}={key}={value}" for key, value in settings.items())
        self.run(f"pulumi stack init {stack.name} && pulumi config set-all {shlex.join(flags)}")
        self.run(f"pulumi up --skip-preview --policy-pack policies --policy-pack-config policies/{stack.name}.json")

    def read_creation_times(self, stack: str) -> dict[str, str]:
        """Returns when each resource with data was created. A replacement changes that time."""
        resources = json.loads(self.run(f"pulumi stack export --stack {stack}"))["deployment"]["resources"]
        with_data = (resource for resource in resources if holds_data(resource["type"], resource.get("inputs", {})))
        return {f"{resource['type']} {resource['id']}": resource["created"] for resource in with_data}


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return build_wheel(tmp_path_factory.mktemp("wheel"))


@pytest.fixture
def user(tmp_path: Path) -> Iterator[User]:
    """Provides the last release's command, and Pulumi with an empty backend."""
    tool = ReleasedTool(tmp_path / "user")
    with scratch_checkout(Checkout(ROOT)) as place:
        workspace = Workspace(place, "dev", ensure_pulumi_programs(place))
        workspace.install_engine_and_plugins(["kubernetes", "aws"])
        variables = workspace.environment | ENGINE
        exports = shlex.join(f"{name}={value}" for name, value in variables.items() if name != "PULUMI_STACK")
        yield User(tool, f"export {exports} && {tool.exports}")


def check_upgrade(user: User, wheel: Path, *stacks: ReleasedStack) -> None:
    user.run("pulumi install")
    for stack in stacks:
        user.deploy(stack)
    before = {stack.name: user.read_creation_times(stack.name) for stack in stacks}
    assert all(any(":Queue " in resource for resource in times) for times in before.values())

    for stack in stacks:
        cases = IN_PROJECT if "eco2:redisImage" in stack.settings else (*IN_PROJECT, Case.DEFAULT_IMAGES)
        commands = list_commands(cases, STACK=stack.name, URL=str(wheel))
        start = 0 if stack is stacks[0] else commands.index(f"pulumi stack select {stack.name}")
        outputs = [user.run(command) for command in commands[start:] if not command.startswith(NEEDS_CLUSTER)]
        assert any(POLICY_PACK in output for output in outputs), "the policy pack did not run"
        assert before[stack.name].items() <= user.read_creation_times(stack.name).items()
    assert user.run("stacks/.venv/bin/eco2 --version").startswith(f"eco2 {VERSION}")


@pytest.mark.parametrize("option", ["--example celery", "--example django", "--example queues", "--app shop:app"])
def test_library_project_upgrades_without_data_loss(user: User, wheel: Path, option: str) -> None:
    user.run(f"eco2 init {option}")
    check_upgrade(user, wheel, ReleasedStack("dev", LIBRARY), ReleasedStack("prod", LIBRARY))


def test_own_stack_upgrades_without_data_loss(user: User, wheel: Path) -> None:
    user.run("eco2 init")
    # Without AWS, the last release's setup adds the cluster's StorageClass to the policy file.
    policies = user.tool.folder / "policies" / "prod.json"
    rules = json.loads(policies.read_text()) | {"require-encrypted-volumes": {"trusted": ["gp3"]}}
    policies.write_text(json.dumps(rules))
    check_upgrade(user, wheel, ReleasedStack("dev", OWN_DEV), ReleasedStack("prod", OWN_PROD))
