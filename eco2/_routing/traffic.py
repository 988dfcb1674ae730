"""Infers from the bindings which routing keys reach each queue, and follows their dead letters."""

from collections import defaultdict
from collections.abc import Iterable
from functools import cache

from .keys import ANY, Keys, has_wildcard, parse_key
from .objects import Binding, Queue
from .router import DEFAULT_EXCHANGE, Arrival, Message, Router
from .vhost import Vhost

_MOST_OVERLAPS = 2
"""How many overlaps of patterns are followed from each queue. Binary delay queues double them at each of 28 levels."""


class Traffic:
    """Assumes that each binding is meant to be used, and that a queue without one is addressed by its name."""

    def __init__(self, vhost: Vhost) -> None:
        self.vhost = vhost
        self.router = Router(vhost)
        self.route = cache(self.router.route)
        self.successors: dict[Arrival, list[Arrival]] = {}
        """Where the dead letters of each arrival go."""
        self.dead_letter_targets: dict[Queue, set[Queue]] = defaultdict(set)
        self.guesses: set[Arrival] = set()
        """The arrivals whose keys depend on bindings or exchanges that someone else may declare."""
        self._used: set[Binding] = set()
        self._deliveries: dict[Message, list[Arrival]] = {}
        self._bound_keys = {self.router.get_keys(binding) for binding in vhost.list_objects(Binding)}
        self._overlaps: dict[Queue, set[Keys]] = defaultdict(set)
        self._publish_to_bindings()
        self._publish_by_name()
        self.keeper_groups = self._group_keepers()
        """For each kind of dead letter or unroutable message, the queues that receive it."""
        self.keepers = {queue for group in self.keeper_groups for queue in group}
        """The queues that receive unroutable messages, or the dead letters of other queues."""

    def has_ttl(self, queue: Queue | None) -> bool:
        return queue is not None and "message-ttl" in self.vhost.settings[queue]

    def is_overlap(self, keys: Keys) -> bool:
        """Returns whether the set is no binding's own pattern, but what several patterns on a path have in common."""
        return has_wildcard(keys) and keys not in self._bound_keys

    def _list_exchanges_in(self, setting: str) -> set[str]:
        return {settings[setting] for settings in self.vhost.settings.values() if settings.get(setting)}

    def _publish_to_bindings(self) -> None:
        """Starts with the bindings that publishers most likely use. The others may carry only what those pass on."""
        bindings = self.vhost.list_objects(Binding)
        fed = {binding.destination for binding in bindings if not binding.to_queue}
        fed |= self._list_exchanges_in("dead-letter-exchange")

        def rank(binding: Binding) -> tuple[bool, bool, bool]:
            if binding.source not in fed:
                return False, False, False
            return True, self.router.get_keys(binding) == ANY, self.has_ttl(self.vhost.queues.get(binding.destination))

        for binding in sorted(bindings, key=rank):
            _, takes_any_key, delays = rank(binding)
            if binding not in self._used or not (takes_any_key or delays):
                self._publish(binding)

    def _publish(self, binding: Binding) -> None:
        keys = self.router.get_keys(binding)
        is_guess = binding.source not in self.vhost.exchanges
        if not binding.to_queue:
            self._follow(self._deliver(Message(binding.destination, keys)), is_guess=is_guess)
        elif queue := self.vhost.queues.get(binding.destination):
            self._follow([Arrival(queue, keys)], is_guess=is_guess)

    def _publish_by_name(self) -> None:
        reached = {arrival.queue for arrival in self.successors}
        for queue in sorted(self.vhost.queues.values(), key=self.has_ttl):
            if queue not in reached:
                arrival = Arrival(queue, parse_key(queue.name))
                reached |= self._follow([arrival], is_guess=self.vhost.may_be_external(queue.name))

    def _follow(self, arrivals: Iterable[Arrival], *, is_guess: bool) -> set[Queue]:
        """Records these arrivals and those of their dead letters, and returns the queues of all of them."""
        pending = list(filter(self._admit, arrivals))
        for arrival in pending:
            if arrival in self.successors:
                continue
            message = self.router.dead_letter(arrival)
            targets = self._deliver(message) if message else []
            self.successors[arrival] = list(filter(self._admit, targets))
            self.dead_letter_targets[arrival.queue].update(target.queue for target in targets)
            pending += self.successors[arrival]
            if is_guess:
                self.guesses.add(arrival)
        return {arrival.queue for arrival in pending}

    def _admit(self, arrival: Arrival) -> bool:
        """Returns whether to follow an arrival, and counts it if it is an overlap."""
        if not self.is_overlap(arrival.keys):
            return True
        admitted = self._overlaps[arrival.queue]
        if len(admitted) < _MOST_OVERLAPS:
            admitted.add(arrival.keys)
        return arrival.keys in admitted

    def _deliver(self, message: Message) -> list[Arrival]:
        if message.exchange == DEFAULT_EXCHANGE and has_wildcard(message.keys):
            # Only the publisher knows which queue it means.
            return []
        if message not in self._deliveries:
            self._used.update(self.route(message).bindings)
            self._deliveries[message] = self.route(message).arrivals
        return self._deliveries[message]

    def _group_keepers(self) -> list[set[Queue]]:
        """Leaves out the work queues to which a delay queue returns messages."""
        work = self._find_work_queues()
        groups = []
        for arrival in self.successors:
            if message := self.router.dead_letter(arrival):
                targets = {target.queue for target in self._deliver(message)} - {arrival.queue}
                is_delay = self.has_ttl(arrival.queue)
                groups.append(targets - work if is_delay else targets)
        for name in self._list_exchanges_in("alternate-exchange"):
            groups.append({arrival.queue for arrival in self.route(Message(name, ANY)).arrivals})
        return groups

    def _find_work_queues(self) -> set[Queue]:
        """Returns the queues that are bound to an exchange without dead letters, or that get their own retries."""
        fed = self._list_exchanges_in("dead-letter-exchange") | self._list_exchanges_in("alternate-exchange")
        bindings = [binding for binding in self.vhost.list_objects(Binding) if binding.to_queue]
        fed |= {binding.destination for binding in self._used if not binding.to_queue}
        bound = {binding.destination for binding in bindings if binding.source not in fed}
        targets = self.dead_letter_targets
        return {
            queue
            for queue in self.vhost.queues.values()
            if queue.name in bound or any(queue in targets[other] for other in targets[queue] - {queue})
        }
