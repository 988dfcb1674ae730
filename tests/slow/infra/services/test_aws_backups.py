"""Tests keyless backups on EKS: the bucket, the role, and how PostgreSQL's pods get their credentials."""

import json
from typing import Any

import pytest

from infra.config import settings
from infra.library.engine.errors import SettingsError
from infra.library.postgres.backups import Bucket
from tests.common.infra import variants
from tests.common.policies.pack import as_stack, violations_by_rule
from tests.common.recording import RecordedResource, Recording, record
from tests.common.stacks import AWS_BACKUPS, STORES, run_stack, stack_config

NEW_BUCKET = "postgres-backups-id"
"""The name that the recording engine gives the bucket."""
ROLE = "arn:aws:iam::123456789012:role/backups"
KEYS = {"backupAccessKeyId": "id", "backupSecretAccessKey": "not-a-real-key"}
WRITE = {"s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"}
NAMED = {"highAvailability": "true", "backupUrl": "s3://theirs/new/"}


@pytest.fixture
def new_bucket() -> Recording:
    return run_stack("prod", **AWS_BACKUPS)


@pytest.fixture
def existing_bucket() -> Recording:
    """Returns a stack that restores a backup, uses an existing bucket, and runs on a cluster with the EBS driver."""
    return run_stack("prod", **AWS_BACKUPS | NAMED, restoreUrl="s3://eco2-backups-old", awsEbsCsi=False)


def database(stack: Recording) -> RecordedResource:
    return stack.one("Cluster", "postgres-ha")


def allowed_actions(stack: Recording) -> dict[str, set[str]]:
    """Returns the role's actions by bucket or path. Asserts that there are no conditions, which break HeadBucket."""
    statements = json.loads(stack.one_of_aws("RolePolicy").inputs["policy"])["Statement"]
    assert all(statement.keys() == {"Effect", "Action", "Resource"} for statement in statements)
    return {
        statement["Resource"].removeprefix("arn:aws:s3:::"): {statement["Action"]}
        if isinstance(statement["Action"], str)
        else set(statement["Action"])
        for statement in statements
    }


def identity_agent_clients(stack: Recording) -> list[str]:
    return [
        policy.metadata["name"]
        for policy in stack.of_kind("NetworkPolicy")
        for rule in policy.spec.get("egress", ())
        if {"ipBlock": {"cidr": "169.254.170.23/32"}} in rule["to"]
        and [entry["port"] for entry in rule["ports"]] == [80]
    ]


def test_backups_go_to_the_new_bucket_without_keys(new_bucket: Recording) -> None:
    store = database(new_bucket).spec["backup"]["barmanObjectStore"]
    assert store["destinationPath"] == new_bucket.outputs["backup_url"] == f"s3://{NEW_BUCKET}"
    assert store["s3Credentials"] == {"inheritFromIAMRole": True}
    assert allowed_actions(new_bucket) == {NEW_BUCKET: {"s3:ListBucket"}, f"{NEW_BUCKET}/*": WRITE}
    assert new_bucket.one("ScheduledBackup", "postgres-ha")


def test_backup_bucket_is_protected_and_retained(new_bucket: Recording) -> None:
    parts = [resource for resource in new_bucket.resources if resource.type.startswith("aws:s3")]
    assert {(resource.protected, resource.retained) for resource in parts} == {(True, True)}
    assert new_bucket.one_of_aws("BucketVersioning").inputs["versioningConfiguration"] == {"status": "Enabled"}
    (rule,) = new_bucket.one_of_aws("BucketLifecycleConfiguration").inputs["rules"]
    assert rule["expiration"] == {"expiredObjectDeleteMarker": True}, "the lifecycle rule expires backups"


def test_only_postgres_instances_get_backup_role(new_bucket: Recording) -> None:
    association = new_bucket.one_of_aws("PodIdentityAssociation").inputs
    cluster = database(new_bucket).metadata
    assert (association["namespace"], association["serviceAccount"]) == (cluster["namespace"], cluster["name"])
    role = new_bucket.one_of_aws("Role", "postgres-backups")
    assert association["roleArn"] == f"arn:{role.name}"
    for statement in role.inputs["assumeRolePolicy"]["Statement"]:
        assert set(statement["Condition"]["StringEquals"].values()) == {"eco2-prod", "postgres", "postgres-ha"}
    assert identity_agent_clients(new_bucket) == ["postgres-ha"]


@pytest.mark.parametrize("stack", ["new_bucket", "existing_bucket"])
def test_instances_start_after_their_role_and_the_agent(stack: str, request: pytest.FixtureRequest) -> None:
    recording: Recording = request.getfixturevalue(stack)
    needed = recording.dependencies_of(database(recording))
    assert recording.one_of_aws("PodIdentityAssociation") in needed
    assert recording.one_of_aws("RolePolicy") in needed
    assert recording.one_of_aws("Addon", "ebs-pod-identity") in needed


def test_existing_bucket_is_reused_and_restore_source_is_read_only(existing_bucket: Recording) -> None:
    assert not existing_bucket.of_aws("Bucket")
    assert allowed_actions(existing_bucket) == {
        "theirs": {"s3:ListBucket"},
        "theirs/new/*": WRITE,
        "eco2-backups-old": {"s3:ListBucket"},
        "eco2-backups-old/*": {"s3:GetObject"},
    }
    (source,) = database(existing_bucket).spec["externalClusters"]
    assert source["barmanObjectStore"]["s3Credentials"] == {"inheritFromIAMRole": True}


def test_existing_ebs_driver_still_gets_identity_agent(existing_bucket: Recording) -> None:
    assert [resource.name for resource in existing_bucket.of_aws("Addon")] == ["ebs-pod-identity"]
    assert not existing_bucket.of_kind("StorageClass")


def test_restore_can_write_to_a_new_bucket() -> None:
    stack = run_stack("prod", **AWS_BACKUPS, restoreUrl="s3://old/prod")
    assert (allowed_actions(stack)[f"{NEW_BUCKET}/*"], allowed_actions(stack)["old/prod/*"]) == (
        WRITE,
        {"s3:GetObject"},
    )


def test_backups_have_alert_and_pass_policies(new_bucket: Recording, prod: Recording) -> None:
    assert "last_available_backup_timestamp" in json.dumps(
        [resource.spec for resource in new_bucket.of_kind("PrometheusRule")]
    )
    assert violations_by_rule(as_stack(new_bucket), "prod").keys() == violations_by_rule(as_stack(prod), "prod").keys()


@pytest.mark.parametrize(
    ("access", "callers"),
    [
        (variants.RESTORED_WITH_KEYS, []),
        (variants.KAFKA_AND_BACKUP_ROLE, []),
        (variants.HIGH_AVAILABILITY_WITH_EXTRAS, ["postgres-ha"]),
    ],
    ids=["keys", "irsa", "own"],
)
def test_other_backup_modes_add_no_aws_resources_or_restarts(
    access: dict[str, str], callers: list[str], new_bucket: Recording, prod: Recording
) -> None:
    """The operator replaces the pods when their environment changes, which awsBackups relies on."""
    stack = run_stack("prod", **access)
    of_aws = [
        {resource.urn for resource in recording.resources if resource.type.startswith("aws:")}
        for recording in (stack, prod)
    ]
    assert of_aws[0] == of_aws[1]
    assert "env" not in database(stack).spec
    assert database(new_bucket).spec["env"]
    assert identity_agent_clients(stack) == callers


@pytest.mark.parametrize(
    ("overlay", "says"),
    [
        ({"highAvailability": False}, "awsBackups needs highAvailability"),
        ({"awsClusterName": ""}, "awsBackups needs awsClusterName"),
        (STORES, "Unset awsBackups: RDS"),
        (KEYS, "Unset backupAccessKeyId"),
        ({"backupRoleArn": ROLE}, "Unset backupRoleArn"),
        ({"backupEndpoint": "https://s3.example"}, "Unset backupEndpoint"),
    ],
)
def test_conflicting_backup_settings_are_rejected(overlay: dict[str, Any], says: str) -> None:
    with pytest.raises(SettingsError, match=says):
        record(settings.load, stack_config("prod", **AWS_BACKUPS | overlay))


def test_bucket_has_one_kind_of_credentials() -> None:
    with pytest.raises(SettingsError, match="neither keys nor role_arn"):
        Bucket(url="s3://backups", pod_identity=True, role_arn=ROLE)
