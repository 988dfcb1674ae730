"""Tests the project conventions that can be checked automatically."""

import re
import subprocess
from pathlib import Path

import pytest

from app import topology

ROOT = Path(__file__).parents[2]


def tracked_files(pattern: str) -> list[Path]:
    listed = subprocess.run(
        ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", pattern],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=True,
    )
    return [ROOT / name for name in listed.stdout.split("\0") if name]


@pytest.mark.parametrize("folder", ["eco2", "infra", "lab", "policies", "stacks", "tests"])
def test_queue_names_are_defined_only_in_topology(folder: str) -> None:
    names = {queue.name for queue in (*topology.DEAD_LETTER_QUEUES, *topology.ARCHIVES, *topology.RETRY_QUEUES)}
    names |= {task.queue for task in topology.CHAIN}
    name = re.compile(rf"[\"'](?:{'|'.join(map(re.escape, names))})[\"']")
    typed = [
        f"{path}: {found}" for path in tracked_files(f"{folder}/*.py") if (found := name.findall(path.read_text()))
    ]
    assert not typed, "queue names are hard-coded; import them from app.topology"


@pytest.mark.parametrize("folder", ["infra", "policies", "app/gateway", "app/_topology"])
def test_public_packages_use_relative_imports(folder: str) -> None:
    """Once installed, these modules are under ``eco2``, and ``infra`` or ``app`` may be a user's own package."""
    modules = [path for path in tracked_files(f"{folder}/*.py") if path.name not in ("__main__.py", "_app.py")]
    assert not [path for path in modules if re.search(r"(?m)^ *(from|import) (app|infra|policies)\b", path.read_text())]
