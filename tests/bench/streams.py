"""Benchmarks thousands of event streams on two API processes. Each stream receives one event per second."""

import json
import resource
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx

from app.state.record import CHANGES_CHANNEL, Status, Step, task_key
from lab.clients.health import API
from lab.clients.processes import find_processes
from tests.bench.record import ALL, OURS, Figure, Goal, Round, measure_contenders
from tests.cluster.brokers import connect_broker
from tests.cluster.environment import lab_stack
from tests.cluster.outages import Lab
from tests.common.clients import ROOT, Scans
from tests.common.load import percentile

STREAMS = 5000
PROCESSES = 2
SECONDS = 12
TIMEOUT_SECONDS = 60
"""The timeout for all events. On a slow machine, the last ones are seconds late, but not lost."""
PIECES = 50
"""Each second's events are published in this many batches."""
FILES = STREAMS + 1000
"""The number of files that the client process has open at once."""


def streams() -> Iterator[Figure]:
    """Measures the event latency and the resource usage per stream."""
    values = measure_contenders({OURS: measure_round})
    note = f"{STREAMS:,} streams on {PROCESSES} processes, an event a second each"
    yield Figure("streams: delivery, p50", "ms", values["p50"], None, note)
    yield Figure("streams: delivery, p95", "ms", values["p95"], Goal(120), note)
    yield Figure("streams: events that came", "%", values["came"], ALL, note)
    yield Figure("streams: memory a stream", "kB", values["memory"], Goal(20), note)


def measure_round() -> Round:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(FILES, hard)), hard))
    shell = lab_stack().shell
    url = shell.environment["API_URL"]
    with (
        httpx.Client(base_url=url, timeout=30) as http,
        connect_broker(shell) as broker,
        tempfile.TemporaryDirectory() as folder,
    ):
        lab = Lab(shell, Scans(http), broker)
        with lab.api_pods(PROCESSES), lab.env(API, STREAMS_MAX=str(STREAMS)):
            pids = [
                pid for pod in shell.ready_pods("scan", API) for pid in find_processes("python", pod["metadata"]["uid"])
            ]
            task_ids = [str(uuid.uuid4()) for _ in range(STREAMS)]
            tasks = Path(folder) / "tasks"
            tasks.write_text("\n".join(task_ids))
            store = lab.connect_redis()
            seed_scans(store, task_ids)
            before = memory_bytes(pids)
            host = url.removeprefix("http://").rstrip("/")
            events = SECONDS * STREAMS
            command = [sys.executable, "-m", "tests.bench.streams_client", host, str(tasks)]
            command += [f"--events={events}", f"--seconds={TIMEOUT_SECONDS}"]
            with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as clients:
                assert clients.stdout is not None
                assert clients.stdout.readline() == "open\n", "not every stream was opened"
                publish_changes(store, task_ids, SECONDS)
                memory = memory_bytes(pids) - before
                delays = [seconds * 1000 for seconds in json.loads(clients.stdout.read())]
    return {
        "p50": percentile(delays, 0.5),
        "p95": percentile(delays, 0.95),
        "came": len(delays) / events * 100,
        "memory": memory / STREAMS / 1000,
    }


def seed_scans(store: Any, task_ids: list[str]) -> None:
    """Writes records of scans in progress to Redis, without publishing messages for them."""
    with store.pipeline(transaction=False) as pipeline:
        for task_id in task_ids:
            fields = {"id": task_id, "status": Status.PROCESSING, "step": Step.VISION, "progress": 0, "version": 1}
            pipeline.hset(
                task_key(task_id), mapping=fields | {"attempt": 1, "image_url": "https://example.com/can.jpg"}
            )
            pipeline.expire(task_key(task_id), 300)
        pipeline.execute()


def publish_changes(store: Any, task_ids: list[str], seconds: int) -> None:
    """Publishes one change per scan and second, in the format of the Redis scripts."""
    start = time.monotonic()
    for second in range(seconds):
        for piece in range(PIECES):
            time.sleep(max(0.0, start + second + piece / PIECES - time.monotonic()))
            with store.pipeline(transaction=False) as pipeline:
                for task_id in task_ids[piece::PIECES]:
                    document = json.dumps({"task_id": task_id, "status": Status.PROCESSING, "at": time.time()})
                    message = f"{task_id} {second + 2} {Status.PROCESSING} {document}"
                    pipeline.publish(CHANGES_CHANNEL, message)
                pipeline.execute()


def memory_bytes(pids: list[int]) -> int:
    """Returns the current memory usage of these processes."""
    total = 0
    for pid in pids:
        [line] = [line for line in Path(f"/proc/{pid}/status").read_text().splitlines() if line.startswith("VmRSS:")]
        total += int(line.split()[1]) * 1024
    return total
