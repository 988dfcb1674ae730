"""Lists everything that can become of a message, and requires a finding for each way in which it can vanish.

It follows single keys, and shares only the router and the effective settings with the rules that it tests.
"""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from eco2._routing.causes import Cause
from eco2._routing.findings import list_problems
from eco2._routing.keys import format_keys
from eco2._routing.objects import Binding, Policy, Queue
from eco2._routing.router import DEFAULT_EXCHANGE, Arrival, Message, Router
from eco2._routing.settings import CLASSIC, LENGTHS, QUORUM, STREAM
from eco2._routing.vhost import VhostModel
from tests.containers.support.random_topologies import LARGE, PARKED, Publication

_NO_ROUTE = (Cause.NO_ROUTE, Cause.MISSING_EXCHANGE, Cause.MISSING_QUEUE)
ANNOUNCEMENTS = {
    "expired": (Cause.DROPPED_AT_LIMIT,),
    "delivery limit": (Cause.DROPPED_AT_LIMIT, Cause.DEFAULT_DELIVERY_LIMIT, Cause.UNSUPPORTED_POLICY),
    "full": (Cause.DROPPED_WHEN_FULL,),
    "refused": (Cause.REFUSED_DEAD_LETTER,),
    "deleted": (Cause.TEMPORARY_QUEUE,),
    "no route": _NO_ROUTE,
    # The rules do not follow a route that depends on headers, and say that it may reach no queue.
    "cycle": (Cause.EXPIRY_CYCLE, Cause.LIMIT_CYCLE, Cause.REJECTION_LOOP, Cause.NO_ROUTE),
}
"""The causes that announce each way in which the broker drops a message."""
_LIMITS = {"expired": "message-ttl", "delivery limit": "delivery-limit"}
"""These ways share a cause, but a finding about one limit does not announce the other."""
_ROUTING = ("no route", "cycle")
"""These need a finding only if they leave no copy of the message."""


class Drop(NamedTuple):
    way: str
    queues: tuple[Queue, ...]
    """The last queue of the message, or those of its cycle."""
    sender: Queue | None = None
    """The queue that has sent a refused dead letter."""


class _Stay(NamedTuple):
    arrival: Arrival
    left: tuple[Queue, ...]
    """The queues that the message has left since its last rejection. It never returns to them."""
    sender: Queue | None


_Outcome = list[_Stay | Drop]
"""What becomes of each copy."""


class Fates:
    def __init__(self, model: VhostModel) -> None:
        self.model = model
        self._router = Router(model)
        self._problems = list(list_problems(model))
        self._fed = {
            settings[key]
            for settings in model.settings.values()
            for key in ("dead-letter-exchange", "alternate-exchange")
            if key in settings
        } | {binding.destination for binding in model.list_objects(Binding) if not binding.to_queue}

    def require_findings(self, publication: Publication) -> None:
        def is_silent(drop: Drop) -> bool:
            return not self.is_announced(drop) and not self._is_intended(drop, publication.message)

        start, options = self._explore(publication, is_brief=False)
        drops = {end for outcomes in options.values() for ends in outcomes for end in ends if isinstance(end, Drop)}
        silent = set(filter(is_silent, drops))
        is_lost = any(drop.way not in _ROUTING for drop in silent) or _can_vanish(start, options, is_silent)
        described = sorted(f"{way} in {[queue.name for queue in queues]}" for way, queues, _ in silent)
        assert not is_lost, f"no rule announces that {publication} can vanish: {described}"

    def must_survive(self, publication: Publication) -> bool:
        """Returns whether a copy remains after a test, which is too short to reach the large limits."""
        return not _can_vanish(*self._explore(publication, is_brief=True), lambda _: True)

    def is_announced(self, drop: Drop) -> bool:
        names = {queue.name for queue in drop.queues}
        return any(
            problem.cause is not Cause.DROPPED_AT_LIMIT or problem.root == _LIMITS[drop.way]
            for problem in self._problems
            if problem.name in names and problem.cause in ANNOUNCEMENTS.get(drop.way, ())
        )

    def list_drops(self, queue: Queue) -> set[Drop]:
        """Returns the ways in which the queue itself drops a message that it has accepted."""
        ways = set() if self._has_route(queue) else set(self._list_limits(queue, is_brief=False))
        return {Drop(way, (queue,)) for way in ways}

    def _explore(self, publication: Publication, *, is_brief: bool) -> tuple[_Outcome, dict[_Stay, list[_Outcome]]]:
        start = self._send(publication, publication.message, None, ())
        options: dict[_Stay, list[_Outcome]] = {}
        pending = list(start)
        for stay in pending:
            if isinstance(stay, _Stay) and stay not in options:
                options[stay] = list(self._list_outcomes(publication, stay, is_brief=is_brief))
                pending += [end for ends in options[stay] for end in ends]
        return start, options

    def _send(self, publication: Publication, message: Message, sender: Queue | None, left: tuple) -> _Outcome:
        return [
            Drop("cycle", left[left.index(arrival.queue) :]) if arrival.queue in left else _Stay(arrival, left, sender)
            for arrival in self._router.route(message, publication.headers).arrivals
        ] or [Drop("no route", (sender,) if sender else ())]

    def _list_outcomes(self, publication: Publication, stay: _Stay, *, is_brief: bool) -> Iterator[_Outcome]:
        """No consumer rejects a message in a queue without a dead-letter exchange."""
        queue = stay.arrival.queue
        message = self._router.dead_letter(stay.arrival)
        ways = list(self._list_limits(queue, is_brief=is_brief))
        if stay.sender and self._may_refuse(queue):
            if self.model.settings[queue]["overflow"] == "reject-publish-dlx" and message:
                ways.append("full")
            if self._is_confirmed(stay.sender):
                yield from [[Drop("held", (queue,))]] if self._may_stay_full(queue) else ()
            elif self.model.get_type(queue) == CLASSIC and "full" not in ways:
                yield [Drop("refused", (queue,), stay.sender)]
        expiry = self.model.find_source(queue, "expires")
        if queue.auto_delete or isinstance(expiry, Policy) or (expiry and not is_brief):
            yield [Drop("deleted", (queue,))]
        if not message:
            yield from ([Drop(way, (queue,))] for way in ways)
            return
        yield self._send(publication, message, queue, ())
        if ways:
            yield self._send(publication, message, queue, (*stay.left, queue))

    def _list_limits(self, queue: Queue, *, is_brief: bool) -> Iterator[str]:
        settings = self.model.settings[queue]
        if self.model.get_type(queue) == STREAM:
            # A test cannot read a stream reliably within a short consumer timeout.
            yield from ["retention"] if settings.keys() & {"max-age", "consumer-timeout", *LENGTHS} else ()
            return
        if "message-ttl" in settings and not (is_brief and settings["message-ttl"] == LARGE):
            yield "expired"
        if 0 <= settings.get("delivery-limit", -1) <= (2 if is_brief else LARGE):
            yield "delivery limit"
        if settings.keys() & LENGTHS and not self._may_refuse(queue):
            yield "full"

    def _has_route(self, queue: Queue) -> bool:
        return "dead-letter-exchange" in self.model.settings[queue]

    def _may_refuse(self, queue: Queue) -> bool:
        settings = self.model.settings[queue]
        modes = {CLASSIC: ("reject-publish", "reject-publish-dlx"), QUORUM: ("reject-publish",)}
        return bool(settings.keys() & LENGTHS) and settings.get("overflow") in modes.get(self.model.get_type(queue), ())

    def _is_confirmed(self, sender: Queue) -> bool:
        settings = self.model.settings[sender]
        return (settings.get("dead-letter-strategy"), settings.get("overflow")) == ("at-least-once", "reject-publish")

    def _may_stay_full(self, queue: Queue) -> bool:
        """The sender then keeps the dead letter, where no consumer can read it. It is not lost."""
        return self.model.settings[queue].get("max-length") == 0 or self._is_confirmed(queue)

    def _is_intended(self, drop: Drop, published: Message) -> bool:
        """Follows the list "Intended drops" in policies/README.md."""
        if not drop.queues or drop.way in ("retention", "held"):
            return True
        queue = drop.queues[-1]
        settings = self.model.settings[queue]
        match drop.way:
            case "full":
                return settings.get("overflow") == "drop-head"
            case "delivery limit":
                return settings.get("overflow") == "drop-head" and self._gets_only_dead_letters(queue)
            case "expired":
                return settings["message-ttl"] == LARGE and self._gets_only_dead_letters(queue)
            case "refused" if drop.sender and "dead-letter-routing-key" not in self.model.settings[drop.sender]:
                return self._bypasses_entry(published)
            case "no route" | "cycle" if "dead-letter-routing-key" not in settings:
                returns_by_key = "message-ttl" in settings and settings["dead-letter-exchange"] == DEFAULT_EXCHANGE
                return returns_by_key or self._bypasses_entry(published)
        return False

    def _list_sources(self, queue: str) -> set[str]:
        bindings = self.model.list_objects(Binding)
        return {binding.source for binding in bindings if binding.to_queue and binding.destination == queue}

    def _gets_only_dead_letters(self, queue: Queue) -> bool:
        return self._list_sources(queue.name) <= {*self._fed, PARKED}

    def _bypasses_entry(self, message: Message) -> bool:
        """Returns whether the message was published to a queue or an exchange that the topology itself feeds."""
        has_shortcut = any(
            settings.get("dead-letter-exchange") == DEFAULT_EXCHANGE and "dead-letter-routing-key" not in settings
            for settings in self.model.settings.values()
        )
        names_bound_queue = bool(self._list_sources(format_keys(message.keys)))
        if message.exchange == DEFAULT_EXCHANGE:
            return names_bound_queue
        return message.exchange in self._fed or (has_shortcut and format_keys(message.keys) in self.model.queues)


def _can_vanish(start: _Outcome, options: dict[_Stay, list[_Outcome]], counts: Callable[[Drop], bool]) -> bool:
    """Returns whether every copy can end in a drop that ``counts``."""
    doomed: set[_Stay] = set()

    def is_doomed(ends: _Outcome) -> bool:
        return all(counts(end) if isinstance(end, Drop) else end in doomed for end in ends)

    while found := {stay for stay in options.keys() - doomed if any(map(is_doomed, options[stay]))}:
        doomed |= found
    return is_doomed(start)
