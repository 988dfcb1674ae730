"""Uses the plans of Terraform's AWS provider to find the setting changes that remove all broker nodes at once.

Each such change must be blocked by a protected node group, which Pulumi neither deletes nor replaces.
"""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.aws.account import UNSUPPORTED_ATTRIBUTES, Account
from tests.aws.opentofu import OpenTofu
from tests.aws.sandbox import Sandbox
from tests.aws.translation import Json, module, prod
from tests.common.stacks import AWS_BACKUPS, STORES, read_config

pytestmark = pytest.mark.long

GROUP = "aws_eks_node_group.data"
TEMPLATE = "aws_launch_template.data"
UNPROTECTED = {"protectData": False}
"""The node group is protected even with this setting."""
NOTHING = None
UPDATE = "update"
REPLACE = "replace"
DELETE = "delete"
CHANGES: list[tuple[Json, str | None]] = [
    ({"awsSubnetIds": "subnet-0000001a,subnet-0000001b,subnet-0000001c"}, REPLACE),
    ({"awsDataAmiType": "AL2023_ARM_64_STANDARD"}, REPLACE),
    ({"awsClusterName": "another"}, REPLACE),
    ({"awsClusterName": ""}, DELETE),
    ({"rabbitmqExisting": "shared", "rabbitmqExistingNamespace": "brokers"}, DELETE),
    ({"awsDataInstanceType": "m7i.xlarge"}, UPDATE),
    ({"awsDataDiskGib": 80}, UPDATE),
    ({"awsClusterSecurityGroupId": "sg-0000001d"}, UPDATE),
    ({"rabbitmqNodeDomain": "brokers"}, UPDATE),
    ({"rabbitmqReplicas": 5}, UPDATE),
    ({"awsCniOnNodes": False, "awsEbsCsi": False, "awsPodIdentityAgent": False, "awsRepository": ""}, NOTHING),
    (AWS_BACKUPS, NOTHING),
    (STORES | {"elasticacheTokenUpdate": "SET", "protectData": True}, NOTHING),
]
"""Setting changes, and the action that the provider plans for the node group."""

Planner = Callable[[Json], dict[str, str]]


def attributes(state: Json, address: str) -> Json:
    [resource] = [resource for resource in state["resources"] if f"{resource['type']}.{resource['name']}" == address]
    return resource["instances"][0]["attributes"]


def add_missing_attributes(file: Path, security_group: str) -> None:
    """Adds the node group and launch template attributes that MiniStack drops to a state file."""
    state = json.loads(file.read_text())
    group = attributes(state, GROUP)
    template = attributes(state, TEMPLATE)
    version = str(template["latest_version"])
    group["launch_template"] = [{"id": template["id"], "name": template["name"], "version": version}]
    group["update_config"] = [{"max_unavailable": 1, "max_unavailable_percentage": 0, "update_strategy": ""}]
    template["network_interfaces"][0] |= {"security_groups": [security_group], "delete_on_termination": "true"}
    file.write_text(json.dumps(state))


@pytest.fixture(scope="module")
def account(sandbox: Sandbox) -> Account:
    return Account(sandbox)


@pytest.fixture(scope="module")
def plan_changes(sandbox: Sandbox, account: Account) -> Planner:
    """Returns a function that plans setting changes on the created stack. Like Pulumi, it does not refresh."""
    tofu = OpenTofu(sandbox)
    settings = account.settings | UNPROTECTED
    folder = tofu.write("prod", module(prod(**settings), tofu.schemas, UNSUPPORTED_ATTRIBUTES))
    tofu.apply(folder)
    add_missing_attributes(folder / "terraform.tfstate", account.settings["awsClusterSecurityGroupId"])

    def plan(changes: Json) -> dict[str, str]:
        tofu.write("prod", module(prod(**settings | changes), tofu.schemas))
        return tofu.plan(folder, "-refresh=false")

    assert not {GROUP, TEMPLATE} & set(plan({})), "the plan has changes although the settings are unchanged"
    return plan


def test_cases_cover_every_aws_setting() -> None:
    settings = {key for key in read_config("Pulumi.yaml") if key.startswith(("aws", "elasticache", "rds"))}
    assert settings <= {key for changes, _ in CHANGES for key in changes}


@pytest.mark.parametrize(("changes", "action"), CHANGES, ids=[f"{next(iter(changes))}-{to}" for changes, to in CHANGES])
def test_node_group_replacement_is_blocked_by_protection(
    plan_changes: Planner, account: Account, changes: Json, action: str | None
) -> None:
    assert plan_changes(changes).get(GROUP) == action
    if action in (REPLACE, DELETE):
        before, after = (prod(**account.settings | UNPROTECTED | more) for more in ({}, changes))
        protected = [stack[GROUP].protected for stack in (before, after) if GROUP in stack]
        assert set(protected) == {True}


def test_subnet_order_does_not_change_node_group(plan_changes: Planner, account: Account) -> None:
    backwards = ",".join(reversed(account.settings["awsSubnetIds"].split(",")))
    assert GROUP not in plan_changes({"awsSubnetIds": backwards})
