"""Tests the ``PostgreSQL`` component on its own: its resources, their order, and the arguments that it rejects."""

import json
import random
from collections.abc import Callable
from dataclasses import replace

import pytest

from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.cluster import Cluster, Images
from infra.library.kubernetes.resources import Resources
from infra.library.postgres.backups import Backups, Bucket, Restore
from infra.library.postgres.spec import major_version
from infra.library.postgres.updates import check_restore
from tests.common.infra.store_alerts import database
from tests.common.stacks import PINNED

BUCKET = Bucket(url="s3://backups/shop")
WITH_KEYS = Bucket(url="s3://backups/old", endpoint="http://s3.s3.svc:8333", access_key_id="a", secret_access_key="b")


def test_single_instance_has_no_standby_and_scales_in_place() -> None:
    single = database(instances=1)
    three = database()
    small = single.one("Cluster", "db")
    large = three.one("Cluster", "db")
    assert "synchronous" not in small.spec["postgresql"]
    assert not [
        resource for resource in single.of_kind("PodDisruptionBudget") if resource.metadata["namespace"] == "db"
    ]
    assert small.urn == large.urn
    assert {key for key in large.spec if small.spec[key] != large.spec[key]} == {"instances", "postgresql"}


def test_three_instances_are_synchronous_and_spread() -> None:
    spec = database().one("Cluster", "db").spec
    assert (spec["instances"], spec["affinity"]["podAntiAffinityType"]) == (3, "required")
    synchronous = {"method": "any", "number": 1, "dataDurability": "required", "failoverQuorum": True}
    assert spec["postgresql"]["synchronous"] == synchronous
    assert (spec["primaryUpdateMethod"], spec["smartShutdownTimeout"]) == ("switchover", 0)
    assert "enableSuperuserAccess" not in spec


def test_instance_eviction_fits_eks_drain_timeout() -> None:
    stack = database()
    spec = stack.one("Cluster", "db").spec
    budget = stack.one("PodDisruptionBudget", "db-instances").spec
    assert spec["enablePDB"] is False, "the operator's disruption budget would block the primary's eviction"
    assert budget["selector"]["matchLabels"] == {"cnpg.io/cluster": "db", "cnpg.io/podRole": "instance"}
    assert (budget["maxUnavailable"], budget["unhealthyPodEvictionPolicy"]) == (1, "IfHealthyBudget")
    assert spec["stopDelay"] < 15 * 60


def test_operator_is_replicated_and_ready_before_database() -> None:
    stack = database(cluster=replace(PINNED, images=Images(postgres_operator="registry.example/operator:1")))
    operator = stack.one("Deployment", "cnpg-controller-manager")
    webhooks = stack.one("Service", "cnpg-webhook-service")
    pod = operator.spec["template"]["spec"]
    assert (operator.spec["replicas"], stack.one("PodDisruptionBudget", "cloudnative-pg").spec["maxUnavailable"]) == (
        2,
        1,
    )
    assert pod["topologySpreadConstraints"][0]["whenUnsatisfiable"] == "DoNotSchedule"
    assert pod["containers"][0]["env"] == [{"name": "OPERATOR_IMAGE_NAME", "value": "registry.example/operator:1"}]
    assert operator in stack.dependencies_of(webhooks)
    assert webhooks in stack.dependencies_of(stack.one("Cluster", "db"))


def test_existing_operator_is_allowed_but_not_installed() -> None:
    stack = database(cluster=Cluster(), install_operator=False, operator_namespace="operators", clients=["shop"])
    assert not stack.of_kind("Deployment")
    admitted = {
        (*rule["from"][0]["namespaceSelector"]["matchLabels"].values(), *(port["port"] for port in rule["ports"]))
        for rule in stack.one("NetworkPolicy", "db").spec["ingress"]
    }
    assert admitted == {("db", 5432, 8000), ("operators", 8000), ("shop", 5432)}


def test_protect_data_covers_database_namespaces_and_crd() -> None:
    protected = {
        resource.metadata["name"]
        for resource in database(cluster=replace(PINNED, protect_data=True)).resources
        if resource.protected
    }
    assert protected == {"db"}


def test_shared_buffers_fit_memory_request() -> None:
    small = Resources(cpu_request="1", cpu_limit="1", memory_request="100Mi", memory_limit="4Gi")
    assert database(resources=small).one("Cluster", "db").spec["postgresql"]["parameters"]["shared_buffers"] == "100MB"


def test_backups_start_immediately_and_update_awaits_archiving() -> None:
    stack = database(backups=Backups(bucket=WITH_KEYS, schedule="30 2 * * 0", retention_days=7))
    cluster = stack.one("Cluster", "db")
    schedule = stack.one("ScheduledBackup", "db").spec
    assert (schedule["schedule"], schedule["immediate"]) == ("0 30 2 * * 0", True)
    assert cluster.spec["backup"]["retentionPolicy"] == "7d"
    assert "condition=ContinuousArchiving" in json.loads(cluster.metadata["annotations"]["pulumi.com/waitFor"])
    for key in cluster.spec["backup"]["barmanObjectStore"]["s3Credentials"].values():
        keys = stack.one("Secret", key["name"])
        assert key["key"] in keys.inputs["data"]
        assert "data" in {path.partition(".")[0] for path in keys.secrets}
    to_bucket = stack.one("NetworkPolicy", "db").spec["egress"][-1]
    assert (*to_bucket["to"][0]["namespaceSelector"]["matchLabels"].values(), to_bucket["ports"][0]["port"]) == (
        "s3",
        8333,
    )


def test_backups_use_iam_role_without_keys() -> None:
    role = "arn:aws:iam::123456789012:role/backups"
    spec = database(backups=Backups(bucket=replace(BUCKET, role_arn=role))).one("Cluster", "db").spec
    assert spec["backup"]["barmanObjectStore"]["s3Credentials"] == {"inheritFromIAMRole": True}
    assert spec["serviceAccountTemplate"]["metadata"]["annotations"] == {"eks.amazonaws.com/role-arn": role}


def test_restore_into_existing_database_is_rejected() -> None:
    plain, restored, earlier = (
        database(restore=restore).one("Cluster", "db").inputs
        for restore in (None, Restore(bucket=BUCKET), Restore(bucket=BUCKET, time="2026-03-01T14:30:00Z"))
    )
    check_restore(restored, restored)
    check_restore(restored, plain)
    for old, new in ((plain, restored), (restored, earlier)):
        with pytest.raises(SettingsError, match="nothing would be restored"):
            check_restore(old, new)


@pytest.mark.parametrize(
    ("image", "version"),
    [
        ("ghcr.io/cloudnative-pg/postgresql:18.7-system-trixie", 18),
        (f"registry.example:5000/postgresql:18@sha256:{'0' * 64}", 18),
        (f"registry.example:19/postgresql@sha256:{'1' * 64}", 17),
        ("localhost/postgres:44ebe0d6827c", 17),
    ],
)
def test_major_version_is_parsed_from_tag(image: str, version: int) -> None:
    assert major_version(image) == version


@pytest.mark.parametrize(
    ("make", "words"),
    [
        (lambda: database(instances=2), "instances must be 1, or 3 or more"),
        (lambda: database(storage="much"), "not a Kubernetes quantity"),
        (lambda: database(owner="a b"), "owner must be"),
        (lambda: database(clients="shop"), "must be a list"),
        (lambda: database(cluster=Cluster()), "postgresOperatorManifestSha256 is empty"),
        (lambda: database(operator_namespace="other"), "needs install_operator=False"),
        (lambda: database(cluster=replace(PINNED, images=Images(postgres_cluster="pg:16.4"))), "17 or later"),
        (lambda: database(backups=Backups(bucket=BUCKET), restore=Restore(bucket=BUCKET)), "a path of its own"),
        (lambda: Bucket(url="https://backups"), "such as s3://"),
        (lambda: replace(BUCKET, endpoint="https://user:word@s3.example"), "without user or password"),
        (lambda: replace(BUCKET, endpoint="http://s3.example:port"), "must be an address"),
        (lambda: replace(BUCKET, access_key_id="a"), "or neither"),
        (lambda: replace(WITH_KEYS, role_arn="arn:aws:iam::123456789012:role/a"), "either keys or role_arn"),
        (lambda: replace(BUCKET, cidrs=()), "list of ranges"),
        (lambda: Backups(bucket=BUCKET, schedule="0 0 3 * * *"), "five numeric fields"),
        (lambda: Restore(bucket=BUCKET, time="2026-03-01 14:30"), "with its zone"),
    ],
)
def test_invalid_postgres_argument_is_rejected(make: Callable[[], object], words: str) -> None:
    with pytest.raises(Exception, match=words) as refusal:
        make()
    assert type(refusal.value).__name__ in ("SettingsError", "ManifestError")


def test_backup_schedule_validates_field_ranges() -> None:
    rng = random.Random(1)
    limits = ((0, 59), (0, 23), (1, 31), (1, 12), (0, 6))
    for _ in range(500):
        index = rng.randrange(5)
        first = rng.randrange(40)
        last = rng.randrange(70)
        fields = ["*"] * 5
        fields[index] = rng.choice(["{}-{}", "{}-{}/2", "*/5,{0},{0}-{1}"]).format(first, last)
        try:
            is_taken = bool(Backups(bucket=BUCKET, schedule=" ".join(fields)))
        except SettingsError:
            is_taken = False
        assert is_taken == (limits[index][0] <= first <= last <= limits[index][1]), fields


def test_operator_is_retained_and_the_database_is_not() -> None:
    objects = [resource for resource in database().resources if resource.type.startswith("kubernetes:")]
    deleted = {
        resource.metadata.get("namespace", resource.metadata["name"]) for resource in objects if not resource.retained
    }
    assert deleted == {"db", "eco2-stores-db"}
    assert not [resource for resource in objects if resource.retained and resource.metadata.get("namespace") == "db"]
