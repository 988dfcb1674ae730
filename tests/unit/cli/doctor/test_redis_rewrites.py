"""Tests doctor's check of Redis' rewrites. tests/containers/test_redis_damage.py runs its query on a real server."""

from datetime import UTC, datetime

import pytest

from eco2._cli.doctor.redis_rewrites import check_redis_rewrites
from eco2._cli.doctor.snapshot import ClusterSnapshot
from infra.library.kubernetes.labels import labels
from tests.common.cli.deployed_cluster import DeployedCluster
from tests.common.cli.deployed_cluster import cluster as cluster


@pytest.fixture(autouse=True)
def servers(cluster: DeployedCluster) -> None:
    cluster.pod("shop/cache-0", "cache", labels("cache", "redis"))
    cluster.pod("shop/cache-sentinel-0", "cache-sentinel", labels("cache", "sentinel"))


def check(cluster: DeployedCluster) -> list[str]:
    findings = check_redis_rewrites(cluster, ClusterSnapshot(cluster.objects, datetime.now(UTC)))
    return [finding.format_line("dev", "kubectl") for finding in findings]


@pytest.mark.parametrize(
    ("answer", "start"),
    [
        ("aof_enabled:1\r\naof_last_bgrewrite_status:ok\r\n", "ok      redis: shop/cache-0 "),
        ("aof_enabled:1\r\naof_last_bgrewrite_status:err\r\n", "failed  redis: shop/cache-0 cannot rewrite"),
        ("NOAUTH Authentication required.\n", "warning redis: Doctor cannot tell"),
    ],
)
def test_finding_follows_the_last_rewrite(cluster: DeployedCluster, monkeypatch, answer: str, start: str) -> None:
    monkeypatch.setattr(cluster, "run", lambda *_: answer)
    [line] = check(cluster)
    assert line.startswith(start)


def test_missing_permission_is_a_warning(cluster: DeployedCluster) -> None:
    cluster.may_exec = False
    [line] = check(cluster)
    assert line.startswith("warning redis: Doctor cannot tell")
    assert "forbidden" in line


def test_unready_server_is_skipped(cluster: DeployedCluster) -> None:
    cluster.stop("cache-0")
    assert check(cluster) == []
