"""End-to-end benchmarks: from a client's POST to the end of the scan's event stream, and to the reward's rows."""

import asyncio
import json
import statistics
import time
import uuid
from collections.abc import AsyncIterator, Iterator
from contextlib import AbstractContextManager, asynccontextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

import aiohttp
import httpx

from lab.clients.database import run_query
from lab.clients.rewards import FLUSH_SECONDS, RewardRows
from lab.clients.shell import Shell
from tests.bench import chains
from tests.bench.photo import FORM_TYPE, NOTE, form, photo
from tests.bench.record import ALL, OURS, Figure, Goal, Round, measure_contenders
from tests.cluster.environment import lab_stack
from tests.cluster.workloads import inserts, rows_per_insert
from tests.common.clients import ModelControl, Scans, wait_for
from tests.common.load import at_rate, concurrent_client, percentile
from tests.common.rewards import CAN, Arrivals, submit

VISION_SECONDS = 3.5
ANSWER_SECONDS = 7.0
MODEL_SECONDS = VISION_SECONDS + ANSWER_SECONDS
BURST = 1000
RATE_CLIENTS = 100
SCANS_A_SECOND = "scans, highest rate"
HALF_RATE = "half of the highest rate"
FLIGHT_SECONDS = 60
FLIGHT_RATES = (40, 100)
"""Scans per second."""
TIMEOUT_SECONDS = 600
"""The timeout for one request. A slow 2-core machine needs four minutes for one minute of 100 scans per second."""


@dataclass(frozen=True)
class Body:
    """A POST body. It is built only once, because the clients share the machine with the system under test."""

    content_type: str
    content: bytes


ADDRESS = Body("application/json", json.dumps({"image_url": CAN}).encode())


@dataclass(frozen=True)
class Scan:
    """One scan's timings, in seconds since its POST began. ``done`` is None if the scan did not complete."""

    accepted: float
    done: float | None


def steady() -> Iterator[Figure]:
    """Measures the highest rate, and then the product's overhead at half of that rate, where no backlog grows."""
    vision = 0.5
    answer = 1.0
    [highest] = rate()
    yield highest
    per_second = statistics.median(highest.values[OURS]) / 2

    def measure_round() -> Round:
        with lab_model(lab_stack().shell).set(vision_seconds=vision, answer_seconds=answer):
            body = Body(FORM_TYPE, form(photo()))
            time.sleep(FLUSH_SECONDS + 1)  # The savers are still writing the rewards of the first load.
            scans = asyncio.run(load(body, count=400, per_second=per_second))
        overheads = overheads_ms(scans, vision + answer)
        return {
            "completed of accepted": len(overheads) / len(scans) * 100,
            "overhead, p50": statistics.median(overheads),
            "overhead, p95": percentile(overheads, 0.95),
            "POST, p99": percentile([scan.accepted * 1000 for scan in scans], 0.99),
        }

    goals = {"completed of accepted": ALL, "overhead, p95": Goal(100)}
    for name, values in measure_contenders({OURS: measure_round}).items():
        unit = "%" if name == "completed of accepted" else "ms"
        yield Figure(f"{HALF_RATE}: {name}", unit, values, goals.get(name), f"{NOTE}, model 1.5 s")


def rate() -> Iterator[Figure]:
    """Measures the maximum throughput: each client sends its next photo as soon as it has an answer."""

    def measure_round() -> Round:
        shell = lab_stack().shell
        return {"rate": measure_highest_rate(shell.environment["API_URL"], lab_model(shell))}

    yield Figure(
        SCANS_A_SECOND,
        "scans/s",
        measure_contenders({OURS: measure_round})["rate"],
        note=f"{NOTE}, model 0.2 s, {RATE_CLIENTS} clients",
    )


def measure_highest_rate(url: str, model: ModelControl) -> float:
    with model.set(vision_seconds=0.1, answer_seconds=0.1):
        body = Body(FORM_TYPE, form(photo()))
        start = time.monotonic()
        scans = asyncio.run(load(body, count=BURST, per_second=1e6, clients=RATE_CLIENTS, url=url))
        return sum(scan.done is not None for scan in scans) / (time.monotonic() - start)


def burst() -> Iterator[Figure]:
    """Sends 1,000 scans at once, with the model's usual latency."""

    def measure_round() -> Round:
        shell = lab_stack().shell
        with default_model_latency(shell):
            start = time.monotonic()
            scans = asyncio.run(load(ADDRESS, count=BURST, per_second=1e6))
            seconds = time.monotonic() - start
        return {"completed": float(sum(scan.done is not None for scan in scans)), "time to the last": seconds}

    goals = {"completed": Goal(BURST, is_least=True, is_exact=True), "time to the last": Goal(1.15 * MODEL_SECONDS)}
    for name, values in measure_contenders({OURS: measure_round}).items():
        unit = "s" if name == "time to the last" else "scans"
        yield Figure(
            f"burst of 1,000 scans: {name}", unit, values, goals[name], f"picture addresses, model {MODEL_SECONDS:g} s"
        )


def flight() -> Iterator[Figure]:
    """Sends 40 and 100 scans per second for a minute, with the usual model latency. Compares with FastStream."""
    note = f"for a minute, picture addresses, model {MODEL_SECONDS:g} s; {chains.FASTSTREAM}: its chain alone"
    for per_second in FLIGHT_RATES:
        contenders = {OURS: partial(_our_flight, per_second), chains.FASTSTREAM: partial(_rivals_flight, per_second)}
        for name, values in measure_contenders(contenders).items():
            is_share = name == "completed of accepted"
            goal = ALL if is_share else None
            yield Figure(f"{per_second} scans/s: {name}", "%" if is_share else "ms", values, goal, note)


def _our_flight(per_second: int) -> Round:
    with default_model_latency(lab_stack().shell):
        scans = asyncio.run(load(ADDRESS, count=per_second * FLIGHT_SECONDS, per_second=per_second))
    overheads = overheads_ms(scans, MODEL_SECONDS)
    return {"completed of accepted": len(overheads) / len(scans) * 100, **_overhead_percentiles(overheads)}


def _rivals_flight(per_second: int) -> Round:
    result = chains.run(chains.RIVAL, per_second * FLIGHT_SECONDS, per_second, MODEL_SECONDS).chains
    return _overhead_percentiles([(chain.ended - chain.sent - MODEL_SECONDS) * 1000 for chain in result])


def _overhead_percentiles(overheads: list[float]) -> Round:
    return {"overhead, p50": statistics.median(overheads), "overhead, p95": percentile(overheads, 0.95)}


def rewards() -> Iterator[Figure]:
    """Sends 20 rewarded scans per second for 20 s, and measures the delay until the rewards are in PostgreSQL."""
    vision = 0.5
    answer = 1.0
    count = 400
    per_second = 20

    def measure_round() -> Round:
        shell = lab_stack().shell
        rows = RewardRows(partial(run_query, shell), f"bench-{uuid.uuid4().hex[:12]}")
        before = inserts(shell)
        with (
            httpx.Client(base_url=shell.environment["API_URL"], timeout=30) as http,
            lab_model(shell).set(vision_seconds=vision, answer_seconds=answer),
            Arrivals(rows) as arrivals,
        ):
            start = datetime.now(UTC)
            submit(Scans(http), rows, count, per_second)
            wait_for("all rows", lambda: len(rows.copies) == len(rows.ownerships) == count, 120, every_seconds=1)
        turns = {rows.user_id_at(number): start + timedelta(seconds=number / per_second) for number in range(count)}
        late = [seconds - vision - answer for seconds in arrivals.seconds_since(turns)]
        sizes = rows_per_insert(before, inserts(shell))
        batches = {f"rows per INSERT, {saver[1]}": size for saver, size in sizes.items()}
        return {"POST → rows, p50": statistics.median(late), "POST → rows, p95": percentile(late, 0.95), **batches}

    for name, values in measure_contenders({OURS: measure_round}).items():
        goal = Goal(FLUSH_SECONDS + 1) if name.endswith("p95") else None
        unit = "s" if "→" in name else "rows"
        yield Figure(f"rewards: {name}", unit, values, goal, f"{per_second} scans/s, the model's time left out")


async def load(body: Body, *, count: int, per_second: float, clients: int | None = None, url: str = "") -> list[Scan]:
    """Posts scans at a fixed rate and follows their event streams, with at most ``clients`` scans in flight."""
    free = asyncio.Semaphore(clients or count)
    async with concurrent_client(url or lab_stack().shell.environment["API_URL"], "bench", TIMEOUT_SECONDS) as http:

        async def send_one(_: int) -> Scan:
            async with free:
                return await followed()

        async def followed() -> Scan:
            started = time.monotonic()
            events_url = await submit_scan(http, body)
            accepted = time.monotonic() - started
            last = b'data: {"status": "unknown"}'
            with suppress(TimeoutError):
                async with request_with_retry(http, "GET", events_url) as events:
                    async for line in events.content:
                        last = line if line.startswith(b"data:") else last
            completed = json.loads(last.removeprefix(b"data:"))["status"] == "completed"
            return Scan(accepted, time.monotonic() - started if completed else None)

        return await at_rate(count, per_second, send_one)


async def submit_scan(http: aiohttp.ClientSession, body: Body) -> str:
    """Posts a scan and returns the URL of its event stream."""
    headers = {"Content-Type": body.content_type}
    async with request_with_retry(http, "POST", "/classify/async", data=body.content, headers=headers) as response:
        return str((await response.json())["events_url"])


@asynccontextmanager
async def request_with_retry(
    http: aiohttp.ClientSession, method: str, url: str, **request: Any
) -> AsyncIterator[aiohttp.ClientResponse]:
    """Sends a request and retries it after 429 or 503, honouring Retry-After."""
    while True:
        async with http.request(method, url, **request) as response:
            if response.status not in (429, 503):
                response.raise_for_status()
                yield response
                return
        await asyncio.sleep(float(response.headers["retry-after"]))


def overheads_ms(scans: list[Scan], model_seconds: float) -> list[float]:
    """Returns the overhead of each completed scan."""
    return [(scan.done - model_seconds) * 1000 for scan in scans if scan.done is not None]


def lab_model(shell: Shell) -> ModelControl:
    return ModelControl(httpx.Client(base_url=f"http://{shell.get_cluster_ip('model', 'model')}:8000", timeout=30))


def default_model_latency(shell: Shell) -> AbstractContextManager[None]:
    return lab_model(shell).set(vision_seconds=VISION_SECONDS, answer_seconds=ANSWER_SECONDS)
