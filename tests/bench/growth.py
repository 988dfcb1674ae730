"""Measures how throughput scales with the number of workers, and what larger messages cost."""

import asyncio
import statistics
import struct
import time
from collections.abc import Iterator
from http import HTTPStatus

import amqp
import httpx

from app import topology
from app.steps.chain import ANSWER_FORM
from lab.clients.health import WORKER
from lab.clients.shell import Shell
from tests.bench.chains import VHOST, virtual_host
from tests.bench.pipeline import lab_model
from tests.bench.record import OURS, Figure, Round, measure_contenders, single_figure
from tests.cluster.brokers import connect_broker
from tests.cluster.environment import lab_stack
from tests.cluster.outages import Lab
from tests.cluster.workloads import scaled
from tests.common.clients import ModelControl, Scans, wait_for
from tests.common.rewards import CAN

BACKLOG = 20_000
WORKERS = (1, 2, 4)
VISION_SECONDS = 0.2
ANSWER_SECONDS = 0.3
POSTING = 32
"""The number of concurrent clients that fill the queue."""
FILL_SECONDS = 600
"""A slow machine needs four minutes to fill the queue."""
DRAIN_SECONDS = 180
"""Limits the measurement, because a slow machine needs 15 minutes for the whole backlog."""
SIZES = {"1 kB": 1_000, "10 kB": 10_000, "100 kB": 100_000, "1 MB": 1_000_000}
MESSAGES = 100
STARTED, NEARLY_ALL = 0.05, 0.95
"""The rate is measured between these fractions of the backlog, to exclude worker startup and the last retries."""


def backlog_figure(workers: int) -> str:
    return f"backlog, {workers} worker{'s' * (workers > 1)}"


def size_figure(name: str) -> str:
    return f"message of {name}: publish → consume, p50"


def workers() -> Iterator[Figure]:
    """Drains a backlog of 20,000 scans with image URLs, using 1, 2 and 4 pods."""
    for count in WORKERS:
        note = f"{BACKLOG:,} scans in the queue, model {VISION_SECONDS + ANSWER_SECONDS:g} s"
        yield single_figure(backlog_figure(count), "scans/s", drain_rate(count), note=note)


def drain_rate(count: int) -> float:
    """Returns the throughput in scans per second."""
    shell = lab_stack().shell
    model = lab_model(shell)
    with (
        httpx.Client(base_url=shell.environment["API_URL"], timeout=30) as http,
        connect_broker(shell) as broker,
        model.set(vision_seconds=VISION_SECONDS, answer_seconds=ANSWER_SECONDS),
    ):
        lab = Lab(shell, Scans(http), broker)
        with scaled(shell, ("scan", WORKER), count):
            with lab.without_workers():
                asyncio.run(fill(str(http.base_url)))
                wait_for("the backlog in the queue", lambda: lab.messages_in(topology.VISION.queue) >= BACKLOG, 120)
                answered = answer_count(model)
            scans_a_second = rate(model, answered)
            for task in (topology.VISION, topology.RULE, topology.ANSWER, topology.REWARD_TASK):
                lab.broker.purge(task.queue)  # leftovers must not affect the next measurement
            return scans_a_second


async def fill(base_url: str) -> None:
    """Posts the backlog as fast as the API accepts it."""
    left = iter(range(BACKLOG))
    async with asyncio.timeout(FILL_SECONDS), httpx.AsyncClient(base_url=base_url, timeout=30) as http:

        async def client() -> None:
            for _ in left:
                while (response := await post(http)).status_code == HTTPStatus.TOO_MANY_REQUESTS:
                    await asyncio.sleep(float(response.headers["retry-after"]))
                response.raise_for_status()

        await asyncio.gather(*(client() for _ in range(POSTING)))


async def post(http: httpx.AsyncClient) -> httpx.Response:
    return await http.post("/classify/async", json={"image_url": CAN}, headers={"X-User-ID": "bench"})


def answer_count(model: ModelControl) -> int:
    """Returns the number of answer requests that the model has received."""
    return int(model.read_counters()["counters"]["calls"].get(ANSWER_FORM, 0))


def rate(model: ModelControl, before: int) -> float:
    """Returns the answers per second, measured after the workers have started."""
    wait_for("the workers' start", lambda: answer_count(model) - before >= STARTED * BACKLOG, DRAIN_SECONDS)
    start = time.monotonic()
    first = answer_count(model)
    while time.monotonic() < start + DRAIN_SECONDS and answer_count(model) - before < NEARLY_ALL * BACKLOG:
        time.sleep(0.5)
    return (answer_count(model) - first) / (time.monotonic() - start)


def sizes() -> Iterator[Figure]:
    """Publishes messages of 1 kB to 1 MB to a quorum queue, one at a time, and waits for each."""
    measured = measure_contenders({OURS: measure_sizes})
    for name, values in measured.items():
        yield Figure(size_figure(name), "ms", values)


def measure_sizes() -> Round:
    shell = lab_stack().shell
    with (
        connect_broker(shell) as broker,
        virtual_host(broker),
        connect(shell) as publishing,
        connect(shell) as consuming,
    ):
        return {name: median_ms(publishing, consuming, size) for name, size in SIZES.items()}


def connect(shell: Shell) -> amqp.Connection:
    login = shell.read_secret("rabbitmq", "eco2-rabbitmq-default-user")
    return amqp.Connection(
        host=shell.get_cluster_ip("rabbitmq", "eco2-rabbitmq"),
        userid=login["username"],
        password=login["password"],
        virtual_host=VHOST,
        confirm_publish=True,
    )


def median_ms(publishing: amqp.Connection, consuming: amqp.Connection, size: int) -> float:
    queue = topology.VISION.queue
    seconds = list[float]()
    channel = consuming.channel()

    def on_message(message: amqp.Message) -> None:
        seconds.append(time.monotonic() - struct.unpack_from("d", message.body)[0])
        message.channel.basic_ack(message.delivery_tag)

    tag = channel.basic_consume(queue, callback=on_message)
    sender = publishing.channel()
    for _ in range(MESSAGES):
        before = len(seconds)
        body = struct.pack("d", time.monotonic()) + bytes(size - 8)
        sender.basic_publish(amqp.Message(body, delivery_mode=2), topology.VISION.exchange, queue)
        while len(seconds) == before:
            consuming.drain_events(timeout=10)
    channel.basic_cancel(tag)
    return statistics.median(seconds) * 1000
