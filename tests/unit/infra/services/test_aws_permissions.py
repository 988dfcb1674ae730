"""Tests that the IAM policy for `pulumi up` covers the stack. tests/aws checks it against the provider's calls."""

import json
from fnmatch import fnmatchcase
from typing import Any

import pytest

from tests.unit.conftest import AWS_BACKUPS, ROOT, STORES, Recording, run_stack

POLICY = json.loads((ROOT / "infra" / "services" / "aws" / "permissions.json").read_text())
BACKUPS = json.loads((ROOT / "infra" / "services" / "aws" / "permissions-backups.json").read_text())
LIMIT = 6144
"""The maximum number of characters in a managed policy. IAM does not count whitespace."""
WHERE = "ap-northeast-2:123456789012"
RANDOM = "1a2b3c4"
"""An example of the random suffix that Pulumi appends to a name."""
NAMED = {
    "aws:iam/role:Role": ("iam:{}Role", "arn:aws:iam::123456789012:role/{}-" + RANDOM),
    "aws:rds/instance:Instance": ("rds:{}DBInstance", f"arn:aws:rds:{WHERE}:db:{{}}{RANDOM}"),
    "aws:rds/subnetGroup:SubnetGroup": ("rds:{}DBSubnetGroup", f"arn:aws:rds:{WHERE}:subgrp:{{}}-{RANDOM}"),
    "aws:rds/parameterGroup:ParameterGroup": ("rds:{}DBParameterGroup", f"arn:aws:rds:{WHERE}:pg:{{}}-{RANDOM}"),
    "aws:ecr/repository:Repository": ("ecr:{}Repository", f"arn:aws:ecr:{WHERE}:repository/{{}}"),
} | {
    f"aws:elasticache/{module}:{kind}": (
        f"elasticache:{{}}{noun}",
        f"arn:aws:elasticache:{WHERE}:{module.lower()}:{{}}-{RANDOM}",
    )
    for module, kind, noun in (
        ("replicationGroup", "ReplicationGroup", "ReplicationGroup"),
        ("subnetGroup", "SubnetGroup", "CacheSubnetGroup"),
        ("parameterGroup", "ParameterGroup", "CacheParameterGroup"),
    )
}
"""The resources that the policy matches by name: templates for the action (without verb) and ARN (without name)."""


@pytest.fixture
def stores() -> Recording:
    return run_stack("prod", **STORES)


def listed(value: str | list[str]) -> list[str]:
    return [value] if isinstance(value, str) else value


def allowing(action: str, arn: str | None = None, policy: dict[str, Any] = POLICY) -> list[dict[str, Any]]:
    """Returns the statements that allow the action, on ``arn`` if it is given."""
    return [
        statement
        for statement in policy["Statement"]
        if action in listed(statement["Action"])
        and (arn is None or any(fnmatchcase(arn, pattern) for pattern in listed(statement["Resource"])))
    ]


@pytest.mark.parametrize("policy", [POLICY, BACKUPS], ids=["stack", "backups"])
def test_iam_takes_it_as_it_is(policy: dict[str, Any]) -> None:
    assert len(json.dumps(policy, separators=(",", ":"))) <= LIMIT
    names = [statement["Sid"] for statement in policy["Statement"]]
    assert len(set(names)) == len(names)
    assert all(name.isalnum() for name in names)


def test_it_names_each_action_that_changes_something() -> None:
    actions = {
        action for statement in POLICY["Statement"] + BACKUPS["Statement"] for action in listed(statement["Action"])
    }
    assert {action for action in actions if "*" in action} == {"ec2:Describe*"}


@pytest.mark.parametrize("type_", NAMED)
@pytest.mark.parametrize("verb", ["Create", "Delete"])
def test_it_covers_the_names_of_the_stack_and_not_those_of_others(verb: str, type_: str, stores: Recording) -> None:
    action, arn = NAMED[type_]
    names = [made.inputs.get("name", made.name) for made in stores.made if made.type == type_]
    assert names
    assert [name for name in names if not allowing(action.format(verb), arn.format(name))] == []
    assert not allowing(action.format(verb), arn.format("theirs"))


def test_it_covers_the_last_snapshot_of_the_database(stores: Recording) -> None:
    name = stores.one_of_aws("Instance").inputs["finalSnapshotIdentifier"]
    assert allowing("rds:CreateDBSnapshot", f"arn:aws:rds:{WHERE}:snapshot:{name}")


@pytest.mark.parametrize(
    ("kind", "action"),
    [
        ("NodeGroup", "eks:DeleteNodegroup"),
        ("LaunchTemplate", "ec2:DeleteTags"),
        ("SecurityGroup", "ec2:DeleteSecurityGroup"),
    ],
)
def test_it_changes_only_what_has_the_stacks_tag(kind: str, action: str, stores: Recording) -> None:
    (statement,) = allowing(action)
    (tag,) = {made.inputs["tags"]["part-of"] for made in stores.of_aws(kind)}
    assert statement["Condition"] == {"StringEquals": {"aws:ResourceTag/part-of": tag}}


def test_it_gives_roles_the_stacks_policies_and_no_other(stores: Recording) -> None:
    (statement,) = allowing("iam:AttachRolePolicy")
    attached = {made.inputs["policyArn"] for made in stores.of_aws("RolePolicyAttachment")}
    assert set(statement["Condition"]["ArnEquals"]["iam:PolicyARN"]) == attached
    assert not allowing("iam:PutRolePolicy"), "a role could be given any right"


@pytest.mark.parametrize("action", ["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject", "kms:Decrypt"])
def test_it_covers_the_state_and_its_secrets(action: str) -> None:
    """With the backend from docs/how-to/ci-and-gitops.md, the state and its encryption key are in AWS too."""
    assert allowing(action)


@pytest.mark.parametrize("action", ["iam:CreateRole", "iam:PutRolePolicy"])
def test_only_the_role_of_the_backups_gets_an_inline_policy_and_only_within_its_boundary(action: str) -> None:
    role = run_stack("prod", **AWS_BACKUPS).one_of_aws("Role", "postgres-backups")
    (statement,) = allowing(action, f"arn:aws:iam::123456789012:role/{role.name}-{RANDOM}", BACKUPS)
    assert statement["Condition"] == {"StringEquals": {"iam:PermissionsBoundary": role.inputs["permissionsBoundary"]}}
    assert not allowing(action, f"arn:aws:iam::123456789012:role/data-node-{RANDOM}", BACKUPS)


def test_it_creates_the_bucket_of_the_backups_and_cannot_delete_it() -> None:
    prefix = run_stack("prod", **AWS_BACKUPS).one_of_aws("Bucket").inputs["bucketPrefix"]
    assert allowing("s3:CreateBucket", f"arn:aws:s3:::{prefix}{RANDOM}", BACKUPS)
    assert not allowing("s3:PutBucketPolicy", "arn:aws:s3:::theirs", BACKUPS)
    assert not allowing("s3:DeleteBucket", None, BACKUPS)
