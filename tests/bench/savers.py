"""Measures the batch workers' rows per second and rows per INSERT while they drain a backlog of events."""

import time
import uuid
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import partial

import amqp
import httpx
import psycopg

from app import topology
from app.domain.rewards import Character
from app.events import CONTENT_TYPE, RewardGranted, write_event
from lab.clients.shell import Shell
from tests.bench.record import OURS, Figure, Goal, Round, measure_contenders
from tests.cluster.brokers import connect_broker
from tests.cluster.environment import lab_stack
from tests.cluster.outages import Lab
from tests.cluster.workloads import COPIES, OWNERSHIPS, Workload, inserts
from tests.common.clients import Scans, wait_for

EVENTS = 10_000
SAVERS: dict[Workload, tuple[str, str]] = {
    OWNERSHIPS: (topology.SAVE_OWNERSHIP, "character_ownerships"),
    COPIES: (topology.SAVE_CHARACTER, "user_characters"),
}
"""The queue and table of each batch worker."""


def savers() -> Iterator[Figure]:
    """Drains 10,000 events that accumulated while their worker was stopped."""
    for workload, (queue, table) in SAVERS.items():
        measured = measure_contenders({OURS: partial(measure_round, workload, queue, table)})
        note = f"{EVENTS:,} events in the queue, one pod"
        yield Figure(f"{workload[1]}: rows/s", "rows/s", measured["rate"], Goal(2000, is_least=True), note)
        yield Figure(f"{workload[1]}: rows per INSERT, full", "rows", measured["batch"], None, note)


def measure_round(workload: Workload, queue: str, table: str) -> Round:
    shell = lab_stack().shell
    prefix = f"bench-{uuid.uuid4().hex[:12]}"
    with httpx.Client(base_url=shell.environment["API_URL"], timeout=30) as http, connect_broker(shell) as broker:
        lab = Lab(shell, Scans(http), broker)
        with lab.without(*workload):
            publish(shell, queue, prefix)
        rate = rows_per_second(shell, table, prefix)
        # The worker has just started, so its counters cover only this round.
        count, rows = inserts(shell)[workload]
        lab.wait_until_healthy()
    return {"rate": rate, "batch": rows / count}


def publish(shell: Shell, queue: str, prefix: str) -> None:
    """Publishes events, each for a different user, and waits until all are in the queue."""
    login = shell.read_secret("rabbitmq", "eco2-rabbitmq-default-user")
    connection = amqp.Connection(
        host=shell.get_cluster_ip("rabbitmq", "eco2-rabbitmq"),
        userid=login["username"],
        password=login["password"],
        virtual_host=topology.VHOST,
    )
    character = Character(code="char-bench", name="벤치", type="벤치", dialog="벤치")
    connection.connect()
    channel = connection.channel()
    for position in range(EVENTS):
        user = f"{prefix}-{position}"
        event = RewardGranted(
            task_id=str(uuid.uuid4()), user_id=user, character=character, granted_at=datetime.now(UTC)
        )
        body = write_event(event)
        message = amqp.Message(body, content_type=CONTENT_TYPE, content_encoding="utf-8", delivery_mode=2)
        channel.basic_publish(message, topology.CHARACTER.name, queue)
    wait_for(
        "the events in the queue",
        lambda: channel.queue_declare(queue, passive=True).message_count >= EVENTS,
        120,
    )
    connection.close()


def rows_per_second(shell: Shell, table: str, prefix: str) -> float:
    """Measures from the first visible rows to the last, which excludes the worker's startup."""
    counting = f"SELECT count(*) FROM {table} WHERE user_id LIKE '{prefix}-%'"
    database = {"host": shell.get_cluster_ip("postgres", "postgres"), "dbname": "character", "user": "postgres"}
    password = shell.read_secret("postgres", "postgres")["password"]
    first: tuple[float, int] | None = None
    deadline = time.monotonic() + 180
    with psycopg.connect(**database, password=password, autocommit=True) as connection:
        while time.monotonic() < deadline:
            [(count,)] = connection.execute(counting).fetchall()
            if count and first is None:
                first = time.monotonic(), count
            if first and count >= EVENTS:
                return (count - first[1]) / (time.monotonic() - first[0])
            time.sleep(0.1)
    raise AssertionError(f"only {count} of {EVENTS} events were saved")
