"""Previews a stack with AWS data stores, and tests an update without an AWS account."""

import pytest

from tests.preview.projects import preview

pytestmark = pytest.mark.long

STORES = ("elasticacheNodeType=cache.m7g.large", "rdsInstanceClass=db.m7g.large")


def test_managed_stores_replace_in_cluster_stores() -> None:
    result = preview(*STORES)
    assert result.returncode == 0, result.stdout + result.stderr
    for kind in ("aws:elasticache:ReplicationGroup redis", "aws:rds:Instance postgres", "aws:ec2:SecurityGroup redis"):
        assert kind in result.stdout, f"{kind} is not in the plan"
    for name in ("redis", "postgres"):
        assert f"kubernetes:apps/v1:StatefulSet {name} " not in result.stdout, (
            "the plan has a StatefulSet beside the managed store"
        )


def test_invalid_setting_fails_preview_with_reason() -> None:
    result = preview("awsSubnetIds=subnet-00000001")
    assert result.returncode != 0
    assert "awsSubnetIds must be 3 subnets or more" in result.stdout + result.stderr


def test_backups_pass_policies_with_unknown_bucket_name() -> None:
    result = preview("highAvailability=true", "awsBackups=true")
    assert result.returncode == 0, result.stdout + result.stderr
    for kind in ("aws:s3:Bucket", "aws:iam:RolePolicy", "aws:eks:PodIdentityAssociation"):
        assert f"{kind} postgres-backups" in result.stdout, f"{kind} is not in the plan"
