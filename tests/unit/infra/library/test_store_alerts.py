"""Tests the alerts for Redis with Sentinel, PostgreSQL with standbys, and Alertmanager, using promtool."""

import functools
from pathlib import Path
from typing import Any

import pulumi
import pytest
import yaml

from infra.library.cluster import Cluster
from infra.library.kubernetes.flows import pods_of
from infra.library.monitoring._alertmanager import UNDELIVERED
from infra.library.monitoring._stores import watch_postgres, watch_redis
from tests.unit.conftest import Recording, record
from tests.unit.infra.services.test_alert_rules import Case, promtool, series, try_out

WATCHED = Cluster(prometheus_namespace="metrics")


@functools.cache
def watched(has_prometheus: bool = True, instances: int = 3, backup_hours: int = 1) -> Recording:
    def program() -> None:
        cluster, opts = WATCHED if has_prometheus else Cluster(), pulumi.ResourceOptions()
        servers, sentinels = (pods_of("cache", "cache", component) for component in ("redis", "sentinel"))
        watch_redis("cache", servers=servers, sentinels=sentinels, pods=3, cluster=cluster, opts=opts)
        watch_postgres(
            "db", namespace="db", instances=instances, backup_max_age_hours=backup_hours, cluster=cluster, opts=opts
        )

    return record(program)


def groups() -> list[dict[str, Any]]:
    of_stores = [group for made in watched().of_kind("PrometheusRule") for group in made.spec["groups"]]
    return [*of_stores, {"name": "alertmanager", "rules": [UNDELIVERED.document("")]}]


def alerts() -> list[dict[str, Any]]:
    return [rule for group in groups() for rule in group["rules"]]


def redis_primary(values: str, pod: str = "0", job: str = "cache/cache/servers") -> dict[str, str]:
    return series("redis_instance_info", values, job=job, pod=pod, role="master")


def links(*values: str) -> list[dict[str, str]]:
    return [
        series("redis_master_link_up", one, job="cache/cache/servers", pod=str(pod))
        for pod, one in enumerate(values, start=1)
    ]


def quorum(*values: str) -> list[dict[str, str]]:
    return [
        series("redis_sentinel_master_ckquorum_status", one, job="cache/cache/sentinels", pod=str(pod))
        for pod, one in enumerate(values)
    ]


def cnpg(metric: str, values: str, pod: str = "db-1", **labels: str) -> dict[str, str]:
    return series(f"cnpg_{metric}", values, job="db/db/instances", pod=pod, **labels)


def instance(in_recovery: str = "0x200", up: str = "1x200", pod: str = "db-1") -> list[dict[str, str]]:
    return [cnpg("pg_replication_in_recovery", in_recovery, pod), cnpg("collector_up", up, pod)]


def follower(name: str, values: str) -> dict[str, str]:
    return cnpg("pg_stat_replication_backend_start", values, application_name=name)


def archiver(failed: str, archived: str) -> list[dict[str, str]]:
    return [cnpg("pg_stat_archiver_last_failed_time", failed), cnpg("pg_stat_archiver_last_archived_time", archived)]


BACKUP = "collector_last_available_backup_timestamp"
CASES = {
    "a primary of Redis that nobody succeeds": Case(
        alert="RedisWithoutPrimary",
        given=[redis_primary("1x5 stale"), redis_primary("1x20", job="other/other/servers")],
        silent=[5, 6],
        fires=[8],
    ),
    "a failover of Redis": Case(
        alert="RedisWithoutPrimary", given=[redis_primary("1x5 stale"), redis_primary("_x7 1x9", "1")], silent=[6, 7, 9]
    ),
    "replicas that are gone or cut off": Case(
        alert="RedisWithoutReplicas",
        given=[redis_primary("1x20"), *links("1x2 stale", "1x5 0x9")],
        silent=[5],
        fires=[8],
    ),
    "replicas without a primary are another alert's": Case(
        alert="RedisWithoutReplicas", given=links("0x9", "0x9"), silent=[8]
    ),
    "one replica is gone": Case(alert="RedisReplicaDown", given=links("1x20", "1x3 stale"), silent=[3, 8], fires=[10]),
    "the last Sentinel is alone": Case(
        alert="SentinelsWithoutQuorum", given=quorum("1x5 0x9", "1x5 stale", "1x2 stale"), silent=[5], fires=[8]
    ),
    "one Sentinel is cut off": Case(
        alert="SentinelDown", given=quorum("1x20", "1x20", "1x3 0x17"), silent=[3, 8], fires=[10]
    ),
    "a primary of PostgreSQL that is down, and shows its last results": Case(
        alert="PostgresWithoutPrimary",
        given=[*instance(up="1x5 0x9"), *instance("1x20", pod="db-2")],
        silent=[5, 7],
        fires=[9],
    ),
    "a primary that is fenced": Case(
        alert="PostgresWithoutPrimary",
        given=[*instance(), cnpg("collector_fencing_on", "0x5 1x9")],
        silent=[5],
        fires=[9],
    ),
    "a failover of PostgreSQL": Case(
        alert="PostgresWithoutPrimary",
        given=[*instance("0x5 stale"), *instance("1x6 0x9", pod="db-2")],
        silent=[6, 8, 10],
    ),
    "Debezium is no standby": Case(
        alert="PostgresWithoutStandby",
        given=[*instance(), follower("db-2", "9x5 stale"), follower("Debezium Streaming", "9x20")],
        silent=[5, 7],
        fires=[9],
    ),
    "standbys without a primary are another alert's": Case(
        alert="PostgresWithoutStandby", given=instance("1x20"), silent=[9]
    ),
    "one standby is gone, and another is being copied": Case(
        alert="PostgresStandbyDown",
        given=[*instance(), follower("db-2", "9x20"), follower("db-3", "9x3 stale"), follower("db-4-join", "9x20")],
        silent=[3, 8],
        fires=[10],
    ),
    "backups that end": Case(
        alert="BackupTooOld",
        given=[cnpg(BACKUP, "0x59 3600x140"), cnpg(BACKUP, "0x200", "db-2")],
        silent=[110, 149],
        fires=[153],
    ),
    "there never was a backup": Case(alert="BackupTooOld", given=[cnpg(BACKUP, "0x99")], silent=[85], fires=[95]),
    "nobody tells of backups": Case(alert="BackupTooOld", given=[], fires=[95]),
    "a bucket that has never taken the log": Case(
        alert="WalArchivingFails", given=[*instance(), *archiver("60+60x20", "-1x20")], silent=[9], fires=[11]
    ),
    "a bucket that was away for some minutes": Case(
        alert="WalArchivingFails", given=[*instance(), *archiver("60x20", "1x4 300x15")], silent=[4, 11, 19]
    ),
    "a receiver that refuses a message": Case(
        alert="AlertsUndelivered",
        given=[series("alertmanager_notifications_failed_total", "0x5 1x30", job="alertmanager", integration="slack")],
        silent=[5, 25],
        fires=[7],
    ),
}


@pytest.mark.privileged
@pytest.mark.parametrize("name", CASES)
def test_an_alert_fires_when_it_should_and_not_before(name: str, tmp_path: Path) -> None:
    try_out(CASES[name], groups(), tmp_path)


@pytest.mark.privileged
def test_prometheus_reads_the_rules(tmp_path: Path) -> None:
    file = tmp_path / "rules.yaml"
    file.write_text(yaml.safe_dump({"groups": groups()}))
    promtool("check", "rules", "--lint=all", "--lint-fatal", str(file))


def test_each_alert_is_tried_in_both_directions() -> None:
    fired = {case.alert for case in CASES.values() if case.fires}
    silent = {case.alert for case in CASES.values() if case.silent}
    assert fired == silent == {alert["alert"] for alert in alerts()}


def test_a_lone_instance_without_backups_is_not_told_that_they_are_missing() -> None:
    [group] = watched(instances=1, backup_hours=0).one("PrometheusRule", "db-postgres").spec["groups"]
    assert [rule["alert"] for rule in group["rules"]] == ["PostgresWithoutPrimary"]


def test_a_cluster_without_prometheus_gets_nothing() -> None:
    assert not [made for made in watched(has_prometheus=False).made if made.type.startswith("kubernetes:")]
