"""Benchmarks POST /classify/async with a photo on one API process, against plain FastAPI and Pillow.

vegeta (tests/bench/tools) generates the load, because a Python client would be the bottleneck.
"""

import json
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import cache
from pathlib import Path
from typing import Any

import httpx

from app import topology
from app.state.record import photo_key
from eco2._base.cache import Cache
from eco2._base.paths import get_cache_root
from lab.builder.tools import Tool, ToolBuilder
from lab.clients.health import API
from tests.bench.photo import FORM_TYPE, NOTE, form, photo
from tests.bench.record import ALL, OURS, Figure, Goal, Round, measure_contenders
from tests.cluster.brokers import connect_broker
from tests.cluster.environment import lab_stack
from tests.cluster.outages import Lab
from tests.cluster.workloads import scaled
from tests.common.clients import ROOT, Scans, wait_for

BASELINE = "FastAPI with Pillow"
BASELINE_PORT = 8099
STEADY_PER_SECOND, STEADY_SECONDS = 100, 20
"""The duration is twice the time that the API lets a photo wait.

With only ten seconds, a small change in the machine's speed (41 or 48 POSTs per second) decides whether any are
rejected.
"""
HIGHEST_SECONDS = 4
HIGHEST_CONNECTIONS = 16
POSTS_A_SECOND = "POST, highest rate"


def posts() -> Iterator[Figure]:
    """Measures the latency at 100 POSTs per second, and the maximum rate."""
    with tempfile.TemporaryDirectory() as folder:
        body = Path(folder) / "body"
        body.write_bytes(form(photo()))
        values = measure_contenders({OURS: lambda: measure_product(body), BASELINE: lambda: measure_baseline(body)})
    note = f"{NOTE}, one process"
    yield Figure("POST at 100/s, accepted", "%", values["accepted"], ALL, note)
    yield Figure("POST at 100/s, p50", "ms", values["p50"], None, note)
    yield Figure("POST at 100/s, p99", "ms", values["p99"], Goal(30), note)
    yield Figure(POSTS_A_SECOND, "1/s", values["rate"], Goal(rival=BASELINE, is_least=True), note)


def measure_product(body: Path) -> Round:
    """Measures the API with the workers stopped, so that their load does not count."""
    shell = lab_stack().shell
    url = shell.environment["API_URL"]
    with httpx.Client(base_url=url, timeout=30) as http, connect_broker(shell) as broker:
        lab = Lab(shell, Scans(http), broker)
        with scaled(shell, ("scan", API), 1), lab.without_workers():
            try:
                steady = measure_steady_load(url, body)
                delete_scans(lab)
                return {**steady, "rate": highest_rate(url, body)}
            finally:
                delete_scans(lab)


def measure_baseline(body: Path) -> Round:
    """Measures only the highest rate. The baseline sheds no load, so a higher, fixed rate would cause timeouts."""
    with plain_api() as url:
        highest_rate(url, body)  # warm up, as the steady load does for the product
        return {"rate": highest_rate(url, body)}


def measure_steady_load(url: str, body: Path) -> Round:
    report = attack(url, body, f"-rate={STEADY_PER_SECOND}/1s", f"-duration={STEADY_SECONDS}s")
    return {
        "accepted": report["success"] * 100,
        "p50": report["latencies"]["50th"] / 1e6,
        "p99": report["latencies"]["99th"] / 1e6,
    }


def highest_rate(url: str, body: Path) -> float:
    """Returns the accepted POSTs per second."""
    options = ("-rate=0", f"-max-workers={HIGHEST_CONNECTIONS}", f"-duration={HIGHEST_SECONDS}s", "-connections=64")
    return float(attack(url, body, *options)["throughput"])


def attack(url: str, body: Path, *options: str) -> dict[str, Any]:
    """Returns vegeta's report. Raises AssertionError if a POST was neither accepted nor told to retry later."""
    target = f"POST {url}/classify/async\nContent-Type: {FORM_TYPE}\nX-User-ID: bench\n@{body}\n"
    vegeta = str(programs()["vegeta"])
    hits = subprocess.run(
        [vegeta, "attack", "-timeout=30s", *options], input=target.encode(), capture_output=True, check=True
    ).stdout
    result = subprocess.run([vegeta, "report", "-type=json"], input=hits, capture_output=True, check=True).stdout
    report: dict[str, Any] = json.loads(result)
    assert set(report["status_codes"]) <= {"202", "429"}, f"{report['status_codes']}: {report['errors'][:3]}"
    return report


def delete_scans(lab: Lab) -> None:
    """Deletes the posted scans and their photos, which would otherwise fill Redis and occupy the workers."""
    wait_for("the outbox to be empty", lambda: lab.outbox_entries() == 0, 120)
    lab.broker.purge(topology.VISION.queue)
    store = lab.connect_redis()
    for key in store.scan_iter(photo_key("*"), count=1000):
        store.delete(key)


@contextmanager
def plain_api() -> Iterator[str]:
    """Runs the baseline API in one local process and yields its URL."""
    command = [sys.executable, "-m", "uvicorn", "tests.bench.plain_api:app", "--port", str(BASELINE_PORT)]
    url = f"http://127.0.0.1:{BASELINE_PORT}"
    with subprocess.Popen([*command, "--log-level=warning"], cwd=ROOT) as server:
        try:
            wait_for("the baseline API", lambda: httpx.get(f"{url}/openapi.json").status_code == 200, 20)
            yield url
        finally:
            server.terminate()


@cache
def programs() -> dict[str, Path]:
    """Builds the programs from their Go module, and caches them with the lab's tools."""
    store = Cache(get_cache_root())
    with (
        store.hold_build_lock(),
        closing(ToolBuilder(store, [Tool("bench", Path(__file__).parent / "tools")])) as tools,
    ):
        return dict(tools.programs)
