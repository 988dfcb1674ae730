"""Follows one message through a broker, and compares each of its steps with the model."""

import time
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

import amqp

from eco2._routing.keys import format_keys, parse_key
from eco2._routing.objects import Queue
from eco2._routing.router import Arrival, Message, Router
from eco2._routing.settings import QUORUM, STREAM
from eco2._routing.vhost import VhostModel
from tests.containers.support.random_topologies import LARGE, Publication

ARRIVAL_SECONDS = 30


class Delivery(NamedTuple):
    arrival: Arrival
    message: amqp.Message


def is_short(model: VhostModel, queue: Queue, key: str) -> bool:
    return bool(model.settings[queue].get(key, LARGE) < LARGE)


def keeps_messages(model: VhostModel, queue: Queue) -> bool:
    return model.get_type(queue) != STREAM and not is_short(model, queue, "message-ttl")


def supports_get(model: VhostModel, queue: Queue) -> bool:
    kind = model.get_type(queue)
    return kind != STREAM and not (kind == QUORUM and model.settings[queue].get("single-active-consumer"))


def is_predictable(model: VhostModel) -> bool:
    """Returns whether the steps of a single, empty message are independent of timing."""
    return not any(
        is_short(model, queue, "max-length")
        or is_short(model, queue, "consumer-timeout")
        or model.confirms_dead_letters(queue)
        or not supports_get(model, queue)
        for queue in model.queues.values()
        if model.get_type(queue) != STREAM
    )


class Journey:
    """Sends one message, and fails it in each queue that it reaches. Streams are not read."""

    def __init__(self, channel: amqp.Channel, model: VhostModel, publication: Publication) -> None:
        self._channel = channel
        self._model = model
        self._message, self._headers = publication
        self._router = Router(model)

    def run(self, highest_limit: int) -> None:
        message = amqp.Message("", application_headers=self._headers)
        self._channel.basic_publish_confirm(message, self._message.exchange, format_keys(self._message.keys))
        for delivery in self._receive(list(self._predict(self._message, ()))):
            self._fail(delivery, highest_limit)

    def _predict(self, message: Message | None, left: tuple[Queue, ...]) -> Iterator[Arrival]:
        """A message never returns to a queue that it has ``left`` since its last rejection."""
        for arrival in self._router.route(message, self._headers).arrivals if message else ():
            if arrival.queue in left:
                continue
            if keeps_messages(self._model, arrival.queue):
                yield arrival
            else:
                yield from self._predict(self._router.dead_letter(arrival), (*left, arrival.queue))

    def _fail(self, delivery: Delivery, highest_limit: int) -> None:
        """Exceeds the delivery limit if it is low enough and the message is new. Otherwise, rejects the message."""
        arrival, message = delivery
        limit = self._model.settings[arrival.queue].get("delivery-limit", -1)
        exceeds_limit = 0 <= limit <= highest_limit and "x-death" not in message.headers
        for _ in range(limit if exceeds_limit else 0):
            self._channel.basic_reject(message.delivery_tag, requeue=True)
            [(_, message)] = self._receive([arrival])
        self._channel.basic_reject(message.delivery_tag, requeue=exceeds_limit)
        expected = self._predict(self._router.dead_letter(arrival), (arrival.queue,) if exceeds_limit else ())
        for _, copy in self._receive(list(expected)):
            self._channel.basic_ack(copy.delivery_tag)

    def _receive(self, expected: list[Arrival]) -> list[Delivery]:
        """Takes all messages without acknowledging them. An unexpected one that is late fails the next call."""
        deadline = time.monotonic() + ARRIVAL_SECONDS
        found = list(self._drain())
        while len(found) < len(expected) and time.monotonic() < deadline:
            time.sleep(0.01)
            found += self._drain()
        assert _count([delivery.arrival for delivery in found]) == _count(expected)
        return found

    def _drain(self) -> Iterator[Delivery]:
        for queue in self._model.queues.values():
            while keeps_messages(self._model, queue) and (message := self._channel.basic_get(queue.name)):
                yield Delivery(Arrival(queue, parse_key(message.delivery_info["routing_key"])), message)


def _count(arrivals: list[Arrival]) -> Counter[tuple[str, str]]:
    return Counter((queue.name, format_keys(keys)) for queue, keys in arrivals)
