"""Measures how long the lab and the Pulumi program take to build, preview and deploy."""

import json
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import httpx

from eco2._base.paths import get_cache_root, read_environment
from tests.bench.record import OURS, Figure, Goal, Round, measure_contenders, single_figure
from tests.cluster.clients import Stack
from tests.cluster.environment import lab_stack
from tests.common.clients import ROOT, Scans
from tests.common.rewards import CAN
from tests.common.sources import TEMPLATE

FIRST_SCAN_SECONDS = {"dev": 150, "prod": 300}
"""The goals for the time until the first completed scan, starting with only warm caches."""
READY_SECONDS = 75
NOOP_UPDATE = "pulumi up, nothing to do"


def timed(run: Callable[[], object]) -> float:
    started = time.monotonic()
    run()
    return time.monotonic() - started


def make(target: str, **environment: str) -> str:
    """Runs a make target and returns its output."""
    assignments = [f"{name}={value}" for name, value in environment.items()]
    return subprocess.run(
        ["env", *assignments, "make", target], cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True
    ).stdout


def cold_tools() -> Iterator[Figure]:
    """Builds all programs and images with empty caches. This takes about 15 minutes on 2 cores."""
    with empty_caches() as caches:
        seconds = timed(lambda: make("images", **caches))
    yield single_figure(
        "make images, empty caches", "min", seconds / 60, Goal(12), "programs and images, downloads included"
    )


@contextmanager
def empty_caches() -> Iterator[dict[str, str]]:
    """Yields the environment for a cold build. If nothing is cached yet, the build fills the machine's own caches."""
    if not get_cache_root().exists():
        yield {}
        return
    with tempfile.TemporaryDirectory(prefix="eco2-cold-") as empty:
        yield {
            "HOME": empty,
            "XDG_CACHE_HOME": f"{empty}/cache",
            "GOPATH": f"{empty}/go",
            "GOCACHE": f"{empty}/build",
        }
        subprocess.run(["chmod", "-R", "u+w", empty], check=True)  # Go makes its module cache read-only


def up(stack: str) -> Iterator[Figure]:
    """Measures the time from no lab to a completed scan, with warm caches. Each round starts a new lab."""
    scan = f"make up STACK={stack} → first scan completed"
    ready = f"pulumi up of {stack}, from nothing to ready"

    def measure_round() -> Round:
        make("down")
        started = time.monotonic()
        printed = make("up", STACK=stack)
        with httpx.Client(base_url=read_environment()["API_URL"], timeout=30) as http:
            scans = Scans(http)
            end = scans.finish(scans.submit_url(CAN), 120)
        assert end["status"] == "completed", end
        return {scan: time.monotonic() - started, ready: seconds_of_phase(printed, "stack")}

    values = measure_contenders({OURS: measure_round})
    yield Figure(scan, "s", values[scan], Goal(FIRST_SCAN_SECONDS[stack]), "the model takes 10.5 s of it")
    yield Figure(ready, "s", values[ready], Goal(READY_SECONDS))


def seconds_of_phase(printed: str, phase: str) -> float:
    """Reads a phase's duration from the summary that `make up` prints."""
    [seconds] = re.findall(rf"^  {phase} +([\d.]+) s$", printed, re.MULTILINE)
    return float(seconds)


warm_up = partial(up, "dev")
warm_up_prod = partial(up, "prod")


def resource_count(stack: Stack) -> str:
    state = json.loads(stack.shell("pulumi", "stack", "export", f"--stack={stack.name}").stdout)
    return f"{len(state['deployment']['resources'])} resources in {stack.name}"


def program() -> Iterator[Figure]:
    """Times previews without a cluster and a no-op update, compared with kubectl on the same objects."""
    stack = lab_stack()
    note = resource_count(stack)

    def measure_round() -> Round:
        return {
            "make preview STACK=dev": timed(lambda: make("preview", STACK="dev")),
            "make preview STACK=prod": timed(lambda: make("preview", STACK="prod")),
            NOOP_UPDATE: timed(lambda: stack.pulumi("up", "--yes", "--skip-preview")),
        }

    with tempfile.TemporaryDirectory() as folder:
        files = rendered(stack, Path(folder) / "rendered")
        contenders = {
            OURS: measure_round,
            "kubectl diff": lambda: {NOOP_UPDATE: timed(lambda: kubectl(stack, files, "diff"))},
            "kubectl apply": lambda: {NOOP_UPDATE: timed(lambda: kubectl(stack, files, "apply", "--dry-run=server"))},
        }
        values = measure_contenders(contenders)
    goals = {"make preview STACK=dev": Goal(10), "make preview STACK=prod": Goal(15), NOOP_UPDATE: Goal(10)}
    for name, by_contender in values.items():
        yield Figure(name, "s", by_contender, goals[name], note)


def rendered(stack: Stack, out: Path) -> Path:
    """Renders the objects of the lab's deployed stack to files."""
    render = [sys.executable, "-m", "eco2", "render", "--stack", stack.name, "--config-file", str(stack.config_file)]
    subprocess.run([*render, "--out", str(out)], cwd=ROOT, check=True, stdout=subprocess.DEVNULL)
    return out


def kubectl(stack: Stack, files: Path, *words: str) -> None:
    """Runs kubectl server-side, as Pulumi does. A diff is not an error: only the Secrets' checksums can differ."""
    command = ("kubectl", *words, "--server-side", "--force-conflicts", "--recursive", f"--filename={files}")
    result = stack.shell(*command, check=False)
    assert result.returncode in (0, 1), result.stderr


MORE_QUEUES = (100, 1000)
PARTS = ("app", "eco2", "infra", "lab", "stacks")
"""The folders that a preview needs. Policies are omitted, because they reject queues without consumers."""


def queues() -> Iterator[Figure]:
    """Times a preview of dev with 100 and with 1,000 extra queues."""
    with tempfile.TemporaryDirectory() as folder:
        copies = {count: with_more_queues(Path(folder) / str(count), count) for count in MORE_QUEUES}

        def measure_round() -> Round:
            few, many = (timed(lambda copy=copy: preview(copy)) for copy in copies.values())
            seconds_per_queue = (many - few) / (MORE_QUEUES[1] - MORE_QUEUES[0])
            return {"few": few, "many": many, "each": seconds_per_queue * 1000}

        values = measure_contenders({OURS: measure_round})
    yield Figure(f"preview of dev, {MORE_QUEUES[0]} queues more", "s", values["few"])
    yield Figure(f"preview of dev, {MORE_QUEUES[1]:,} queues more", "s", values["many"])
    yield Figure("preview: a resource more", "ms", values["each"], Goal(10), "between the two above")


def with_more_queues(checkout: Path, count: int) -> Path:
    """Copies the files that a preview needs, and adds queues that differ from the others only by name."""
    checkout.mkdir()
    for part in PARTS:
        shutil.copytree(ROOT / part, checkout / part)
    (checkout / ".venv").symlink_to(ROOT / ".venv")
    shutil.copy(ROOT / "Pulumi.yaml", checkout)
    shutil.copytree(TEMPLATE, checkout, dirs_exist_ok=True)
    topology = checkout / "app" / "topology.py"
    more = f'QUEUES = (*QUEUES, *(Queue(name=f"bench.{{number}}") for number in range({count})))'
    topology.write_text(f"{topology.read_text()}\n\n{more}\n")
    return checkout


def preview(checkout: Path) -> None:
    command = [sys.executable, "-m", "eco2", "preview", "--stack", "dev"]
    subprocess.run(["env", f"PYTHONPATH={checkout}", *command], cwd=checkout, check=True, stdout=subprocess.DEVNULL)
