"""Enabling highAvailability on a running stack with single stores keeps its data. Unsafe steps are rejected."""

import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import httpx
import psycopg
import pytest

from lab.clients import database
from lab.clients.rewards import RewardRows
from lab.clients.shell import Shell
from tests.cluster.clients import Stack
from tests.cluster.docs_reader import DocsReader
from tests.cluster.profiles import PROD_OPTIONS
from tests.cluster.store_contents import LOCALE, all_rows, assert_moved, write_before_move
from tests.common.clients import ROOT, Scans, wait_for
from tests.common.rewards import CAN, assert_all_granted_once, submit

pytestmark = [pytest.mark.high_availability, pytest.mark.long]

HA_OPTIONS = ("--set=highAvailability=true", "--set=backupUrl=s3://backups/eco2")
PAUSE_SECONDS = 5
UPDATE_SECONDS = 2400
REWARD_SECONDS = 420
"""The longest delay between two attempts of a reward, plus processing time."""


def test_enabling_high_availability_keeps_data(
    shell: Shell, stack: Stack, docs_reader: DocsReader, scans: Scans, rows: RewardRows, tmp_path: Path
) -> None:
    assert not database.find_instance_pods(shell), "the stack has highAvailability already"
    tasks = submit(scans, rows, 5, per_second=2)
    assert_all_granted_once(scans, rows, tasks, 120)
    records = [scans.http.get(f"/task/{task}/status").json() for task in tasks]
    in_redis = write_before_move(shell)
    single = database.find_primary_pod(shell)
    locale = database.run_query(shell, LOCALE)

    # The lab also loads the images and writes the stack settings that highAvailability needs.
    lab_up = [sys.executable, "-m", "eco2", "lab", "up", *PROD_OPTIONS, *HA_OPTIONS]
    refused = subprocess.run(lab_up, cwd=ROOT, capture_output=True, text=True, check=False)
    assert refused.returncode != 0
    assert "pulumi config set eco2:moveStores forward" in refused.stdout + refused.stderr
    assert not database.find_instance_pods(shell)
    assert database.find_primary_pod(shell)["metadata"]["uid"] == single["metadata"]["uid"]

    theirs = replace(stack, config_file=docs_reader.folder / stack.config_file.name)
    theirs.config_file.write_text(stack.config_file.read_text())
    docs_reader("pulumi config set eco2:highAvailability true")
    docs_reader("pulumi config set eco2:moveStores forward")
    before = all_rows(database.connect_to_primary(shell))
    tasks += list(scans_during_update(theirs, scans, rows, first=len(tasks)))

    assert database.find_primary_pod(shell)["metadata"]["name"].startswith(database.CLUSTER)
    assert len({pod["spec"]["nodeName"] for pod in database.find_instance_pods(shell)}) == database.INSTANCES
    assert database.run_query(shell, LOCALE) == locale
    after = all_rows(database.connect_to_primary(shell))
    assert {table: known - after[table] for table, known in before.items() if known - after[table]} == {}
    with pytest.raises(psycopg.OperationalError, match="not currently accepting connections"):
        database.connect_to(shell, single)
    assert_moved(in_redis)
    assert [scans.http.get(f"/task/{task}/status").json() for task in tasks[: len(records)]] == records

    docs_reader("pulumi config rm eco2:moveStores")
    update(theirs)
    assert not shell.list_pods("postgres", "postgres")
    assert shell.get("persistentvolumeclaims", "data-postgres-0", namespace="postgres")["status"]["phase"] == "Bound"
    assert_all_granted_once(scans, rows, tasks, REWARD_SECONDS)

    switched_off = stack.with_settings(tmp_path / "off.yaml", highAvailability="false", backupUrl="")
    result = switched_off.pulumi("preview", check=False)
    assert result.returncode != 0
    assert "a single store would be empty or stale" in result.stdout + result.stderr
    wait_for("three instances", lambda: database.is_healthy(shell))


def update(stack: Stack) -> None:
    """Runs the longest update, which starts an operator and nine store instances, and restarts every service."""
    up = ("pulumi", "up", "--yes", "--skip-preview", f"--stack={stack.name}", f"--config-file={stack.config_file}")
    stack.shell("env", "PULUMI_EXPERIMENTAL=true", "PULUMI_SKIP_CHECKPOINTS=true", *up, timeout_seconds=UPDATE_SECONDS)


def scans_during_update(stack: Stack, scans: Scans, rows: RewardRows, first: int) -> Iterator[str]:
    """Sends scans during the update. Each is retried until it is accepted, because Redis restarts once."""
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(update, stack)
        position = first
        while not running.done():
            yield submit_until_accepted(scans, rows.user_id_at(position))
            position += 1
            time.sleep(PAUSE_SECONDS)
        running.result()


def submit_until_accepted(scans: Scans, user: str) -> str:
    headers = {"X-User-ID": user, "Idempotency-Key": user}

    def task_id() -> str:
        response = scans.http.post("/classify/async", json={"image_url": CAN}, headers=headers)
        return str(response.json()["task_id"]) if response.status_code == httpx.codes.ACCEPTED else ""

    return wait_for("the scan to be accepted", task_id, 180, every_seconds=1)
