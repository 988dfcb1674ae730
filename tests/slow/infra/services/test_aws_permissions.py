"""Tests that the IAM policy for `pulumi up` covers the stack. tests/aws checks it against the provider's calls."""

import json
from fnmatch import fnmatchcase
from typing import Any

import pytest

from tests.common.recording import Recording
from tests.common.stacks import AWS_BACKUPS, ROOT, STORES, run_stack

POLICY = json.loads((ROOT / "infra" / "services" / "aws" / "permissions.json").read_text())
BACKUPS = json.loads((ROOT / "infra" / "services" / "aws" / "permissions-backups.json").read_text())
LIMIT = 6144
"""The maximum number of characters in a managed policy. IAM does not count whitespace."""
REGION_ACCOUNT = "ap-northeast-2:123456789012"
RANDOM = "1a2b3c4"
"""An example of the random suffix that Pulumi appends to a name."""
NAMED = {
    "aws:iam/role:Role": ("iam:{}Role", "arn:aws:iam::123456789012:role/{}-" + RANDOM),
    "aws:rds/instance:Instance": ("rds:{}DBInstance", f"arn:aws:rds:{REGION_ACCOUNT}:db:{{}}{RANDOM}"),
    "aws:rds/subnetGroup:SubnetGroup": ("rds:{}DBSubnetGroup", f"arn:aws:rds:{REGION_ACCOUNT}:subgrp:{{}}-{RANDOM}"),
    "aws:rds/parameterGroup:ParameterGroup": (
        "rds:{}DBParameterGroup",
        f"arn:aws:rds:{REGION_ACCOUNT}:pg:{{}}-{RANDOM}",
    ),
    "aws:ecr/repository:Repository": ("ecr:{}Repository", f"arn:aws:ecr:{REGION_ACCOUNT}:repository/{{}}"),
} | {
    f"aws:elasticache/{module}:{kind}": (
        f"elasticache:{{}}{noun}",
        f"arn:aws:elasticache:{REGION_ACCOUNT}:{module.lower()}:{{}}-{RANDOM}",
    )
    for module, kind, noun in (
        ("replicationGroup", "ReplicationGroup", "ReplicationGroup"),
        ("subnetGroup", "SubnetGroup", "CacheSubnetGroup"),
        ("parameterGroup", "ParameterGroup", "CacheParameterGroup"),
    )
}
"""The resources that the policy matches by name: templates for the action (without verb) and ARN (without name)."""


@pytest.fixture
def managed_stores() -> Recording:
    return run_stack("prod", **STORES)


def as_list(value: str | list[str]) -> list[str]:
    return [value] if isinstance(value, str) else value


def statements_allowing(action: str, arn: str | None = None, policy: dict[str, Any] = POLICY) -> list[dict[str, Any]]:
    """Returns the statements that allow the action, on ``arn`` if it is given."""
    return [
        statement
        for statement in policy["Statement"]
        if action in as_list(statement["Action"])
        and (arn is None or any(fnmatchcase(arn, pattern) for pattern in as_list(statement["Resource"])))
    ]


@pytest.mark.parametrize("policy", [POLICY, BACKUPS], ids=["stack", "backups"])
def test_iam_policy_meets_size_and_syntax_limits(policy: dict[str, Any]) -> None:
    assert len(json.dumps(policy, separators=(",", ":"))) <= LIMIT
    names = [statement["Sid"] for statement in policy["Statement"]]
    assert len(set(names)) == len(names)
    assert all(name.isalnum() for name in names)


def test_iam_policy_has_no_wildcard_write_actions() -> None:
    actions = {
        action for statement in POLICY["Statement"] + BACKUPS["Statement"] for action in as_list(statement["Action"])
    }
    assert {action for action in actions if "*" in action} == {"ec2:Describe*"}


@pytest.mark.parametrize("type_", NAMED)
@pytest.mark.parametrize("verb", ["Create", "Delete"])
def test_iam_policy_covers_only_stack_resource_names(verb: str, type_: str, managed_stores: Recording) -> None:
    action, arn = NAMED[type_]
    names = [
        resource.inputs.get("name", resource.name) for resource in managed_stores.resources if resource.type == type_
    ]
    assert names
    assert [name for name in names if not statements_allowing(action.format(verb), arn.format(name))] == []
    assert not statements_allowing(action.format(verb), arn.format("theirs"))


def test_iam_policy_covers_final_snapshot(managed_stores: Recording) -> None:
    name = managed_stores.one_of_aws("Instance").inputs["finalSnapshotIdentifier"]
    assert statements_allowing("rds:CreateDBSnapshot", f"arn:aws:rds:{REGION_ACCOUNT}:snapshot:{name}")


@pytest.mark.parametrize(
    ("kind", "action"),
    [
        ("NodeGroup", "eks:DeleteNodegroup"),
        ("LaunchTemplate", "ec2:DeleteTags"),
        ("SecurityGroup", "ec2:DeleteSecurityGroup"),
    ],
)
def test_iam_policy_requires_stack_tag_for_changes(kind: str, action: str, managed_stores: Recording) -> None:
    (statement,) = statements_allowing(action)
    (tag,) = {resource.inputs["tags"]["part-of"] for resource in managed_stores.of_aws(kind)}
    assert statement["Condition"] == {"StringEquals": {"aws:ResourceTag/part-of": tag}}


def test_iam_policy_limits_attachable_policies(managed_stores: Recording) -> None:
    (statement,) = statements_allowing("iam:AttachRolePolicy")
    attached = {resource.inputs["policyArn"] for resource in managed_stores.of_aws("RolePolicyAttachment")}
    assert set(statement["Condition"]["ArnEquals"]["iam:PolicyARN"]) == attached
    assert not statements_allowing("iam:PutRolePolicy"), "inline policies could give a role any permission"


@pytest.mark.parametrize("action", ["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject", "kms:Decrypt"])
def test_iam_policy_covers_state_backend(action: str) -> None:
    """With the backend from docs/how-to/aws.md, the state and its encryption key are in AWS too."""
    assert statements_allowing(action)


@pytest.mark.parametrize("action", ["iam:CreateRole", "iam:PutRolePolicy"])
def test_inline_policy_is_limited_to_backup_role_with_boundary(action: str) -> None:
    role = run_stack("prod", **AWS_BACKUPS).one_of_aws("Role", "postgres-backups")
    (statement,) = statements_allowing(action, f"arn:aws:iam::123456789012:role/{role.name}-{RANDOM}", BACKUPS)
    assert statement["Condition"] == {"StringEquals": {"iam:PermissionsBoundary": role.inputs["permissionsBoundary"]}}
    assert not statements_allowing(action, f"arn:aws:iam::123456789012:role/data-node-{RANDOM}", BACKUPS)


def test_iam_policy_can_create_but_not_delete_backup_bucket() -> None:
    prefix = run_stack("prod", **AWS_BACKUPS).one_of_aws("Bucket").inputs["bucketPrefix"]
    assert statements_allowing("s3:CreateBucket", f"arn:aws:s3:::{prefix}{RANDOM}", BACKUPS)
    assert not statements_allowing("s3:PutBucketPolicy", "arn:aws:s3:::theirs", BACKUPS)
    assert not statements_allowing("s3:DeleteBucket", None, BACKUPS)
