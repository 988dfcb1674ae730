"""Tests that PostgreSQL keeps commits durable, protects its password, and runs in any image that has its binaries."""

import base64
import subprocess
from typing import Any

import pytest

from infra.services.postgres.server import START
from tests.common.infra.services import POSTGRES_SERVER
from tests.common.recording import Recording


def files(stack: Recording) -> dict[str, str]:
    found: dict[str, str] = stack.one("ConfigMap", *POSTGRES_SERVER).inputs["data"]
    return found


def config(stack: Recording) -> dict[str, str]:
    lines = files(stack)["postgresql.conf"].splitlines()
    return {key: value.strip("'") for key, _, value in (line.partition(" = ") for line in lines)}


def pod(stack: Recording) -> dict[str, Any]:
    found: dict[str, Any] = stack.one("StatefulSet", *POSTGRES_SERVER).spec["template"]["spec"]
    return found


def container(stack: Recording) -> dict[str, Any]:
    found, _exporter = pod(stack)["containers"]
    return dict(found)


def test_postgres_durability_settings_stay_enabled(each_stack: Recording) -> None:
    weakening = {"fsync", "full_page_writes", "synchronous_commit", "wal_level"}
    assert not weakening & set(config(each_stack)), "a setting weakens durability"


def test_shared_buffers_are_quarter_of_memory(dev: Recording) -> None:
    assert (config(dev)["shared_buffers"], config(dev)["max_connections"]) == ("256MB", "100")


def test_idle_transactions_time_out(dev: Recording) -> None:
    assert config(dev)["idle_in_transaction_session_timeout"] == "60s"
    assert config(dev)["tcp_keepalives_idle"] == "30s", "dead connections would not be detected promptly"


def test_network_connections_require_password(each_stack: Recording) -> None:
    over_network = [line for line in files(each_stack)["pg_hba.conf"].splitlines() if not line.startswith("local ")]
    assert over_network == ["host all all all scram-sha-256"]
    assert config(each_stack)["password_encryption"] == "scram-sha-256"


def test_postgres_password_is_passed_by_file(dev: Recording) -> None:
    assert "not-a-real-database-password" not in str(container(dev)) + str(files(dev))
    values = dev.one("Secret", *POSTGRES_SERVER).inputs["data"]
    assert base64.b64decode(values["password"]) == b"not-a-real-database-password"


@pytest.mark.parametrize("namespace", ["postgres", "character"])
def test_postgres_password_is_marked_secret(namespace: str, dev: Recording) -> None:
    assert any(path.startswith("data") for path in dev.one("Secret", "postgres", namespace).secrets)


def test_postgres_needs_only_binaries_from_image(dev: Recording) -> None:
    mounted = {mount["mountPath"] for mount in container(dev)["volumeMounts"]}
    assert container(dev)["command"] == ["sh", "/etc/eco2-postgres/start.sh"]
    assert "/etc/passwd" in mounted, "initdb fails if its user is not in /etc/passwd"
    assert f":{pod(dev)['securityContext']['runAsUser']}:" in files(dev)["passwd"]
    assert {"/data", "/run/postgresql"} <= mounted, (
        "these paths need volumes, because the root file system is read-only"
    )


def test_start_script_is_valid_shell() -> None:
    subprocess.run(["sh", "-n", START], check=True)


def test_start_script_resets_data_directory_permissions(tmp_path) -> None:
    data = tmp_path / "pgdata"
    programs = tmp_path / "bin"
    (data / "pg_replslot").mkdir(parents=True)
    (data / "PG_VERSION").write_text("17\n")
    data.chmod(0o2770)
    programs.mkdir()
    # Like the real PostgreSQL, this script rejects a group-writable data directory.
    (programs / "postgres").write_text('#!/bin/sh\ncat >/dev/null\n[ -z "$(find "$PGDATA" -prune -perm -020)" ]\n')
    (programs / "postgres").chmod(0o755)
    env = {"PATH": f"{programs}:/usr/bin:/bin", "PGDATA": str(data), "AUTH_FILE": "/dev/null", "CONFIG_FILE": "none"}
    assert subprocess.run(["sh", START], env=env, stdin=subprocess.DEVNULL, check=False).returncode == 0


def test_fs_group_changes_only_on_root_mismatch(dev: Recording) -> None:
    assert pod(dev)["securityContext"]["fsGroupChangePolicy"] == "OnRootMismatch"


def test_postgres_uses_fast_shutdown(each_stack: Recording) -> None:
    stop = container(each_stack)["lifecycle"]["preStop"]["exec"]["command"]
    assert {"stop", "--mode=fast"} <= set(stop), "PostgreSQL would wait for its clients until it is killed"


def test_probes_tolerate_crash_recovery(each_stack: Recording) -> None:
    probed = container(each_stack)
    for probe in (probed["startupProbe"], probed["livenessProbe"]):
        assert probe["periodSeconds"] * probe["failureThreshold"] >= 600
        assert "tcpSocket" in probe, "pg_isready fails during a recovery"


def test_standalone_postgres_has_one_pod(each_stack: Recording) -> None:
    assert each_stack.one("StatefulSet", *POSTGRES_SERVER).spec["replicas"] == 1


def test_postgres_service_has_stable_ip(dev: Recording) -> None:
    assert "clusterIP" not in dev.one("Service", *POSTGRES_SERVER).spec
    assert dev.one("StatefulSet", *POSTGRES_SERVER).spec["serviceName"] == "postgres-headless"
    assert dev.one("Service", "postgres-headless", "postgres").spec["clusterIP"] == "None"
