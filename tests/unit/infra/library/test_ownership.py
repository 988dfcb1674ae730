"""Tests which existing objects a stack may adopt. tests/cluster/test_ownership.py runs the checks in the engine."""

import asyncio
import base64
from dataclasses import dataclass
from unittest.mock import AsyncMock

import pulumi
import pytest
from google.protobuf.struct_pb2 import Struct
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from infra.library.engine.errors import SettingsError
from infra.library.engine.rollback import UNRECORDED_VARIABLE
from infra.library.kubernetes import ownership
from infra.library.kubernetes.api import ClusterReadError
from infra.library.kubernetes.labels import PART_OF
from infra.library.kubernetes.live import UPSERT_VARIABLE, LiveCluster
from infra.library.kubernetes.ownership import OWNER, Creations, Declared, check_creation, check_shared_update
from infra.library.kubernetes.passwords import persistent_password
from infra.library.kubernetes.shared import SHARED
from tests.common.recording import record


@dataclass(frozen=True, kw_only=True)
class ClusterWithObject(LiveCluster):
    annotations: dict[str, str]
    upserts: bool = True

    async def get(self, resource, name, namespace=""):
        return {"metadata": {"name": name, "uid": "1", "annotations": self.annotations}}


class UnreadableCluster(LiveCluster):
    async def get(self, resource, name, namespace=""):
        raise ClusterReadError("forbidden")


class ClusterWithPassword(LiveCluster):
    async def get(self, resource, name, namespace=""):
        return {"data": {"password": base64.b64encode(b"old").decode()}} if name == "kept" else None


@pytest.fixture
def warnings(monkeypatch):
    logged = []
    monkeypatch.setattr(pulumi.log, "warn", logged.append)
    return logged


@pytest.fixture(autouse=True)
def during_update(monkeypatch):
    monkeypatch.delenv(UPSERT_VARIABLE, raising=False)
    monkeypatch.setattr(ownership, "current_stack_name", lambda: "shop/dev")
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: False)


def operator(release):
    return Declared(
        "apps/v1", "Deployment", {"name": "operator", "namespace": "system", "annotations": {SHARED: release}}
    )


JOB = Declared("batch/v1", "Job", {"name": "migrate", "namespace": "shop"})


def outcome(check):
    try:
        asyncio.run(check)
    except SettingsError as error:
        return str(error)
    return "allowed"


@pytest.mark.parametrize(
    ("annotations", "upserts", "expected"),
    [
        ({SHARED: "operator:2"}, True, "allowed"),
        ({SHARED: "operator:2"}, False, "pulumi config set kubernetes:upsertExistingObjects true"),
        ({SHARED: "operator:3"}, True, "part of operator:3, and this stack would replace that with operator:2"),
        ({"meta.helm.sh/release-name": "cnpg"}, True, "belongs to the Helm release cnpg"),
    ],
)
def test_only_a_shared_operator_of_the_same_release_is_joined(annotations, upserts, expected):
    cluster = ClusterWithObject(annotations=annotations, upserts=upserts)
    assert expected in outcome(check_creation(cluster, operator("operator:2"), Creations()))


@pytest.mark.parametrize(
    ("installed", "old", "new", "expected"),
    [("1", "1", "2", "allowed"), ("2", "1", "2", "allowed"), ("", "", "1", "allowed"), ("2", "1", "1", "replace")],
)
def test_operator_update_cannot_undo_an_upgrade_by_another_stack(installed, old, new, expected):
    cluster = ClusterWithObject(annotations={SHARED: installed})
    assert expected in outcome(check_shared_update(cluster, operator(old), operator(new)))


@pytest.mark.parametrize(("owner", "expected"), [("shop/dev", "allowed"), ("shop/prod", "the stack shop/prod")])
def test_adoption_skips_objects_of_other_stacks(monkeypatch, owner, expected):
    monkeypatch.setenv(UPSERT_VARIABLE, "true")
    assert expected in outcome(check_creation(ClusterWithObject(annotations={OWNER: owner}), JOB, Creations()))


@pytest.mark.parametrize(("uid", "recommends_adoption"), [("1", False), ("2", True)])
def test_adoption_is_recommended_only_for_an_object_that_the_state_lacks(monkeypatch, uid, recommends_adoption):
    state = Struct()
    state["urn:old"] = {"type": "kubernetes:core/v1:Secret", "outputs": {"metadata": {"uid": uid}}}
    monkeypatch.setattr(ownership, "has_engine", lambda: True)
    monkeypatch.setattr(ownership, "read_state", AsyncMock(return_value=state))
    secret = Declared("v1", "Secret", {"name": "key", "namespace": "shop"})
    error = outcome(check_creation(ClusterWithObject(annotations={OWNER: "shop/dev"}), secret, Creations()))
    assert (UPSERT_VARIABLE in error) == recommends_adoption
    assert ("urn:old" in error) != recommends_adoption


def test_preview_allows_replacing_an_own_object(monkeypatch):
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: True)
    assert outcome(check_creation(ClusterWithObject(annotations={OWNER: "shop/dev"}), JOB, Creations())) == "allowed"


@pytest.mark.parametrize(
    ("api_version", "kind", "upserts", "expected", "warns"),
    [
        ("v1", "Secret", True, "Cannot check", 0),
        ("rabbitmq.com/v1beta1", "Queue", True, "Cannot check", 0),
        ("networking.k8s.io/v1", "Ingress", True, "allowed", 1),
        ("v1", "Secret", False, "allowed", 0),
    ],
)
def test_unreadable_cluster_stops_only_upserts_of_data(warnings, api_version, kind, upserts, expected, warns):
    declared = Declared(api_version, kind, {"name": "shop"})
    creations = Creations()
    for _ in range(2):
        assert expected in outcome(check_creation(UnreadableCluster(upserts=upserts), declared, creations))
    assert len(warnings) == warns


@pytest.mark.parametrize(
    ("kind", "labels", "expected"),
    [
        ("ConfigMap", {}, "ConfigMapPatch. To overwrite it"),
        ("Secret", {}, "belongs to someone else"),
        ("ConfigMap", {"app.kubernetes.io/part-of": PART_OF}, "belongs to someone else"),
    ],
)
def test_unowned_object_is_overwritten_only_on_request(monkeypatch, kind, labels, expected):
    declared = Declared("v1", kind, {"name": "aws-auth", "labels": labels})
    assert expected in outcome(check_creation(ClusterWithObject(annotations={}), declared, Creations()))
    monkeypatch.setenv(UPSERT_VARIABLE, "true")
    assert outcome(check_creation(ClusterWithObject(annotations={}), declared, Creations())) == "allowed"


def declare_passwords(monkeypatch, cluster):
    async def from_provider(provider):
        return cluster

    def program():
        for name in ("kept", "new"):
            password = persistent_password(name, ObjectMetaArgs(name=name, namespace="shop"), pulumi.ResourceOptions())
            password.apply(lambda value, name=name: values.update({name: value}))

    values = {}
    monkeypatch.setattr(LiveCluster, "from_provider", from_provider)
    record(program)
    return values


@pytest.mark.parametrize("variable", [UPSERT_VARIABLE, UNRECORDED_VARIABLE])
def test_adoption_keeps_generated_passwords(monkeypatch, variable):
    monkeypatch.setenv(variable, "true")
    values = declare_passwords(monkeypatch, ClusterWithPassword())
    assert (values["kept"], len(values["new"])) == ("old", 48)


def test_only_an_adoption_needs_to_read_generated_passwords(monkeypatch):
    assert declare_passwords(monkeypatch, UnreadableCluster())
    monkeypatch.setenv(UPSERT_VARIABLE, "true")
    with pytest.raises(SettingsError, match="would overwrite its generated value"):
        declare_passwords(monkeypatch, UnreadableCluster())
