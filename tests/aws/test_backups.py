"""Terraform's AWS provider creates, updates and deletes the backup bucket and role in an emulator."""

import json

import pytest

from tests.aws.account import UNSUPPORTED_ATTRIBUTES, Account
from tests.aws.opentofu import OpenTofu
from tests.aws.permissions import POLICY, denied_calls, retagged
from tests.aws.sandbox import PORT, Sandbox
from tests.aws.translation import module, prod
from tests.common.recording import RecordedResource
from tests.common.stacks import AWS_BACKUPS

pytestmark = pytest.mark.long

ACTIONS = {
    "S3/HeadBucket": "S3/ListBucket",
    "S3/GetBucketCors": "S3/GetBucketCORS",
    **{f"S3/GetBucket{part}": f"S3/Get{part}Configuration" for part in ("Encryption", "Replication")},
    **{f"S3/{verb}BucketLifecycleConfiguration": f"S3/{verb}LifecycleConfiguration" for verb in ("Get", "Put")},
    **{f"S3/{verb}PublicAccessBlock": f"S3/{verb}BucketPublicAccessBlock" for verb in ("Get", "Put")},
    "S3/GetBucketAccelerateConfiguration": "S3/GetAccelerateConfiguration",
    "S3/GetObjectLockConfiguration": "S3/GetBucketObjectLockConfiguration",
}
"""The S3 calls whose IAM action has a different name."""


def test_backup_bucket_and_role_need_only_documented_permissions(sandbox: Sandbox) -> None:
    # S3 Control, which stores bucket tags, prefixes the hostname with the account ID. The sandbox has no DNS.
    account = Account(sandbox)
    tofu = OpenTofu(sandbox, TF_LOG="debug", HTTP_PROXY=f"http://127.0.0.1:{PORT}")

    def declared(**settings: str) -> dict[str, RecordedResource]:
        resources = prod(**account.settings | AWS_BACKUPS | settings)
        return {address: resource for address, resource in resources.items() if resource.name == "postgres-backups"}

    def apply(resources: dict[str, RecordedResource]) -> dict[str, str]:
        folder = tofu.write("prod", module(resources, tofu.schemas, UNSUPPORTED_ATTRIBUTES))
        done = tofu.apply(folder)
        assert tofu.plan(folder) == {}
        return done

    assert apply(declared()) == dict.fromkeys(declared(), "create")
    # MiniStack cannot change the tags of an association.
    changed = {
        address: resource if address.startswith("aws_eks_") else retagged(resource)
        for address, resource in declared(restoreUrl="s3://old/prod").items()
    }
    assert set(apply(changed).values()) == {"update"}
    removed = apply({address: resource for address, resource in changed.items() if resource.retained})
    assert set(removed.values()) == {"delete"}
    assert len(account.call("s3", "list_buckets")["Buckets"]) == 1

    files = (POLICY, POLICY.with_name("permissions-backups.json"))
    statements = [statement for file in files for statement in json.loads(file.read_text())["Statement"]]
    calls = {call.replace("S3 Control/", "S3/") for call in tofu.calls()}
    assert "S3/CreateBucket" in calls
    assert denied_calls((ACTIONS.get(call, call) for call in calls), statements) == []
