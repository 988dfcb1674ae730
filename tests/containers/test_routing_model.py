"""Compares the policies' routing model with a real broker: what it refuses, what it applies, and where messages go.

If a message vanishes, a rule must have announced it, or it must be one of the documented intended drops.
"""

import logging
import uuid
from collections import Counter
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from random import Random
from typing import Any

import amqp
import httpx
import pytest

from eco2._routing.findings import list_problems
from eco2._routing.objects import Binding, Policy, Queue
from eco2._routing.series import NEWEST, PERMIT_KEYS, TRANSIENT_QUEUES
from eco2._routing.settings import CLASSIC, QUEUE_TYPES, QUORUM
from lab.clients.apis import open_management_client
from tests.common.clients import wait_for
from tests.containers.support.application import Application
from tests.containers.support.fates import ANNOUNCEMENTS, Fates
from tests.containers.support.fixes import follow_fixes
from tests.containers.support.floods import Flood
from tests.containers.support.journeys import ARRIVAL_SECONDS, Journey, is_predictable
from tests.containers.support.lone_broker import LoneBroker, run_lone_broker
from tests.containers.support.mirror import open_mirror
from tests.containers.support.random_topologies import (
    VALUES,
    drop_refused,
    generate_objects,
    generate_publications,
    list_series_cases,
)

THREADS = 8
BATCH = 100
HIGHEST_LIMITS = (20, 20, 2, 2, 2, 2, 2, 2)
"""For each message, the highest delivery limit that it exceeds. The default limit of 20 takes longer."""
SHORT_TIMERS = """[{rabbit, [
    {dead_letter_worker_publisher_confirm_timeout, 300}, {channel_tick_interval, 300}, {quorum_tick_interval, 1000}
]}]."""
"""The broker soon resends refused dead letters, applies consumer timeouts, and deletes expired quorum queues."""
SENDERS = {
    "classic": {},
    "quorum": {"x-queue-type": QUORUM},
    "at-least-once": {
        "x-queue-type": QUORUM,
        "x-overflow": "reject-publish",
        "x-dead-letter-strategy": "at-least-once",
    },
}
COMPOSE_PERMITS = {TRANSIENT_QUEUES: True}


@contextmanager
def run_second_broker(application: Application, folder: Path, permits: Mapping[str, bool]) -> Iterator[httpx.Client]:
    """Runs the application's broker image with other deprecated features, which it reads only when it boots."""
    password = uuid.uuid4().hex
    lines = [f"{PERMIT_KEYS[feature]} = {str(value).lower()}" for feature, value in permits.items()]
    (folder / "rabbitmq.conf").write_text("\n".join([*lines, "default_user = test", f"default_pass = {password}", ""]))
    (folder / "enabled_plugins").write_text("[rabbitmq_management].")
    port = next(application.spare_ports)
    service = {
        "image": application.image("rabbitmq"),
        "ports": [f"127.0.0.1:{port}:15672"],
        "volumes": [f"{file}:/etc/rabbitmq/{file.name}:ro,z" for file in folder.iterdir()],
    }
    with (
        application.extra_services({"rabbitmq-2": service}),
        open_management_client(f"http://127.0.0.1:{port}", ("test", password)) as http,
    ):
        wait_for("the second broker runs", lambda: "Server startup complete" in application.logs("rabbitmq-2"), 180)
        yield http


@pytest.fixture(scope="module")
def lone_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LoneBroker]:
    with run_lone_broker(tmp_path_factory.mktemp("broker"), SHORT_TIMERS) as running:
        yield running


def connect(broker: LoneBroker, vhost: str) -> amqp.Connection:
    return amqp.Connection(f"127.0.0.1:{broker.amqp_port}", *broker.login, virtual_host=vhost, read_timeout=120)


def compare_topology(broker: LoneBroker, seed: int) -> Counter[str]:
    """Every other topology is changed first, as the printed fixes say. Returns counts of what has happened."""
    random = Random(seed)
    with open_mirror(broker.http, random.choice((CLASSIC, CLASSIC, QUORUM))) as mirror:
        objects = generate_objects(random)
        if seed % 2:
            *_, fixed = follow_fixes(random, drop_refused(replace(mirror.model, objects=objects)))
            objects = fixed.objects
        for item in objects:
            mirror.declare(item)
        mirror.compare_policies()
        fates = Fates(mirror.model)
        publications = generate_publications(random, mirror.model, len(HIGHEST_LIMITS))
        for publication in publications:
            fates.require_findings(publication)
        counts = Counter({"topologies": 1})
        if is_predictable(mirror.model):
            counts["followed step by step"] += 1
            with connect(broker, mirror.vhost) as connection, connection.channel() as channel:
                for publication, highest_limit in zip(publications, HIGHEST_LIMITS, strict=True):
                    Journey(channel, mirror.model, publication).run(highest_limit)
        return counts + Flood(mirror, fates, partial(connect, broker, mirror.vhost)).run(publications)


def compare_topologies(broker: LoneBroker, seeds: range) -> None:
    """Compares several topologies at a time, because each comparison mostly waits for the broker."""
    with ThreadPoolExecutor(THREADS) as pool:
        results = {seed: pool.submit(compare_topology, broker, seed) for seed in seeds}
    failures = [f"seed {seed}: {error!r}" for seed, result in results.items() if (error := result.exception())]
    assert not failures, "\n".join(failures)
    counts = sum((result.result() for result in results.values()), Counter[str]())
    logging.getLogger(__name__).info("%s", dict(counts))
    assert all(counts[name] for name in ("followed step by step", "had to survive", "lost", "refused")), counts


def test_model_agrees_with_broker(lone_broker: LoneBroker) -> None:
    compare_topologies(lone_broker, range(30))


@pytest.mark.parametrize("overflow", VALUES["overflow"][1:3])
@pytest.mark.parametrize("target", [CLASSIC, QUORUM])
@pytest.mark.parametrize("sender", SENDERS)
def test_full_queue_loses_dead_letters_exactly_if_reported(
    lone_broker: LoneBroker, sender: str, target: str, overflow: str
) -> None:
    with open_mirror(lone_broker.http) as mirror, connect(lone_broker, mirror.vhost) as connection:
        mirror.declare(Queue(name="work", arguments=SENDERS[sender] | {"x-dead-letter-exchange": "amq.fanout"}))
        mirror.declare(
            Queue(name="full", arguments={"x-queue-type": target, "x-max-length": 2, "x-overflow": overflow})
        )
        mirror.declare(Queue(name="copies"))
        for name in ("full", "copies"):
            mirror.declare(Binding(source="amq.fanout", destination=name))
        channel = connection.channel()
        for number in range(5):
            channel.basic_publish_confirm(amqp.Message(str(number)), "", "work")
            channel.basic_reject(channel.basic_get("work").delivery_tag, requeue=False)
            wait_for(
                "the dead letter is routed", partial(channel.basic_get, "copies", no_ack=True), ARRIVAL_SECONDS, 0.01
            )
        kept: set[str] = set()

        def count_kept() -> int:
            kept.update(message.body for message in iter(partial(channel.basic_get, "full", no_ack=True), None))
            return len(kept)

        if {problem.cause for problem in list_problems(mirror.model)} & set(
            ANNOUNCEMENTS["refused"] + ANNOUNCEMENTS["full"]
        ):
            assert count_kept() < 5
        else:
            wait_for("all dead letters arrive", lambda: count_kept() == 5, ARRIVAL_SECONDS, 0.05)


def test_looking_at_a_message_counts_as_the_model_says(lone_broker: LoneBroker) -> None:
    http = lone_broker.http
    with open_mirror(http, QUORUM) as mirror:
        mirror.declare(Queue(name="parked"))
        with connect(lone_broker, mirror.vhost) as connection:
            connection.channel().basic_publish_confirm(amqp.Message(""), "", "parked")

        def look() -> list[Any]:
            request = {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}
            return http.post(f"/api/queues/{mirror.vhost}/parked/get", json=request).raise_for_status().json()

        counts = mirror.model.behaviour.counts_every_requeue
        for _ in range(21 if counts else 25):
            wait_for("the message is in the queue", look, ARRIVAL_SECONDS)
        assert not (counts and look())


def compare_series_cases(http: httpx.Client, permits: Mapping[str, bool]) -> None:
    with open_mirror(http, permits=permits) as mirror:
        for item in list_series_cases():
            mirror.declare(item)
        mirror.compare_policies()
    stability = {flag["name"]: flag["stability"] for flag in http.get("/api/feature-flags").json()}
    assert mirror.model.behaviour.requires_khepri == (stability["khepri_db"] == "required")


def test_table_of_differences_agrees_with_broker(application: Application) -> None:
    compare_series_cases(application.broker.http, COMPOSE_PERMITS)


@pytest.mark.long
@pytest.mark.parametrize("permit", [None, True, False], ids=["default", "permitted", "denied"])
def test_deprecated_features_agree_with_broker(application: Application, tmp_path: Path, permit: bool | None) -> None:
    permits = {} if permit is None else dict.fromkeys(PERMIT_KEYS, permit)
    with run_second_broker(application, tmp_path, permits) as http:
        compare_series_cases(http, permits)


@pytest.mark.long
@pytest.mark.parametrize("first", range(1000, 2000, BATCH))
def test_model_agrees_with_broker_on_many_topologies(lone_broker: LoneBroker, first: int) -> None:
    compare_topologies(lone_broker, range(first, first + BATCH))


@pytest.mark.long
@pytest.mark.parametrize("key", [*NEWEST.settings, "ha-mode"])
def test_table_of_settings_agrees_with_broker(lone_broker: LoneBroker, key: str) -> None:
    words = ("5", "7D", "true", "lazy", "balanced", "min-masters", "at-least-once", "reject-publish-dlx", "disabled")
    # A short expiry would delete the queue, and a policy for no replicas makes a stream's declaration fail.
    skipped = {"expires": (1, 2, 100), "initial-cluster-size": (0,)}.get(key, ())
    numbers = [number for number in (-1, 0, 1, 2, 100, 1.5, 600_000, 10**12) if number not in skipped]
    for value in (*words, *numbers, True):
        with open_mirror(lone_broker.http) as mirror:
            for is_operator in (False, True):
                scope = {"pattern": "^plain", "apply_to": "queues", "is_operator": is_operator}
                mirror.declare(Policy(name="policy", definition={key: value}, **scope))
            for kind in QUEUE_TYPES:
                if f"x-{key}" in NEWEST.arguments:
                    mirror.declare(Queue(name=kind, arguments={"x-queue-type": kind, f"x-{key}": value}))
                if mirror.model.list_objects(Policy):
                    mirror.declare(Queue(name=f"plain-{kind}", arguments={"x-queue-type": kind}))
            mirror.compare_policies()
