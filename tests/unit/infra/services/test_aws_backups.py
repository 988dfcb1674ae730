"""Tests keyless backups on EKS: the bucket, the role, and how PostgreSQL's pods get their credentials."""

import json
from typing import Any

import pytest

from infra.config import settings
from infra.library.checks import SettingsError
from infra.library.postgres.backups import Bucket
from tests.unit.conftest import AWS_BACKUPS, STORES, Made, Recording, record, run_stack, stack_config
from tests.unit.policies.conftest import as_stack, stopped_by

OWN = "postgres-backups-id"
"""The name that the recording engine gives the bucket."""
ROLE = "arn:aws:iam::123456789012:role/backups"
KEYS = {"backupAccessKeyId": "id", "backupSecretAccessKey": "not-a-real-key"}
WRITE = {"s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"}
NAMED = {"highAvailability": "true", "backupUrl": "s3://theirs/new/"}


@pytest.fixture
def own() -> Recording:
    return run_stack("prod", **AWS_BACKUPS)


@pytest.fixture
def existing() -> Recording:
    """Returns a stack that restores a backup, uses an existing bucket, and runs on a cluster with the EBS driver."""
    return run_stack("prod", **AWS_BACKUPS | NAMED, restoreUrl="s3://eco2-backups-old", awsEbsCsi=False)


def database(stack: Recording) -> Made:
    return stack.one("Cluster", "postgres-ha")


def rights(stack: Recording) -> dict[str, set[str]]:
    """Returns the role's actions by bucket or path. Asserts that there are no conditions, which break HeadBucket."""
    statements = json.loads(stack.one_of_aws("RolePolicy").inputs["policy"])["Statement"]
    assert all(one.keys() == {"Effect", "Action", "Resource"} for one in statements)
    return {
        one["Resource"].removeprefix("arn:aws:s3:::"): {one["Action"]}
        if isinstance(one["Action"], str)
        else set(one["Action"])
        for one in statements
    }


def may_call_the_agent(stack: Recording) -> list[str]:
    return [
        policy.metadata["name"]
        for policy in stack.of_kind("NetworkPolicy")
        for rule in policy.spec.get("egress", ())
        if {"ipBlock": {"cidr": "169.254.170.23/32"}} in rule["to"] and [one["port"] for one in rule["ports"]] == [80]
    ]


def test_backups_go_to_the_new_bucket_without_keys(own: Recording) -> None:
    store = database(own).spec["backup"]["barmanObjectStore"]
    assert store["destinationPath"] == own.outputs["backup_url"] == f"s3://{OWN}"
    assert store["s3Credentials"] == {"inheritFromIAMRole": True}
    assert rights(own) == {OWN: {"s3:ListBucket"}, f"{OWN}/*": WRITE}
    assert own.one("ScheduledBackup", "postgres-ha")


def test_the_bucket_and_its_guards_outlive_the_stack(own: Recording) -> None:
    parts = [made for made in own.made if made.type.startswith("aws:s3")]
    assert {(made.protected, made.retained) for made in parts} == {(True, True)}
    assert own.one_of_aws("BucketVersioning").inputs["versioningConfiguration"] == {"status": "Enabled"}
    (rule,) = own.one_of_aws("BucketLifecycleConfiguration").inputs["rules"]
    assert rule["expiration"] == {"expiredObjectDeleteMarker": True}, "only Barman may delete a backup"


def test_only_the_instances_get_the_role(own: Recording) -> None:
    association, cluster = own.one_of_aws("PodIdentityAssociation").inputs, database(own).metadata
    assert (association["namespace"], association["serviceAccount"]) == (cluster["namespace"], cluster["name"])
    role = own.one_of_aws("Role", "postgres-backups")
    assert association["roleArn"] == f"arn:{role.name}"
    for statement in role.inputs["assumeRolePolicy"]["Statement"]:
        assert set(statement["Condition"]["StringEquals"].values()) == {"eco2-prod", "postgres", "postgres-ha"}
    assert may_call_the_agent(own) == ["postgres-ha"]


@pytest.mark.parametrize("stack", ["own", "existing"])
def test_the_instances_start_after_their_role_and_the_agent(stack: str, request: pytest.FixtureRequest) -> None:
    made: Recording = request.getfixturevalue(stack)
    needed = made.needed_by(database(made))
    assert made.one_of_aws("PodIdentityAssociation") in needed
    assert made.one_of_aws("RolePolicy") in needed
    assert made.one_of_aws("Addon", "ebs-pod-identity") in needed


def test_a_named_bucket_is_not_created_and_the_old_stacks_is_only_read(existing: Recording) -> None:
    assert not existing.of_aws("Bucket")
    assert rights(existing) == {
        "theirs": {"s3:ListBucket"},
        "theirs/new/*": WRITE,
        "eco2-backups-old": {"s3:ListBucket"},
        "eco2-backups-old/*": {"s3:GetObject"},
    }
    (source,) = database(existing).spec["externalClusters"]
    assert source["barmanObjectStore"]["s3Credentials"] == {"inheritFromIAMRole": True}


def test_a_cluster_with_its_own_ebs_driver_gets_the_agent_alone(existing: Recording) -> None:
    assert [made.name for made in existing.of_aws("Addon")] == ["ebs-pod-identity"]
    assert not existing.of_kind("StorageClass")


def test_a_restore_can_write_to_a_new_bucket() -> None:
    stack = run_stack("prod", **AWS_BACKUPS, restoreUrl="s3://old/prod")
    assert (rights(stack)[f"{OWN}/*"], rights(stack)["old/prod/*"]) == (WRITE, {"s3:GetObject"})


def test_an_alert_watches_the_backups_and_the_policies_accept_them(own: Recording, prod: Recording) -> None:
    assert "last_available_backup_timestamp" in json.dumps([made.spec for made in own.of_kind("PrometheusRule")])
    assert stopped_by(as_stack(own), "prod").keys() == stopped_by(as_stack(prod), "prod").keys()


@pytest.mark.parametrize(
    ("access", "callers"),
    [(KEYS, []), ({"backupRoleArn": ROLE}, []), ({}, ["postgres-ha"])],
    ids=["keys", "irsa", "own"],
)
def test_other_backups_need_nothing_new_of_aws_and_keep_their_pods(
    access: dict[str, str], callers: list[str], own: Recording, prod: Recording
) -> None:
    """The operator replaces the pods when their environment changes, which awsBackups relies on."""
    stack = run_stack("prod", **NAMED | access)
    of_aws = [{made.urn for made in one.made if made.type.startswith("aws:")} for one in (stack, prod)]
    assert of_aws[0] == of_aws[1]
    assert "env" not in database(stack).spec
    assert database(own).spec["env"]
    assert may_call_the_agent(stack) == callers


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
def test_settings_that_contradict_it_are_refused(overlay: dict[str, Any], says: str) -> None:
    with pytest.raises(SettingsError, match=says):
        record(settings.load, stack_config("prod", **AWS_BACKUPS | overlay))


def test_a_bucket_has_one_kind_of_credentials() -> None:
    with pytest.raises(SettingsError, match="neither keys nor role_arn"):
        Bucket(url="s3://backups", pod_identity=True, role_arn=ROLE)
