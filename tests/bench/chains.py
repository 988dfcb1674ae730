"""Benchmarks a three-step chain on the product's Celery and on other frameworks, under the same conditions.

Each contender has one worker process and one publisher process on this machine. All use the same broker, with a new
virtual host for each round.
"""

import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO
from urllib.parse import quote

from app import topology
from lab.clients.shell import Shell
from tests.bench.chain.common import STEPS
from tests.bench.record import OURS, RESULTS, Figure, Goal, Round, measure_contenders
from tests.cluster.brokers import connect_broker
from tests.cluster.environment import lab_stack
from tests.common.clients import ROOT, Broker, wait_for
from tests.common.load import percentile
from tests.common.processes import machine_seconds

VHOST = "bench"
FASTSTREAM = "faststream"
RIVALS_PYTHON = ROOT / ".venv-bench" / "bin" / "python"
"""`make bench` creates this environment from requirements.lock in this folder."""
LOG = RESULTS.with_name("bench.log")
"""The contenders' output."""
START_SECONDS = 30
END_SECONDS = 15
BURST = 1000
STEADY_COUNT, STEADY_PER_SECOND = 400, 20.0
"""With half as many chains, the 99th percentile would be the third-slowest one."""
MODEL_SECONDS = 0.6
HOPS_PER_SECOND = {100: 2_000, 1_000: 2_000}
"""The number of messages for each rate."""


@dataclass(frozen=True)
class Contender:
    name: str
    module: str
    python: Path = Path(sys.executable)
    queues: tuple[str, ...] = STEPS


ECO2 = Contender(OURS, "eco2", queues=tuple(task.queue for task in topology.SCAN_TASKS))
RIVAL = Contender(FASTSTREAM, "faststream_app", RIVALS_PYTHON)
FLOOR = Contender("kombu", "kombu_raw")
PLAIN = Contender("celery", "celery_defaults", queues=tuple(f"celery.{step}" for step in STEPS))


@dataclass(frozen=True)
class Chain:
    """The Unix timestamps of one chain."""

    sent: float
    begun: float
    ended: float


@dataclass(frozen=True)
class Run:
    """The chains of one run, and the CPU time of the whole machine, excluding the publisher's startup."""

    chains: list[Chain]
    cpu_seconds: float


def burst() -> Iterator[Figure]:
    """Sends 1,000 chains with empty steps at once, and measures throughput and CPU time per chain."""

    def of(contender: Contender) -> Round:
        result = run(contender, BURST, per_second=1e6)
        seconds = max(chain.ended for chain in result.chains) - min(chain.sent for chain in result.chains)
        return {"rate": BURST / seconds, "cpu": result.cpu_seconds / BURST * 1000}

    values = measure_contenders(
        {contender.name: lambda contender=contender: of(contender) for contender in (ECO2, RIVAL, FLOOR, PLAIN)}
    )
    note = "three steps that do nothing"
    yield Figure("chain: burst of 1,000", "chains/s", values["rate"], note=note)
    yield Figure("chain: CPU of the whole machine", "ms", values["cpu"], note=note)


def steady() -> Iterator[Figure]:
    """Sends 20 chains per second, and measures the delay of the first step and the total overhead of the hops."""

    def of(contender: Contender) -> Round:
        chains = drop_warm_up(run(contender, STEADY_COUNT, STEADY_PER_SECOND, MODEL_SECONDS).chains)
        starts = [(chain.begun - chain.sent) * 1000 for chain in chains]
        overheads = [(chain.ended - chain.sent - MODEL_SECONDS) * 1000 for chain in chains]
        return {
            "publish → start, p99": percentile(starts, 0.99),
            "overhead, p50": statistics.median(overheads),
            "overhead, p95": percentile(overheads, 0.95),
        }

    values = measure_contenders(
        {contender.name: lambda contender=contender: of(contender) for contender in (ECO2, RIVAL)}
    )
    note = f"{STEADY_PER_SECOND:g} chains/s, model {MODEL_SECONDS:g} s"
    for name, by_contender in values.items():
        yield Figure(f"chain: {name}", "ms", by_contender, note=note)


def hops() -> Iterator[Figure]:
    """Measures publish-to-consume latency on the lab's brokers. For a cluster, run `make up STACK=prod` first."""
    shell = lab_stack().shell
    brokers = len(shell.get("pods", namespace="rabbitmq", selector="app.kubernetes.io/name=eco2-rabbitmq")["items"])
    for per_second, count in HOPS_PER_SECOND.items():

        def of(contender: Contender, count: int = count, per_second: int = per_second) -> Round:
            chains = drop_warm_up(run(contender, count, per_second, last_step=0).chains)
            hops = [(chain.begun - chain.sent) * 1000 for chain in chains]
            return {"p50": statistics.median(hops), "p99": percentile(hops, 0.99)}

        values = measure_contenders(
            {contender.name: lambda contender=contender: of(contender) for contender in (ECO2, FLOOR)}
        )
        name = f"publish → consume, {brokers} broker{'s' * (brokers > 1)}, {per_second}/s"
        yield Figure(f"{name}: p50", "ms", values["p50"])
        yield Figure(f"{name}: p99", "ms", values["p99"], Goal(rival=FLOOR.name, factor=1.5))


def drop_warm_up(chains: list[Chain]) -> list[Chain]:
    """Drops the chains of the first second, during which the contenders open their connections."""
    first = min(chain.sent for chain in chains)
    return [chain for chain in chains if chain.sent >= first + 1]


def run(
    contender: Contender, count: int, per_second: float, model_seconds: float = 0.0, last_step: int = len(STEPS) - 1
) -> Run:
    """Runs chains that end with ``last_step``. Raises AssertionError if any does not finish."""
    shell = lab_stack().shell
    with connect_broker(shell) as broker, virtual_host(broker), tempfile.TemporaryDirectory() as folder:
        output = Path(folder) / "chains"
        output.touch()
        environment = _environment(shell, model_seconds, last_step, output)
        with LOG.open("ab") as log, running_worker(contender, environment, replace(broker, vhost=VHOST), log):
            before = machine_seconds()
            drive = _command(contender, "drive", count, per_second)
            before += float(subprocess.check_output(drive, cwd=ROOT, env=environment, stderr=log))
            patience = 60 + count / per_second + model_seconds
            wait_for(f"{count} chains of {contender.name}", lambda: _lines(output) >= count, patience)
            cpu_seconds = machine_seconds() - before
        chains = [json.loads(text) for text in output.read_text().splitlines()]
    return Run([Chain(moments[0], moments[1], moments[-1]) for moments in chains], cpu_seconds)


def _lines(file: Path) -> int:
    return file.read_bytes().count(b"\n")


def _command(contender: Contender, *words: object) -> list[str]:
    return [str(contender.python), "-m", f"tests.bench.chain.{contender.module}", *map(str, words)]


def _environment(shell: Shell, model_seconds: float, last_step: int, output: Path) -> dict[str, str]:
    user = shell.read_secret("rabbitmq", "eco2-rabbitmq-default-user")
    return {
        **os.environ,
        "RABBITMQ_HOST": shell.get_cluster_ip("rabbitmq", "eco2-rabbitmq"),
        "RABBITMQ_USERNAME": user["username"],
        "RABBITMQ_PASSWORD": user["password"],
        "RABBITMQ_VHOST": VHOST,
        "BENCH_MODEL_SECONDS": str(model_seconds),
        "BENCH_LAST_STEP": str(last_step),
        "BENCH_OUTPUT": str(output),
    }


@contextmanager
def running_worker(
    contender: Contender, environment: Mapping[str, str], broker: Broker, log: IO[bytes]
) -> Iterator[None]:
    """Runs the contender's worker during the block, which starts once the worker consumes all its queues."""
    command = _command(contender, "work")
    with subprocess.Popen(command, cwd=ROOT, env=environment, stdout=log, stderr=log, start_new_session=True) as worker:
        try:
            wait_for(
                f"consumers of {contender.name}",
                lambda: (
                    {consumer["queue"]["name"] for consumer in broker.list_in_vhost("consumers")}
                    >= set(contender.queues)
                ),
                START_SECONDS,
            )
            yield
        finally:
            _stop(worker)


def _stop(worker: subprocess.Popen[bytes]) -> None:
    worker.send_signal(signal.SIGTERM)
    try:
        worker.wait(END_SECONDS)
    except subprocess.TimeoutExpired:
        os.killpg(worker.pid, signal.SIGKILL)


@contextmanager
def virtual_host(broker: Broker) -> Iterator[None]:
    """Creates a temporary virtual host with the product's exchange and queues. Other contenders declare their own."""

    def put(path: str, **body: object) -> None:
        broker.http.put(f"/api/{path}", json=body).raise_for_status()

    user = broker.http.get("/api/whoami").json()["name"]
    put(f"vhosts/{VHOST}")
    try:
        put(f"permissions/{VHOST}/{quote(user)}", configure=".*", write=".*", read=".*")
        for task in topology.SCAN_TASKS:
            put(f"exchanges/{VHOST}/{task.exchange}", type="direct", durable=True)
            put(f"queues/{VHOST}/{task.queue}", durable=True, arguments={"x-queue-type": "quorum"})
            bound = broker.http.post(
                f"/api/bindings/{VHOST}/e/{task.exchange}/q/{task.queue}", json={"routing_key": task.queue}
            )
            bound.raise_for_status()
        yield
    finally:
        broker.http.delete(f"/api/vhosts/{VHOST}").raise_for_status()
