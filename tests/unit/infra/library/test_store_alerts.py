"""Tests the alerts for Redis with Sentinel, PostgreSQL with standbys, and Alertmanager, using promtool."""

from pathlib import Path

import pytest
import yaml

from tests.common.infra.alert_cases import AlertCase, promtool, run_alert_case, series
from tests.common.infra.store_alerts import groups, record_monitored, store_alerts


def redis_primary(values: str, pod: str = "0", job: str = "cache/cache/servers") -> dict[str, str]:
    return series("redis_instance_info", values, job=job, pod=pod, role="master")


def links(*values: str) -> list[dict[str, str]]:
    return [
        series("redis_master_link_up", value, job="cache/cache/servers", pod=str(pod))
        for pod, value in enumerate(values, start=1)
    ]


def rewrites(values: str) -> dict[str, str]:
    return series("redis_aof_last_bgrewrite_status", values, job="cache/cache/servers", pod="0")


def quorum(*values: str) -> list[dict[str, str]]:
    return [
        series("redis_sentinel_master_ckquorum_status", value, job="cache/cache/sentinels", pod=str(pod))
        for pod, value in enumerate(values)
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
    "a primary of Redis that nobody succeeds": AlertCase(
        alert="RedisWithoutPrimary",
        given=[redis_primary("1x5 stale"), redis_primary("1x20", job="other/other/servers")],
        silent=[5, 6],
        fires=[8],
    ),
    "a failover of Redis": AlertCase(
        alert="RedisWithoutPrimary", given=[redis_primary("1x5 stale"), redis_primary("_x7 1x9", "1")], silent=[6, 7, 9]
    ),
    "replicas that are gone or cut off": AlertCase(
        alert="RedisWithoutReplicas",
        given=[redis_primary("1x20"), *links("1x2 stale", "1x5 0x9")],
        silent=[5],
        fires=[8],
    ),
    "replicas without a primary are another alert's": AlertCase(
        alert="RedisWithoutReplicas", given=links("0x9", "0x9"), silent=[8]
    ),
    "one replica is gone": AlertCase(
        alert="RedisReplicaDown", given=links("1x20", "1x3 stale"), silent=[3, 8], fires=[10]
    ),
    "rewrites that fail between restarts": AlertCase(
        alert="RedisRewriteFails", given=[rewrites("1x4 0 stale _x2 1 0 stale _x2 0x9")], silent=[4, 14], fires=[16]
    ),
    "one rewrite that fails": AlertCase(alert="RedisRewriteFails", given=[rewrites("1x4 0 1x20")], silent=[6, 10, 16]),
    "the last Sentinel is alone": AlertCase(
        alert="SentinelsWithoutQuorum", given=quorum("1x5 0x9", "1x5 stale", "1x2 stale"), silent=[5], fires=[8]
    ),
    "one Sentinel is cut off": AlertCase(
        alert="SentinelDown", given=quorum("1x20", "1x20", "1x3 0x17"), silent=[3, 8], fires=[10]
    ),
    "a primary of PostgreSQL that is down, and shows its last results": AlertCase(
        alert="PostgresWithoutPrimary",
        given=[*instance(up="1x5 0x9"), *instance("1x20", pod="db-2")],
        silent=[5, 7],
        fires=[9],
    ),
    "a primary that is fenced": AlertCase(
        alert="PostgresWithoutPrimary",
        given=[*instance(), cnpg("collector_fencing_on", "0x5 1x9")],
        silent=[5],
        fires=[9],
    ),
    "a failover of PostgreSQL": AlertCase(
        alert="PostgresWithoutPrimary",
        given=[*instance("0x5 stale"), *instance("1x6 0x9", pod="db-2")],
        silent=[6, 8, 10],
    ),
    "Debezium is no standby": AlertCase(
        alert="PostgresWithoutStandby",
        given=[*instance(), follower("db-2", "9x5 stale"), follower("Debezium Streaming", "9x20")],
        silent=[5, 7],
        fires=[9],
    ),
    "standbys without a primary are another alert's": AlertCase(
        alert="PostgresWithoutStandby", given=instance("1x20"), silent=[9]
    ),
    "one standby is gone, and another is being copied": AlertCase(
        alert="PostgresStandbyDown",
        given=[*instance(), follower("db-2", "9x20"), follower("db-3", "9x3 stale"), follower("db-4-join", "9x20")],
        silent=[3, 8],
        fires=[10],
    ),
    "backups that end": AlertCase(
        alert="BackupTooOld",
        given=[cnpg(BACKUP, "0x59 3600x140"), cnpg(BACKUP, "0x200", "db-2")],
        silent=[110, 149],
        fires=[153],
    ),
    "there never was a backup": AlertCase(alert="BackupTooOld", given=[cnpg(BACKUP, "0x99")], silent=[85], fires=[95]),
    "nobody tells of backups": AlertCase(alert="BackupTooOld", given=[], fires=[95]),
    "a bucket that has never taken the log": AlertCase(
        alert="WalArchivingFails", given=[*instance(), *archiver("60+60x20", "-1x20")], silent=[9], fires=[11]
    ),
    "a bucket that was away for some minutes": AlertCase(
        alert="WalArchivingFails", given=[*instance(), *archiver("60x20", "1x4 300x15")], silent=[4, 11, 19]
    ),
    "a receiver that refuses a message": AlertCase(
        alert="AlertsUndelivered",
        given=[series("alertmanager_notifications_failed_total", "0x5 1x30", job="alertmanager", integration="slack")],
        silent=[5, 25],
        fires=[7],
    ),
}


@pytest.mark.privileged
@pytest.mark.parametrize("name", CASES)
def test_alert_fires_only_when_expected(name: str, tmp_path: Path) -> None:
    run_alert_case(CASES[name], groups(), tmp_path)


@pytest.mark.privileged
def test_promtool_accepts_rules(tmp_path: Path) -> None:
    file = tmp_path / "rules.yaml"
    file.write_text(yaml.safe_dump({"groups": groups()}))
    promtool("check", "rules", "--lint=all", "--lint-fatal", str(file))


def test_every_alert_has_firing_and_silent_case() -> None:
    fired = {case.alert for case in CASES.values() if case.fires}
    silent = {case.alert for case in CASES.values() if case.silent}
    assert fired == silent == {alert["alert"] for alert in store_alerts()}


def test_single_instance_has_no_standby_or_backup_alerts() -> None:
    [group] = record_monitored(instances=1, backup_hours=0).one("PrometheusRule", "db-postgres").spec["groups"]
    assert [rule["alert"] for rule in group["rules"]] == ["PostgresWithoutPrimary"]


def test_no_monitoring_resources_without_prometheus() -> None:
    assert not [
        resource
        for resource in record_monitored(has_prometheus=False).resources
        if resource.type.startswith("kubernetes:")
    ]
