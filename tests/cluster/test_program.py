"""The Pulumi program on a live cluster: it is idempotent, changes only what it should, and cleans up."""

import json
import re
import shutil
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from app import topology
from lab.clients.shell import Shell
from tests.cluster.clients import Stack
from tests.cluster.docs_reader import DocsReader
from tests.common.clients import ROOT, Broker, Json, Scans, wait_for


def planned_changes(stack: Stack, *arguments: str) -> list[tuple[str, str]]:
    """Returns the preview's steps that change something, as (operation, last part of the URN)."""
    steps: list[Json] = json.loads(stack.pulumi("preview", "--json", *arguments).stdout)["steps"]
    return [(step["op"], step["urn"].rsplit("::", 1)[-1]) for step in steps if step["op"] not in ("same", "refresh")]


def finished_jobs(shell: Shell) -> dict[str, str]:
    """Returns the UIDs of the finished Jobs, by name."""
    items = shell.get("jobs", namespace="character")["items"]
    return {item["metadata"]["name"]: item["metadata"]["uid"] for item in items}


@pytest.mark.every_stack
def test_second_up_changes_nothing(stack: Stack) -> None:
    result = stack.pulumi("up", "--yes", "--skip-preview", "--expect-no-changes")
    assert re.search(r"\d+ unchanged", result.stdout), result.stdout


@pytest.mark.long
def test_refresh_finds_no_drift(stack: Stack) -> None:
    stack.pulumi("refresh", "--yes", "--skip-preview", "--expect-no-changes")


@pytest.mark.long
def test_forced_update_reverts_manual_changes(stack: Stack, shell: Shell, docs_reader: DocsReader) -> None:
    scale = ("scale", "deployment", "scan-worker", "--namespace=scan")
    wanted = shell.get("deployments", "scan-worker", namespace="scan")["spec"]["replicas"]
    shell.kubectl(*scale, f"--replicas={wanted + 1}")
    jobs_before = finished_jobs(shell)
    assert {name.rpartition("-")[0] for name in jobs_before} == {"character-migration", "character-warm-up"}
    docs_reader("pulumi up --refresh")
    assert shell.get("deployments", "scan-worker", namespace="scan")["spec"]["replicas"] == wanted
    assert finished_jobs(shell) == jobs_before, "an update ran a finished job again"


@pytest.fixture
def next_release(stack: Stack, tmp_path: Path) -> Stack:
    """Simulates the program's next release, which has a different TTL."""
    for part in ("app", "infra", "stacks"):
        shutil.copytree(ROOT / part, tmp_path / part)
    shutil.copy(ROOT / "Pulumi.yaml", tmp_path)
    (tmp_path / ".venv").symlink_to(ROOT / ".venv")
    source = tmp_path / "app" / "topology.py"
    before = "message_ttl=_REWARD_TTL"
    after = "message_ttl=timedelta(hours=12)"
    assert before in source.read_text(), "the line that this test changes has moved"
    source.write_text(source.read_text().replace(before, after))
    return replace(stack, project=tmp_path)


def test_changed_ttl_changes_one_policy_and_no_queue(next_release: Stack) -> None:
    changed = planned_changes(next_release)
    assert [operation for operation, _ in changed] == ["update"]
    assert topology.REWARD_TASK.queue.replace(".", "-") in changed[0][1]


@pytest.mark.long
def test_rollback_reverts_broker_policy_change(next_release: Stack, broker: Broker, docs_reader: DocsReader) -> None:
    """This checkout plays the role of the last release."""

    def ttl() -> object:
        [policy] = [
            policy for policy in broker.list_in_vhost("policies") if policy["name"] == topology.REWARD_TASK.queue
        ]
        return policy["definition"]["message-ttl"]

    before = ttl()
    next_release.update()
    wait_for("the policy of the newer release", lambda: ttl() != before)
    docs_reader("pulumi up")
    wait_for("the policy of the last release", lambda: ttl() == before)


def test_state_has_no_plaintext_secrets(stack: Stack, shell: Shell) -> None:
    exported = shell("pulumi", "stack", "export", f"--stack={stack.name}").stdout
    for namespace, name, key in (("redis", "redis", "password"), ("scan", "model", "apiKey")):
        value: Any = shell.read_secret(namespace, name)[key]
        assert value not in exported, f"{namespace}/{name} can be read in the state file"


def test_outputs_include_api_url_and_credentials(stack: Stack, scans: Scans) -> None:
    assert stack.outputs["api_url"] == str(scans.http.base_url).rstrip("/")
    password = stack.shell("bash", "-c", stack.outputs["management_password_command"]).stdout
    assert len(password) >= 16
