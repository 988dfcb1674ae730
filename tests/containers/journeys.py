"""Predicts what becomes of one message, and requires an explanation if it vanishes."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from eco2._routing.causes import Cause
from eco2._routing.findings import list_problems
from eco2._routing.objects import Binding, Queue
from eco2._routing.router import DEFAULT_EXCHANGE, Arrival, Message, Router
from eco2._routing.settings import STREAM
from eco2._routing.vhost import VhostModel
from tests.containers.random_topologies import SHORT_TTL

ANNOUNCEMENTS = {
    "rejected": (),
    "expired": (Cause.DROPPED_AT_LIMIT,),
    "delivery limit": (Cause.DROPPED_AT_LIMIT, Cause.DEFAULT_DELIVERY_LIMIT, Cause.UNSUPPORTED_POLICY),
    "no route": (Cause.NO_ROUTE, Cause.MISSING_EXCHANGE, Cause.MISSING_QUEUE),
    # The rules do not follow a route that depends on headers, and say that it may reach no queue.
    "cycle": (Cause.EXPIRY_CYCLE, Cause.LIMIT_CYCLE, Cause.REJECTION_LOOP, Cause.NO_ROUTE),
}
"""The causes that announce each way in which the broker drops a message."""


class Drop(NamedTuple):
    way: str
    queues: tuple[Queue, ...]
    """The last queue of the message, or those of its cycle."""


def keeps_messages(model: VhostModel, queue: Queue) -> bool:
    return model.get_type(queue) != STREAM and model.settings[queue].get("message-ttl") != SHORT_TTL


class Journey:
    """Each method returns where the message stays, except for streams."""

    def __init__(self, model: VhostModel, message: Message, headers: dict[str, Any]) -> None:
        self.model = model
        self.message = message
        self.headers = headers
        self._router = Router(model)

    def publish(self) -> list[Arrival]:
        return self._settle(list(self._send(self.message, (), ())))

    def fail(self, arrival: Arrival, way: str) -> list[Arrival]:
        return self._settle(list(self._leave(arrival, way, ())))

    def _settle(self, ends: list[Arrival | Drop]) -> list[Arrival]:
        arrivals = [end for end in ends if isinstance(end, Arrival)]
        is_explained = arrivals or any(map(self._is_intended, ends)) or any(map(self._is_announced, ends))
        assert is_explained, f"no rule announces that {self.message} with {self.headers} vanishes: {ends}"
        return [arrival for arrival in arrivals if keeps_messages(self.model, arrival.queue)]

    def _send(self, message: Message, sender: tuple[Queue, ...], left: tuple[Queue, ...]) -> Iterator[Arrival | Drop]:
        """A message never returns to a queue that it has ``left`` since its last rejection."""
        arrivals = self._router.route(message, self.headers).arrivals
        if not arrivals:
            yield Drop("no route", sender)
        for arrival in arrivals:
            if arrival.queue in left:
                yield Drop("cycle", left[left.index(arrival.queue) :])
            elif self.model.settings[arrival.queue].get("message-ttl") == SHORT_TTL:
                yield from self._leave(arrival, "expired", left)
            else:
                yield arrival

    def _leave(self, arrival: Arrival, way: str, left: tuple[Queue, ...]) -> Iterator[Arrival | Drop]:
        if message := self._router.dead_letter(arrival):
            yield from self._send(message, (arrival.queue,), () if way == "rejected" else (*left, arrival.queue))
        else:
            yield Drop(way, (arrival.queue,))

    def _is_announced(self, drop: Drop) -> bool:
        named = {problem.name for problem in list_problems(self.model) if problem.cause in ANNOUNCEMENTS[drop.way]}
        return any(queue.name in named for queue in drop.queues)

    def _is_intended(self, drop: Drop) -> bool:
        """Follows the list "Intended drops" in policies/README.md."""
        if not drop.queues or drop.way == "rejected":
            return True
        settings = self.model.settings[drop.queues[-1]]
        if drop.way == "delivery limit":
            return settings.get("overflow") == "drop-head"
        if drop.way == "expired" or "dead-letter-routing-key" in settings:
            return False
        returns_by_key = "message-ttl" in settings and settings["dead-letter-exchange"] == DEFAULT_EXCHANGE
        return returns_by_key or self._bypasses_entry()

    def _bypasses_entry(self) -> bool:
        """Returns whether the message was published to a queue or an exchange that the topology itself feeds."""
        bindings = self.model.list_objects(Binding)
        fed = {settings.get("dead-letter-exchange") for settings in self.model.settings.values()}
        fed |= {binding.destination for binding in bindings if not binding.to_queue}
        if self.message.exchange == DEFAULT_EXCHANGE:
            return ".".join(self.message.keys) in {binding.destination for binding in bindings if binding.to_queue}
        return self.message.exchange in fed
