"""Tests how setup and doctor check the versions of operators that the cluster already has."""

from pathlib import Path

import pytest

from eco2._cli.findings import Severity
from eco2._cli.stack import Stack
from tests.common.cli import clusters
from tests.common.cli.check_results import planned_settings, remaining_problems
from tests.common.cli.clusters import FakeCluster, k8s_object
from tests.common.cli.preflight import with_operators

pytestmark = pytest.mark.usefixtures("pulumi")

TOPOLOGY = "messaging-topology-operator"
POSTGRES = "cnpg-controller-manager"
VERSION = "topologyOperatorVersion"


@pytest.fixture
def prod(tmp_path: Path) -> Stack:
    return clusters.load_stack(clusters.project(tmp_path / "stack"), "prod")


def cluster_running(name: str, tag: str) -> FakeCluster:
    cluster = with_operators()
    (deployment,) = (
        deployment for deployment in cluster.objects["deployments"] if deployment["metadata"]["name"] == name
    )
    deployment["spec"] = {"template": {"spec": {"containers": [{"image": f"registry.example:5000/{name}{tag}"}]}}}
    return cluster


@pytest.mark.parametrize(
    ("tag", "version"), [(":1.20.1", "1.20.1"), (":v1.21.0-r2@sha256:00", "1.21.0"), (":1.19.3", None)]
)
def test_setup_writes_the_version_of_a_current_topology_operator(prod: Stack, tag: str, version: str | None) -> None:
    cluster = cluster_running(TOPOLOGY, tag)
    assert planned_settings(prod, cluster).get(VERSION) == version
    assert remaining_problems(prod, cluster) == {}


def test_operator_version_mismatch_is_reported(prod: Stack) -> None:
    result = remaining_problems(prod.with_settings({VERSION: "1.20.1"}), cluster_running(TOPOLOGY, ":1.16.0"))[
        "topology operator"
    ]
    assert (result.state, result.settings) == (Severity.FAILED, {VERSION: "1.16.0"})


def test_image_without_a_version_needs_the_setting(prod: Stack) -> None:
    cluster = cluster_running(TOPOLOGY, "@sha256:00")
    assert VERSION in remaining_problems(prod, cluster)["topology operator"].text
    assert remaining_problems(prod.with_settings({VERSION: "1.20.1"}), cluster) == {}


def test_cluster_operator_in_another_namespace_is_reported(prod: Stack) -> None:
    cluster = with_operators()
    cluster.objects["deployments"].insert(0, k8s_object("rabbitmq-cluster-operator", "elsewhere"))
    assert "runs in elsewhere" in remaining_problems(prod, cluster)["cluster operator"].text


def test_cloudnative_pg_without_quorum_failover_is_not_adopted(prod: Stack) -> None:
    old = cluster_running(POSTGRES, ":1.27.4")
    assert "postgresOperator" not in planned_settings(prod, old)
    for stack in (prod, prod.with_settings({"postgresOperator": "existing"})):
        result = remaining_problems(stack, old)["cloudnative-pg"]
        assert (result.state, "1.28 or later" in result.text) == (Severity.FAILED, True)
    assert planned_settings(prod, cluster_running(POSTGRES, ":1.28.0"))["postgresOperator"] == "existing"


def test_backups_with_newer_cloudnative_pg_get_warning(prod: Stack) -> None:
    backed_up = prod.with_settings({"backupUrl": "s3://backups/eco2"}, ["backupAccessKeyId", "backupSecretAccessKey"])
    assert "barmanObjectStore" in remaining_problems(backed_up, cluster_running(POSTGRES, ":1.32.0"))["backups"].text
    assert "backups" not in remaining_problems(backed_up, cluster_running(POSTGRES, ":1.30.2"))


def test_webhooks_are_refused_without_cert_manager(tmp_path: Path) -> None:
    stack = clusters.load_stack(clusters.project(tmp_path / "stack"), "dev", topologyWebhooks="true")
    assert remaining_problems(stack, clusters.kind())["cert-manager"].state is Severity.FAILED
    installed = clusters.kind().with_objects(customresourcedefinitions=[k8s_object("certificates.cert-manager.io")])
    assert "cert-manager" not in remaining_problems(stack, installed)
