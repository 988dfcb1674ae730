"""Compares the policies' routing model with a real broker: what it refuses, what it applies, and where messages go.

If a message vanishes, a rule must have announced it, or it must be one of the documented intended drops.
"""

import time
import uuid
from collections import Counter
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

import amqp
import httpx
import pytest

from eco2._routing.keys import format_keys, parse_key
from eco2._routing.objects import Binding, Declared, Exchange, Policy, Queue
from eco2._routing.refusals import find_missing_ends, find_refusals
from eco2._routing.router import Arrival, Message
from eco2._routing.series import NEWEST, PERMIT_KEYS, TRANSIENT_QUEUES, parse_series
from eco2._routing.settings import CLASSIC, QUEUE_TYPES, QUORUM
from eco2._routing.vhost import VhostModel
from lab.clients.apis import open_management_client
from tests.common.clients import wait_for
from tests.containers.application import Application
from tests.containers.journeys import Journey, keeps_messages
from tests.containers.random_topologies import (
    EXCHANGES,
    generate_headers,
    generate_key,
    generate_objects,
    list_series_cases,
)

THREADS = 8
BATCH = 50
HIGHEST_LIMITS = (20, 20, 2, 2, 2, 2, 2, 2)
"""For each message, the highest delivery limit that it exceeds. The default limit of 20 takes longer."""
ARRIVAL_SECONDS = 30
COMPOSE_PERMITS = {TRANSIENT_QUEUES: True}


class Mirror:
    """Declares objects both in the broker, as the topology operator does, and in the model."""

    def __init__(self, http: httpx.Client, vhost: str, model: VhostModel) -> None:
        self._http = http
        self.vhost = vhost
        self.model = model

    def declare(self, item: Declared) -> None:
        extended = replace(self.model, objects=[*self.model.objects, item])
        problems = [problem.text for problem in (*find_refusals(extended), *find_missing_ends(extended))]
        response = self._send(item)
        assert response.is_success == (not problems), f"{item}: {problems}, {response.status_code} {response.text}"
        if response.is_success:
            self.model = extended

    def _send(self, item: Declared) -> httpx.Response:
        if isinstance(item, Policy):
            path = f"/api/{'operator-' * item.is_operator}policies/{self.vhost}/{item.name}"
            scope = {"pattern": item.pattern, "apply-to": item.apply_to, "priority": item.priority}
            return self._http.put(path, json={**scope, "definition": item.definition})
        if isinstance(item, Binding):
            path = f"/api/bindings/{self.vhost}/e/{item.source}/{'q' if item.to_queue else 'e'}/{item.destination}"
            return self._http.post(path, json={"routing_key": item.key, "arguments": item.arguments})
        body = {"durable": item.durable, "auto_delete": item.auto_delete, "arguments": item.arguments}
        if isinstance(item, Exchange):
            return self._http.put(f"/api/exchanges/{self.vhost}/{item.name}", json={**body, "type": item.type})
        return self._http.put(f"/api/queues/{self.vhost}/{item.name}", json=body)

    def compare_policies(self) -> None:
        for queue in self.model.queues.values():
            found = (
                self._http.get(f"/api/queues/{self.vhost}/{queue.name}?disable_stats=true").raise_for_status().json()
            )
            assert found["type"] == self.model.get_type(queue)
            for field, is_operator in (("policy", False), ("operator_policy", True)):
                policy = self.model.find_policy(queue, is_operator=is_operator)
                assert (found.get(field) or None) == (policy and policy.name), f"{queue}: {policy}, {found}"


@contextmanager
def open_mirror(
    http: httpx.Client, default_queue_type: str = CLASSIC, permits: Mapping[str, bool] = COMPOSE_PERMITS
) -> Iterator[Mirror]:
    series = parse_series(http.get("/api/overview?disable_stats=true").json()["rabbitmq_version"])
    vhost = f"routing-{uuid.uuid4()}"
    http.put(f"/api/vhosts/{vhost}", json={"default_queue_type": default_queue_type}).raise_for_status()
    try:
        yield Mirror(
            http, vhost, VhostModel(objects=[], default_queue_type=default_queue_type, series=series, permits=permits)
        )
    finally:
        http.delete(f"/api/vhosts/{vhost}").raise_for_status()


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


class Delivery(NamedTuple):
    arrival: Arrival
    message: amqp.Message


class Experiment:
    """Sends one message, and fails it in each queue that it reaches. Streams are not read."""

    def __init__(self, channel: amqp.Channel, journey: Journey, highest_limit: int) -> None:
        self._channel = channel
        self._journey = journey
        self._model = journey.model
        self._highest_limit = highest_limit

    def run(self) -> None:
        exchange, key = self._journey.message
        message = amqp.Message("", application_headers=self._journey.headers)
        self._channel.basic_publish_confirm(message, exchange, format_keys(key))
        for delivery in self._receive(self._journey.publish()):
            self._fail(delivery)

    def _fail(self, delivery: Delivery) -> None:
        """Exceeds the delivery limit if it is low enough and the message is new. Otherwise, rejects the message."""
        arrival, message = delivery
        limit = self._model.settings[arrival.queue].get("delivery-limit", -1)
        exceeds_limit = 0 <= limit <= self._highest_limit and "x-death" not in message.headers
        for _ in range(limit if exceeds_limit else 0):
            self._channel.basic_reject(message.delivery_tag, requeue=True)
            [(_, message)] = self._receive([arrival])
        self._channel.basic_reject(message.delivery_tag, requeue=exceeds_limit)
        self._receive(self._journey.fail(arrival, "delivery limit" if exceeds_limit else "rejected"))

    def _receive(self, expected: list[Arrival]) -> list[Delivery]:
        """Takes all messages without acknowledging them. An unexpected one that is late fails the next call."""
        deadline = time.monotonic() + ARRIVAL_SECONDS
        found = list(self._drain())
        while len(found) < len(expected) and time.monotonic() < deadline:
            time.sleep(0.002)
            found += self._drain()
        assert count([delivery.arrival for delivery in found]) == count(expected)
        return found

    def _drain(self) -> Iterator[Delivery]:
        for queue in filter(partial(keeps_messages, self._model), self._model.queues.values()):
            while message := self._channel.basic_get(queue.name):
                yield Delivery(Arrival(queue, parse_key(message.delivery_info["routing_key"])), message)


def count(arrivals: list[Arrival]) -> Counter[tuple[str, str]]:
    return Counter((queue.name, format_keys(keys)) for queue, keys in arrivals)


def compare_topology(application: Application, seed: int) -> None:
    random = Random(seed)
    with open_mirror(application.broker.http, random.choice((CLASSIC, CLASSIC, QUORUM))) as mirror:
        for item in generate_objects(random):
            mirror.declare(item)
        mirror.compare_policies()
        exchanges = ["", *(name for name in (*EXCHANGES, *EXCHANGES, "amq.topic") if name in mirror.model.exchanges)]
        with application.amqp().clone(virtual_host=mirror.vhost) as connection:
            for highest_limit in HIGHEST_LIMITS:
                headers = generate_headers(random)
                message = Message(random.choice(exchanges), parse_key(generate_key(random)))
                Experiment(connection.default_channel, Journey(mirror.model, message, headers), highest_limit).run()


def compare_topologies(application: Application, seeds: range) -> None:
    """Compares several topologies at a time, because each comparison mostly waits for the broker."""
    with ThreadPoolExecutor(THREADS) as pool:
        results = {seed: pool.submit(compare_topology, application, seed) for seed in seeds}
    failures = [f"seed {seed}: {error!r}" for seed, result in results.items() if (error := result.exception())]
    assert not failures, "\n".join(failures)


def test_model_agrees_with_broker(application: Application) -> None:
    compare_topologies(application, range(30))


def test_looking_at_a_message_counts_as_the_model_says(application: Application) -> None:
    http = application.broker.http
    with open_mirror(http, QUORUM) as mirror:
        mirror.declare(Queue(name="parked"))
        with application.amqp().clone(virtual_host=mirror.vhost) as connection:
            connection.default_channel.basic_publish_confirm(amqp.Message(""), "", "parked")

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
def test_model_agrees_with_broker_on_many_topologies(application: Application, first: int) -> None:
    compare_topologies(application, range(first, first + BATCH))


@pytest.mark.long
@pytest.mark.parametrize("key", [*NEWEST.settings, "ha-mode"])
def test_table_of_settings_agrees_with_broker(application: Application, key: str) -> None:
    words = ("5", "7D", "true", "lazy", "balanced", "min-masters", "at-least-once", "reject-publish-dlx", "disabled")
    # A short expiry would delete the queue, and a policy for no replicas makes a stream's declaration fail.
    skipped = {"expires": (1, 2, 100), "initial-cluster-size": (0,)}.get(key, ())
    numbers = [number for number in (-1, 0, 1, 2, 100, 1.5, 600_000, 10**12) if number not in skipped]
    for value in (*words, *numbers, True):
        with open_mirror(application.broker.http) as mirror:
            for is_operator in (False, True):
                scope = {"pattern": "^plain", "apply_to": "queues", "is_operator": is_operator}
                mirror.declare(Policy(name="policy", definition={key: value}, **scope))
            for kind in QUEUE_TYPES:
                if f"x-{key}" in NEWEST.arguments:
                    mirror.declare(Queue(name=kind, arguments={"x-queue-type": kind, f"x-{key}": value}))
                if mirror.model.list_objects(Policy):
                    mirror.declare(Queue(name=f"plain-{kind}", arguments={"x-queue-type": kind}))
            mirror.compare_policies()
