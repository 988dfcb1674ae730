"""Terraform's AWS provider creates, updates and destroys prod's AWS resources, with both stores, in an emulator."""

import json
from dataclasses import dataclass

import pytest

from tests.aws.account import CLUSTER, UNSUPPORTED_ATTRIBUTES, Account
from tests.aws.opentofu import OpenTofu
from tests.aws.permissions import POLICY, denied_calls, retagged
from tests.aws.sandbox import Sandbox
from tests.aws.translation import Json, module, prod
from tests.common.stacks import STORES

pytestmark = pytest.mark.long
UPDATE = {
    "awsDataInstanceType": "m7i.xlarge",
    "awsDataDiskGib": 80,
    "rdsInstanceClass": "db.m7g.xlarge",
    "postgresStorage": "40Gi",
    "postgresPassword": "another-dummy-database-password",
    "redisPassword": "another-dummy-password",
    "elasticacheTokenUpdate": "ROTATE",
    "protectData": False,
}
LAST_UPDATE = UPDATE | {"elasticacheTokenUpdate": "SET", "elasticacheNodeType": "cache.m7g.xlarge"}
"""Applied with changed tags. MiniStack accepts the node type and the tags, but still reports some old values."""

LISTS = {
    "ec2 describe_launch_templates": "LaunchTemplates",
    "ec2 describe_security_groups": "SecurityGroups",
    "ecr describe_repositories": "repositories",
    "eks list_addons": "addons",
    "eks list_nodegroups": "nodegroups",
    "elasticache describe_cache_parameter_groups": "CacheParameterGroups",
    "elasticache describe_cache_subnet_groups": "CacheSubnetGroups",
    "elasticache describe_replication_groups": "ReplicationGroups",
    "iam list_roles": "Roles",
    "rds describe_db_instances": "DBInstances",
    "rds describe_db_parameter_groups": "DBParameterGroups",
    "rds describe_db_subnet_groups": "DBSubnetGroups",
}
"""The API calls that list an account's resources, and the keys of their responses."""


@dataclass(frozen=True, kw_only=True)
class Step:
    done: dict[str, str]
    """The actions by address."""
    drift: list[str]
    """The changes that the next plan would make."""
    counts: dict[str, int]
    """The resource counts that the emulator reports afterwards."""


@dataclass(frozen=True, kw_only=True, repr=False)
class Lifecycle:
    """The results of a whole lifecycle. It contains no passwords, because pytest may print it."""

    addresses: list[str]
    before: dict[str, int]
    """The resource counts when the account has only its cluster."""
    created: Step
    updated: Step
    retagged: dict[str, str]
    destroyed: dict[str, str]
    after: dict[str, int]
    database: Json
    """The emulator's description of the database after the update."""
    snapshots: list[str]
    calls: set[str]


def resource_counts(account: Account) -> dict[str, int]:
    of_cluster = {"clusterName": CLUSTER}
    return {
        key: len(account.call(*call.split(), **(of_cluster if call.startswith("eks ") else {}))[key])
        for call, key in LISTS.items()
    }


@pytest.fixture(scope="module")
def lifecycle(sandbox: Sandbox) -> Lifecycle:
    """Runs the lifecycle once for all tests. It takes minutes, mostly while the provider waits for the stores."""
    account = Account(sandbox)
    tofu = OpenTofu(sandbox, TF_LOG="debug")
    settings = STORES | account.settings

    def step(changes: Json) -> Step:
        folder = tofu.write("prod", module(prod(**settings | changes), tofu.schemas, UNSUPPORTED_ATTRIBUTES))
        return Step(done=tofu.apply(folder), drift=list(tofu.plan(folder)), counts=resource_counts(account))

    before = resource_counts(account)
    created = step({})
    updated = step(UPDATE)
    [database] = account.call("rds", "describe_db_instances")["DBInstances"]
    last = {address: retagged(resource) for address, resource in prod(**settings | LAST_UPDATE).items()}
    folder = tofu.write("prod", module(last, tofu.schemas, UNSUPPORTED_ATTRIBUTES))
    return Lifecycle(
        addresses=list(prod(**settings)),
        before=before,
        created=created,
        updated=updated,
        database={key: database[key] for key in ("DBInstanceClass", "AllocatedStorage", "DBSubnetGroup")},
        retagged=tofu.apply(folder),
        destroyed=tofu.apply(folder, "-destroy"),
        after=resource_counts(account),
        snapshots=[
            snapshot["DBSnapshotIdentifier"] for snapshot in account.call("rds", "describe_db_snapshots")["DBSnapshots"]
        ],
        calls=tofu.calls(),
    )


def test_resources_are_created_without_drift(lifecycle: Lifecycle) -> None:
    assert lifecycle.created.done == dict.fromkeys(lifecycle.addresses, "create")
    assert [key for key, count in lifecycle.created.counts.items() if count <= lifecycle.before[key]] == []
    assert lifecycle.created.drift == []


def test_sizes_and_passwords_change_in_place(lifecycle: Lifecycle) -> None:
    changed = ["aws_db_instance.postgres", "aws_elasticache_replication_group.redis", "aws_launch_template.data"]
    assert lifecycle.updated.done == dict.fromkeys(changed, "update")
    assert (lifecycle.database["DBInstanceClass"], lifecycle.database["AllocatedStorage"]) == (
        UPDATE["rdsInstanceClass"],
        40,
    )
    assert lifecycle.updated.counts == lifecycle.created.counts
    assert lifecycle.updated.drift == []


def test_tags_and_redis_node_type_change_in_place(lifecycle: Lifecycle) -> None:
    tagged = [address for address, resource in prod(**STORES).items() if "tags" in resource.inputs]
    assert lifecycle.retagged == dict.fromkeys(tagged, "update")


def test_destroy_leaves_only_final_database_snapshot(lifecycle: Lifecycle) -> None:
    assert lifecycle.destroyed == dict.fromkeys(lifecycle.addresses, "delete")
    assert lifecycle.after == lifecycle.before
    [snapshot] = lifecycle.snapshots
    made_up = lifecycle.database["DBSubnetGroup"]["DBSubnetGroupName"]
    assert made_up in snapshot, "the snapshot's name is not unique to this stack"


def test_iam_policy_allows_every_call(lifecycle: Lifecycle) -> None:
    assert denied_calls(lifecycle.calls, json.loads(POLICY.read_text())["Statement"]) == []


def test_missing_iam_action_is_detected(lifecycle: Lifecycle) -> None:
    """Removes one action from each step, which also proves that the calls of all steps are recorded."""
    lacking = ["ec2:DeleteTags", "eks:CreateNodegroup", "iam:DeleteRole", "rds:ModifyDBInstance"]
    text = POLICY.read_text()
    for action in lacking:
        text = text.replace(f'"{action}"', '"none:Nothing"')
    assert set(lacking) <= set(denied_calls(lifecycle.calls, json.loads(text)["Statement"]))
