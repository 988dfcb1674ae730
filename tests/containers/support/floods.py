"""Fills the queues of a topology, fails their messages, and then looks for every message that must have survived."""

import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from itertools import count, islice

import amqp
from amqp.exceptions import MessageNacked

from eco2._routing.keys import format_keys
from eco2._routing.objects import Policy, Queue
from eco2._routing.router import Router
from eco2._routing.settings import QUORUM, STREAM
from tests.common.clients import wait_for
from tests.containers.support.fates import Fates
from tests.containers.support.journeys import ARRIVAL_SECONDS, is_short, keeps_messages, supports_get
from tests.containers.support.mirror import Mirror
from tests.containers.support.random_topologies import BODY_BYTES, Publication

_ROUNDS = 3
_FAILURES_PER_QUEUE = 5
_STALL_SECONDS = 0.6
"""Longer than the topologies' consumer timeout, and the interval in which the test's broker checks it."""


class Flood:
    def __init__(self, mirror: Mirror, fates: Fates, connect: Callable[[], amqp.Connection]) -> None:
        self._mirror = mirror
        self._model = mirror.model
        self._fates = fates
        self._connect = connect
        self._numbers = count()
        self._confirmed: dict[str, Publication] = {}
        self._required: set[str] = set()
        self._counts = Counter[str]()

    def run(self, publications: Sequence[Publication]) -> Counter[str]:
        queues = list(self._model.queues.values())
        with self._connect() as connection:
            channel = connection.channel()
            self._fill_and_fail(channel, publications)
            for queue in queues:
                self._stall(queue)
            found = self._collect(connection, self._abandon(channel, queues))
        lost = self._confirmed.keys() - found
        unreported = {str(self._confirmed[number]) for number in lost & self._required}
        assert not unreported, f"the broker has lost messages that the model keeps: {unreported}"
        return self._counts + Counter(
            {"confirmed": len(self._confirmed), "had to survive": len(self._required), "lost": len(lost)}
        )

    def _fill_and_fail(self, channel: amqp.Channel, publications: Sequence[Publication]) -> None:
        """Messages fail only after the next ones have taken their places, so a retry returns to a full queue."""
        router = Router(self._model)
        routable = [(item, self._fates.must_survive(item)) for item in publications if router.route(*item).arrivals]
        self._publish(channel, routable)
        for number in range(_ROUNDS):
            held = [(queue, message) for queue in self._model.queues.values() for message in self._take(channel, queue)]
            self._publish(channel, routable)
            for index, (queue, message) in enumerate(held, number):
                settings = self._model.settings[queue]
                requeue = "dead-letter-exchange" not in settings or ("delivery-limit" in settings and index % 2 > 0)
                channel.basic_reject(message.delivery_tag, requeue=requeue)

    def _publish(self, channel: amqp.Channel, publications: Sequence[tuple[Publication, bool]]) -> None:
        for publication, must_survive in publications:
            number = next(self._numbers)
            (exchange, key), headers = publication
            message = amqp.Message(
                b"." * BODY_BYTES, application_headers=headers, message_id=str(number), priority=number % 6
            )
            try:
                channel.basic_publish_confirm(message, exchange, format_keys(key))
            except MessageNacked:
                self._counts["refused"] += 1
                continue
            self._confirmed[str(number)] = publication
            if must_survive:
                self._required.add(str(number))

    def _take(self, channel: amqp.Channel, queue: Queue) -> list[amqp.Message]:
        can_fail = "dead-letter-exchange" in self._model.settings[queue] or self._model.get_type(queue) == QUORUM
        if not can_fail or not supports_get(self._model, queue) or is_short(self._model, queue, "consumer-timeout"):
            return []
        return list(islice(iter(partial(channel.basic_get, queue.name), None), _FAILURES_PER_QUEUE))

    def _stall(self, queue: Queue) -> None:
        """Holds a message beyond the consumer timeout, and then disconnects without acknowledging it."""
        if self._model.get_type(queue) == STREAM or not is_short(self._model, queue, "consumer-timeout"):
            return
        connection = self._connect()
        connection.connect()
        channel = connection.channel()
        if supports_get(self._model, queue) and channel.basic_get(queue.name):
            self._counts["stalled consumers"] += 1
            time.sleep(_STALL_SECONDS)
        connection.collect()

    def _abandon(self, channel: amqp.Channel, queues: Sequence[Queue]) -> list[Queue]:
        """Lets the broker delete the temporary queues, and returns the others."""
        sources = {queue: self._model.find_source(queue, "expires") for queue in queues}
        temporary = [queue for queue in queues if queue.auto_delete or isinstance(sources[queue], Policy)]
        for queue in temporary:
            if queue.auto_delete:
                channel.basic_cancel(channel.basic_consume(queue.name, callback=lambda _: None, no_ack=True))
        for policy in {source for source in sources.values() if isinstance(source, Policy)}:
            self._mirror.shorten_expiry(policy)
        wait_for(
            "the queues are deleted", lambda: not any(map(self._mirror.has_queue, temporary)), ARRIVAL_SECONDS, 0.3
        )
        self._counts["deleted queues"] += len(temporary)
        return [queue for queue in queues if queue not in temporary]

    def _collect(self, connection: amqp.Connection, queues: Sequence[Queue]) -> set[str]:
        """Waits for the required messages. Any other that is still on its way counts as lost."""
        found: set[str] = set()
        channel = connection.channel()
        channel.basic_qos(0, 1000, False)
        for queue in queues:
            is_stream = self._model.get_type(queue) == STREAM
            if keeps_messages(self._model, queue) or (
                is_stream and not is_short(self._model, queue, "consumer-timeout")
            ):
                channel.basic_consume(
                    queue.name,
                    callback=lambda message: found.add(message.properties.get("message_id")),
                    no_ack=not is_stream,
                    arguments={"x-stream-offset": "first"} if is_stream else None,
                )
        deadline = time.monotonic() + ARRIVAL_SECONDS
        while True:
            with suppress(TimeoutError):
                while True:
                    connection.drain_events(timeout=0.1)
            if self._required <= found or time.monotonic() > deadline:
                return found
