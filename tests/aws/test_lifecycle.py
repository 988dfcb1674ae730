"""Terraform's AWS provider creates, updates and destroys prod's AWS resources, with both stores, in an emulator."""

import json
from collections.abc import Iterable
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase

import pytest

from tests.aws.account import CLUSTER, NOT_KEPT, Account
from tests.aws.opentofu import OpenTofu
from tests.aws.sandbox import Sandbox
from tests.aws.translation import Json, module, prod
from tests.unit.conftest import ROOT, STORES, Made

pytestmark = pytest.mark.long

POLICY = ROOT / "infra" / "services" / "aws" / "permissions.json"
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
class Life:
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


def counts(account: Account) -> dict[str, int]:
    of_cluster = {"clusterName": CLUSTER}
    return {
        key: len(account.call(*call.split(), **(of_cluster if call.startswith("eks ") else {}))[key])
        for call, key in LISTS.items()
    }


def retagged(made: Made) -> Made:
    """Removes one tag and adds another, as a new release might."""
    if "tags" not in made.inputs:
        return made
    tags = {key: value for key, value in made.inputs["tags"].items() if key != "managed-by"}
    return replace(made, inputs=made.inputs | {"tags": tags | {"release": "next"}})


@pytest.fixture(scope="module")
def life(sandbox: Sandbox) -> Life:
    """Runs the lifecycle once for all tests. It takes minutes, mostly while the provider waits for the stores."""
    account, tofu = Account(sandbox), OpenTofu(sandbox, TF_LOG="debug")
    settings = STORES | account.settings

    def step(changes: Json) -> Step:
        folder = tofu.write("prod", module(prod(**settings | changes), tofu.schemas, NOT_KEPT))
        return Step(done=tofu.apply(folder), drift=list(tofu.plan(folder)), counts=counts(account))

    before, created, updated = counts(account), step({}), step(UPDATE)
    [database] = account.call("rds", "describe_db_instances")["DBInstances"]
    last = {address: retagged(made) for address, made in prod(**settings | LAST_UPDATE).items()}
    folder = tofu.write("prod", module(last, tofu.schemas, NOT_KEPT))
    return Life(
        addresses=list(prod(**settings)),
        before=before,
        created=created,
        updated=updated,
        database={key: database[key] for key in ("DBInstanceClass", "AllocatedStorage", "DBSubnetGroup")},
        retagged=tofu.apply(folder),
        destroyed=tofu.apply(folder, "-destroy"),
        after=counts(account),
        snapshots=[one["DBSnapshotIdentifier"] for one in account.call("rds", "describe_db_snapshots")["DBSnapshots"]],
        calls=tofu.calls(),
    )


def refused(calls: Iterable[str], statements: list[Json]) -> list[str]:
    """Returns the calls whose action no statement allows. Resources and conditions are not checked."""
    listed = [one["Action"] for one in statements if one["Effect"] == "Allow"]
    allowed = [action for one in listed for action in ([one] if isinstance(one, str) else one)]
    actions = {f"{service.lower()}:{name}" for service, name in (call.split("/") for call in calls)}
    return sorted(action for action in actions if not any(fnmatchcase(action, pattern) for pattern in allowed))


def test_every_resource_is_created_and_read_back_without_a_difference(life: Life) -> None:
    assert life.created.done == dict.fromkeys(life.addresses, "create")
    assert [key for key, count in life.created.counts.items() if count <= life.before[key]] == []
    assert life.created.drift == []


def test_sizes_and_passwords_change_in_place(life: Life) -> None:
    changed = ["aws_db_instance.postgres", "aws_elasticache_replication_group.redis", "aws_launch_template.data"]
    assert life.updated.done == dict.fromkeys(changed, "update")
    assert (life.database["DBInstanceClass"], life.database["AllocatedStorage"]) == (UPDATE["rdsInstanceClass"], 40)
    assert life.updated.counts == life.created.counts
    assert life.updated.drift == []


def test_tags_and_the_node_type_of_redis_change_in_place(life: Life) -> None:
    tagged = [address for address, made in prod(**STORES).items() if "tags" in made.inputs]
    assert life.retagged == dict.fromkeys(tagged, "update")


def test_destroying_leaves_nothing_but_the_last_snapshot_of_the_database(life: Life) -> None:
    assert life.destroyed == dict.fromkeys(life.addresses, "delete")
    assert life.after == life.before
    [snapshot] = life.snapshots
    made_up = life.database["DBSubnetGroup"]["DBSubnetGroupName"]
    assert made_up in snapshot, "the snapshot of a later stack needs another name"


def test_the_policy_allows_the_action_of_every_call(life: Life) -> None:
    assert refused(life.calls, json.loads(POLICY.read_text())["Statement"]) == []


def test_a_policy_that_lacks_an_action_is_found(life: Life) -> None:
    """Removes one action from each step, which also proves that the calls of all steps are recorded."""
    lacking = ["ec2:DeleteTags", "eks:CreateNodegroup", "iam:DeleteRole", "rds:ModifyDBInstance"]
    text = POLICY.read_text()
    for action in lacking:
        text = text.replace(f'"{action}"', '"none:Nothing"')
    assert set(lacking) <= set(refused(life.calls, json.loads(text)["Statement"]))
