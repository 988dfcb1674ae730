"""Tests the section into which each kind of change goes."""

import json
from typing import Any

import pytest

from eco2._cli.preview import risks
from eco2._cli.preview.report import Section
from eco2._cli.preview.settings import Settings, add_setting_changes
from eco2._engine.events import Events, Message
from eco2._engine.markers import SECRET, SPECIAL
from tests.common.cli.steps import pod, report_of, step

DATABASE = "aws:rds/instance:Instance"
DEPLOYMENT = "apps/v1:Deployment"
POLICY = "aws:iam/policy:Policy"
PERMISSION = "rabbitmq.com/v1beta1:Permission"
SERVICE = "core/v1:Service"
ROLE = "rbac.authorization.k8s.io/v1:Role"
NETWORK = "networking.k8s.io/v1:NetworkPolicy"
POSTGRES = "postgresql.cnpg.io/v1:Cluster"
SCHEME = "service.beta.kubernetes.io/aws-load-balancer-scheme"


def annotated(name: str, value: str, **spec: Any) -> dict[str, Any]:
    return {"metadata": {"annotations": {name: value}}, "spec": spec}


def iam(*actions: str, **more: Any) -> dict[str, str]:
    return {"policy": json.dumps({"Statement": [{"Effect": "Allow", "Action": actions, "Resource": "*", **more}]})}


def reads(pattern: str) -> dict[str, Any]:
    return {"spec": {"permissions": {"read": pattern}}}


def ingress(cidr: str) -> dict[str, Any]:
    return {"spec": {"ingress": [{"from": [{"ipBlock": {"cidr": cidr}}]}]}}


def verbs(*names: str) -> dict[str, Any]:
    return {"rules": [{"resources": ["secrets"], "verbs": list(names)}]}


def backups(days: int) -> dict[str, Any]:
    return {"spec": {"backup": {"retentionPolicy": f"{days}d"}}}


@pytest.mark.parametrize(
    "kind",
    [
        "aws:rds/cluster:Cluster",
        "aws:dynamodb/table:Table",
        "aws:efs/fileSystem:FileSystem",
        "aws:ebs/volume:Volume",
        "aws:s3/bucketV2:BucketV2",
        "aws:sqs/queue:Queue",
        "aws:kms/key:Key",
        "azure-native:storage:StorageAccount",
        "random:index/randomPassword:RandomPassword",
        "apiextensions.k8s.io/v1:CustomResourceDefinition",
        "apps/v1:StatefulSet",
        "core/v1:PersistentVolume",
        "elasticsearch.k8s.elastic.co/v1:Elasticsearch",
        "helm.sh/v3:Release",
    ],
)
@pytest.mark.parametrize("has_stand_ins", [True, False])
def test_deletion_blocks_unless_the_kind_is_stateless(kind: str, has_stand_ins: bool) -> None:
    assert report_of(step("delete", kind, {"a": 1}), has_stand_ins=has_stand_ins).is_blocked


@pytest.mark.parametrize(
    "kind",
    [
        "aws:iam/role:Role",
        "core/v1:ConfigMap",
        "core/v1:NamespacePatch",
        "external-secrets.io/v1:ExternalSecret",
        "bitnami.com/v1alpha1:SealedSecret",
        DEPLOYMENT,
    ],
)
def test_deletion_of_a_stateless_kind_needs_only_a_review(kind: str) -> None:
    assert report_of(step("delete", kind, {"a": 1})).entries.keys() == {Section.REMOVED}


@pytest.mark.parametrize(
    ("kind", "old", "new", "expected"),
    [
        (DATABASE, {"identifier": "a"}, {"identifier": "b"}, Section.DATA_LOSS),
        (DATABASE, {"storageEncrypted": False}, {"storageEncrypted": True}, Section.DATA_LOSS),
        ("random:index/randomPassword:RandomPassword", {"length": 8}, {"length": 9}, Section.DATA_LOSS),
        (DATABASE, {"timezoneFile": "a"}, {"timezoneFile": "b"}, Section.NOT_COMPARED),
        (DATABASE, {"allocatedStorage": 20}, {"allocatedStorage": 10}, Section.NOT_COMPARED),
        (DATABASE, {"allocatedStorage": 20}, {"allocatedStorage": 30}, Section.IRREVERSIBLE),
        (DATABASE, {"tags": {"name": "a"}}, {"tags": {"name": "b", "backup": "c"}}, Section.OTHER),
        (DATABASE, {"parameterGroupName": "a"}, {"parameterGroupName": "b"}, Section.NOT_ROUTINE),
        (DATABASE, {"deletionProtection": True}, {"deletionProtection": False}, Section.SAFEGUARDS),
        (DATABASE, {"publiclyAccessible": False}, {"publiclyAccessible": True}, Section.ACCESS),
        ("rabbitmq.com/v1beta1:Queue", {"spec": {"name": "a"}}, {"spec": {"name": "b"}}, Section.NOT_COMPARED),
        ("helm.sh/v3:Release", {"values": {"persistence": True}}, {"values": {}}, Section.NOT_ROUTINE),
        ("aws:s3/bucket:Bucket", {"acl": "private"}, {"acl": "private", "lifecycleRules": [{}]}, Section.SAFEGUARDS),
        (POSTGRES, backups(30), backups(1), Section.SAFEGUARDS),
        (POSTGRES, backups(30), {"spec": {}}, Section.SAFEGUARDS),
        (POSTGRES, backups(7), backups(30), Section.OTHER),
        ("postgresql.cnpg.io/v1:ScheduledBackup", {"spec": {}}, {"spec": {"suspend": True}}, Section.SAFEGUARDS),
        ("rabbitmq.com/v1beta1:Policy", {"spec": {}}, {"spec": {"definition": {"message-ttl": 1}}}, Section.SAFEGUARDS),
        (DEPLOYMENT, pod(env=[{"name": "AUTH_REQUIRED", "value": "1"}]), pod(env=[]), Section.SAFEGUARDS),
        (DEPLOYMENT, pod("auth", image="auth:1"), pod("auth", image="auth:2"), Section.RESTARTS),
        (DEPLOYMENT, pod(), pod(securityContext={"privileged": True}), Section.ACCESS),
        (
            SERVICE,
            annotated(SCHEME, "internal", type="LoadBalancer"),
            annotated(SCHEME, "internet-facing", type="LoadBalancer"),
            Section.ACCESS,
        ),
        (
            SERVICE,
            annotated(SCHEME, "internal", type="LoadBalancer"),
            {"spec": {"type": "LoadBalancer"}},
            Section.ACCESS,
        ),
        ("core/v1:ServiceAccount", {}, annotated("eks.amazonaws.com/role-arn", "admin"), Section.ACCESS),
        ("core/v1:ServiceAccount", annotated("eco2.dev/a", "1"), annotated("eco2.dev/a", "2"), Section.NOT_ROUTINE),
    ],
)
def test_update_goes_into_its_section(kind: str, old: Any, new: Any, expected: Section) -> None:
    assert expected in (sections := report_of(step("update", kind, old, new)).entries.keys())
    assert sections <= {expected, Section.OTHER, Section.NOT_ROUTINE}
    assert expected is not Section.OTHER or sections == {expected}


@pytest.mark.parametrize(
    ("kind", "wide", "narrow"),
    [
        (PERMISSION, reads("^(a|b\\.c|(d|e).*)$"), reads("^(a|(d|e).*)$")),
        (PERMISSION, reads(".*"), reads("^(a)$")),
        (PERMISSION, reads("^(a)$"), reads("^$")),
        (POLICY, iam("s3:*"), iam("s3:GetObject", "s3:PutObject")),
        (POLICY, iam("s3:GetObject"), iam("s3:GetObject", Condition={"Bool": {"aws:SecureTransport": "true"}})),
        (NETWORK, ingress("10.0.0.0/8"), ingress("10.1.0.0/16")),
        (ROLE, verbs("*"), verbs("get")),
    ],
)
def test_only_a_wider_permission_is_new(kind: str, wide: Any, narrow: Any) -> None:
    closes = {Section.DISRUPTIONS} if kind == PERMISSION else set()
    assert report_of(step("update", kind, wide, narrow)).entries.keys() == {Section.NOT_ROUTINE, *closes}
    assert report_of(step("update", kind, narrow, wide)).entries.keys() == {Section.ACCESS, *closes}


def test_change_within_a_secret_network_policy_needs_a_review() -> None:
    hidden = {"spec": {SPECIAL: SECRET}}
    assert Section.ACCESS in report_of(step("update", NETWORK, hidden, hidden, paths=("spec.ingress[0]",))).entries


def test_removed_deny_statement_is_new_access() -> None:
    assert Section.ACCESS in report_of(step("update", POLICY, iam("s3:*", Effect="Deny"), iam("s3:*"))).entries


def test_real_provider_decides_about_replacements() -> None:
    rename = step("update", DATABASE, {"identifier": "a"}, {"identifier": "b"})
    assert report_of(rename, has_stand_ins=False).entries.keys() == {Section.NOT_ROUTINE}


def test_update_without_a_difference_is_no_change_unless_it_may_be_secret() -> None:
    plain = {"values": 1}
    secret = {"values": {SPECIAL: SECRET}}
    assert not report_of(step("update", "helm.sh/v3:Release", plain, plain)).entries
    assert report_of(step("update", "helm.sh/v3:Release", secret, secret)).entries


def test_new_plugin_version_is_no_change() -> None:
    kind = "pulumi:providers:kubernetes"
    old = step("delete", kind, {"a": 1}, name="default_4_1_0")
    new = step("create", kind, new={"a": 1}, name="default")
    assert not report_of(old, new).entries


def test_release_with_a_migration_is_ok_and_shows_its_edit_once() -> None:
    def release(operation: str, kind: str, name: str):
        return step(operation, kind, pod(name, image="shop:1.0.0"), pod(name, image="shop:1.1.0"), name)

    workloads = (release("update", DEPLOYMENT, name) for name in ("web", "worker"))
    verdict, _, _, title, detail, *_ = (
        report_of(release("replace", "batch/v1:Job", "migrate"), *workloads).text().split("\n")
    )
    assert verdict.startswith("OK")
    assert title == "  rerun Job shop/migrate; update Deployment shop/web, shop/worker"
    assert detail == '    image: "shop:1.0.0" -> "shop:1.1.0"'


@pytest.mark.parametrize(
    ("key", "is_safeguard"),
    [("authIssuer", True), ("backupUrl", True), ("protectData", True), ("authzReplicas", False), ("appImage", False)],
)
def test_removed_setting_is_listed_first(key: str, is_safeguard: bool) -> None:
    report = report_of()
    add_setting_changes(report, Settings({f"eco2:{key}": "1"}, None, {}), Settings({}, None, {}))
    assert report.text().splitlines()[3] == f'  eco2:{key}: removed "1"'
    assert (Section.SAFEGUARDS in report.entries) == is_safeguard


@pytest.mark.parametrize(
    ("kind", "inputs", "text"),
    [
        ("aws:s3/x:BucketLifecycleConfiguration", {"rules": [{"expiration": {"days": 1}}]}, "{days: 1}"),
        ("aws:s3/x:BucketVersioning", {"versioningConfiguration": {"status": "Suspended"}}, "Suspended"),
        ("aws:ecr/x:LifecyclePolicy", {"repository": "shop"}, "shop"),
        (DATABASE, {"storageEncrypted": False}, "storageEncrypted: added false"),
    ],
)
def test_new_cloud_resource_shows_its_fields(kind: str, inputs: Any, text: str) -> None:
    assert text in str(report_of(step("create", kind, new=inputs)).entries[Section.NOT_ROUTINE])


@pytest.mark.parametrize(("pattern", "verdict"), [("^new$", "OK"), (".*", "Review"), ("(", "Review")])
def test_new_message_limit_is_ok_only_for_new_queues(pattern: str, verdict: str) -> None:
    queue = "rabbitmq.com/v1beta1:Queue"
    limit = {"spec": {"pattern": pattern, "definition": {"message-ttl": 1}}}
    report = report_of(
        step("same", queue, {"spec": {"name": "old"}}, {"spec": {"name": "old"}}, "old"),
        step("create", queue, new={"spec": {"name": "new"}}),
        step("create", "rabbitmq.com/v1beta1:Policy", new=limit),
    )
    assert report.text().startswith(verdict)


@pytest.mark.parametrize("inputs", [{"publiclyAccessible": True}, {"acl": "public-read"}, {"a": [{"b": "0.0.0.0/0"}]}])
def test_new_public_resource_is_new_access(inputs: Any) -> None:
    assert report_of(step("create", DATABASE, new=inputs)).entries.keys() == {Section.ACCESS}


def service(kind: str) -> dict[str, Any]:
    return {"spec": {"type": kind, "ports": [{"port": 80}]}}


@pytest.mark.parametrize(
    ("kind", "old", "new", "path", "is_new"),
    [
        (DEPLOYMENT, pod(image="a:1"), pod(image="a:1", args=["b"]), "spec.template.spec.containers[0].image", False),
        (DEPLOYMENT, pod(image="a:1"), pod(image="a:2"), "spec.template.spec.containers[0].image", True),
        (DEPLOYMENT, pod(image="a:1"), pod(image="a:2"), "A finding of another pack", True),
        (SERVICE, service("ClusterIP"), service("LoadBalancer"), "spec.ports[0].port", True),
    ],
)
def test_only_new_advisories_are_listed(kind: str, old: Any, new: Any, path: str, is_new: bool) -> None:
    update = step("update", kind, old, new)
    advisory = Message("", f"rule: {update.title}: {path} is this, wanted that")
    report = report_of()
    risks.add_changes(report, Events({update.urn: update}, advisories=[advisory]))
    assert (Section.ADVISORIES in report.entries) == is_new


@pytest.mark.parametrize(
    ("new", "expected"),
    [("a,x,y,b", 'added "x", "y"; removed "c"'), ("b,a", '"a,b,c" -> "b,a"'), ("x", '"a,b,c" -> "x"')],
)
def test_list_in_an_annotation_shows_its_changed_items(new: str, expected: str) -> None:
    update = step("update", DEPLOYMENT, annotated("eco2.dev/consumes", "a,b,c"), annotated("eco2.dev/consumes", new))
    assert f"consumes: {expected}\n" in report_of(update).text()
