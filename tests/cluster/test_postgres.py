"""The deployed PostgreSQL keeps committed data through a crash, and requires a password."""

import os
import subprocess
import time
from collections.abc import Iterator

import psycopg
import pytest

from lab.clients.database import run_query
from lab.clients.processes import kill_in
from lab.clients.shell import Shell
from tests.common.clients import Json, wait_for

POD = "postgres-0"
RESTART_SECONDS = 60
GRACE_SECONDS = 60
"""After this time, a server that is still waiting for its clients is killed."""


def pod(shell: Shell) -> Json:
    return shell.get("pods", POD, namespace="postgres")


def restarts(shell: Shell) -> int:
    """Returns the restart count of the server's container, ignoring the sidecar."""
    statuses = {status["name"]: status for status in pod(shell)["status"]["containerStatuses"]}
    return int(statuses["postgres"]["restartCount"])


def ready_pod_uids(shell: Shell) -> set[str]:
    """Returns the UIDs of the ready pods. There is at most one."""
    return {item["metadata"]["uid"] for item in shell.ready_pods("postgres", "postgres")}


@pytest.fixture
def table(shell: Shell) -> Iterator[str]:
    run_query(shell, "CREATE TABLE probe (x integer PRIMARY KEY)")
    yield "probe"
    wait_for("PostgreSQL to be back", lambda: ready_pod_uids(shell), RESTART_SECONDS)
    run_query(shell, "DROP TABLE probe")


def test_committed_data_survives_postgres_crash(shell: Shell, table: str) -> None:
    run_query(shell, f"INSERT INTO {table} SELECT generate_series(1, 10000)")
    before = restarts(shell)
    kill_in([pod(shell)], "postgres")
    wait_for("a new container", lambda: restarts(shell) > before, RESTART_SECONDS)
    wait_for("PostgreSQL to be back", lambda: ready_pod_uids(shell), RESTART_SECONDS)
    assert run_query(shell, f"SELECT count(*) FROM {table}") == [(10000,)]


@pytest.mark.long
def test_open_connection_does_not_delay_postgres_restart(shell: Shell, table: str) -> None:
    uid = pod(shell)["metadata"]["uid"]
    sleep = (
        "kubectl",
        "exec",
        "--namespace=postgres",
        POD,
        "--",
        "psql",
        "character",
        "--command",
        "SELECT pg_sleep(300)",
    )
    stays = subprocess.Popen(
        sleep, env={**os.environ, **shell.environment}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )
    try:
        asleep = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
        wait_for("the client to be connected", lambda: run_query(shell, asleep))
        start = time.monotonic()
        shell.kubectl("delete", "pod", POD, "--namespace=postgres", "--wait=false")
        wait_for("another pod", lambda: ready_pod_uids(shell) - {uid}, 2 * GRACE_SECONDS)
        assert time.monotonic() - start < GRACE_SECONDS / 2, "the open connection delayed the shutdown"
    finally:
        stays.kill()
        stays.wait()


@pytest.mark.parametrize("wrong", ["", "postgres", "wrong-password-of-postgres"])
def test_postgres_requires_password_over_network(shell: Shell, wrong: str) -> None:
    login(shell, shell.read_secret("postgres", "postgres")["password"]).close()
    with pytest.raises(psycopg.OperationalError, match="password"):
        login(shell, wrong)


def login(shell: Shell, password: str) -> "psycopg.Connection[tuple[object, ...]]":
    host = shell.get_cluster_ip("postgres", "postgres")
    return psycopg.connect(host=host, dbname="character", user="postgres", password=password, connect_timeout=5)
