"""Infers from the bindings which routing keys reach each queue, and follows their dead letters.

A dead letter usually keeps its routing key, so where it goes depends on how the message reached its queue. The
declarations do not say what publishers send. This module therefore assumes that every binding is used, and that a queue
without one is addressed by its name.

It works with sets of keys, such as ``order.*``. A *message* is an exchange with a set of keys, and an *arrival* is a
queue with the keys that reach it. Starting from each binding, ``Traffic`` records the arrival, turns it into a dead
letter, routes that to further arrivals, and repeats this until nothing new appears. The checks for losses and loops
read the resulting graph: ``dead_letters`` leads from arrivals to messages, and ``deliveries`` leads back.

The order matters. A queue that is bound to a dead-letter exchange with ``#`` does not get every key, but only those of
the dead letters. So the bindings of ordinary exchanges come first, and a catch-all binding that their dead letters have
used is not a start of its own. Keys that rest on an assumption about someone else are *guesses*, and a finding that
depends on one is only an advisory.

Two patterns on a path, such as ``a.#`` and ``#.b``, produce a third set: their *overlap*. Overlaps can multiply without
bound, so only a few are followed from each queue. If an exchange has thousands, most are skipped, with a notice.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable
from functools import cache

from .keys import ANY, Keys, has_wildcard, parse_key
from .names import has_delay_name, has_failure_name
from .objects import Binding, Queue
from .router import DEFAULT_EXCHANGE, Arrival, Message, Route, Router
from .vhost import VhostModel

_MOST_OVERLAPS = 2
"""How many overlaps of patterns are followed from each queue. Binary delay queues double them at each of 28 levels."""


class Traffic:
    """The graph of one vhost's arrivals and dead letters."""

    def __init__(self, vhost: VhostModel) -> None:
        self.vhost = vhost
        self.router = Router(vhost)
        self.route = cache(self.router.route)
        self.arrivals: set[Arrival] = set()
        self.dead_letters: dict[Arrival, Message] = {}
        """What each arrival becomes when it fails, if its queue has a dead-letter exchange."""
        self.deliveries: dict[Message, list[Arrival]] = {}
        """The arrivals that are followed from each message."""
        self.receivers: dict[Message, dict[Queue, Keys]] = {}
        """All queues that get each message, with keys that they get."""
        self._sent: dict[Queue, set[Message]] = defaultdict(set)
        self._senders: dict[tuple[Message, bool], set[Queue]] = defaultdict(set)
        """The queues with and without a TTL that send each dead letter."""
        self._guesses: set[Arrival] = set()
        """The arrivals whose keys depend on bindings or exchanges that someone else may declare."""
        self._used: set[Binding] = set()
        self._bound_keys = {self.router.get_keys(binding) for binding in vhost.list_objects(Binding)}
        self._overlaps: dict[Queue, set[Keys]] = defaultdict(set)
        self._publish_to_bindings()
        self._publish_by_name()
        self._publish_unroutable()
        work = self._find_work_queues()
        self.retries = {
            message for message in self._list_sent(has_ttl=True) if work.intersection(self.receivers[message])
        }
        """The messages that a delay queue returns to a work queue."""
        self.keeper_groups = self._group_keepers()
        """For each kind of dead letter or unroutable message, except for retries, the queues that receive it."""
        copies = {queue for message in self.retries for queue in self._list_other_receivers(message, has_ttl=True)}
        self.possible_keepers = (copies - work).union(*self.keeper_groups)
        """The queues that receive unroutable messages, or the dead letters of other queues. See keepers.py."""
        self._publish_beside_dead_letters(work)

    def has_ttl(self, queue: Queue | None) -> bool:
        return queue is not None and "message-ttl" in self.vhost.settings[queue]

    def is_overlap(self, keys: Keys) -> bool:
        """Returns whether the set is no binding's own pattern, but what several patterns on a path have in common."""
        return has_wildcard(keys) and keys not in self._bound_keys

    def has_guessed_key(self, arrival: Arrival) -> bool:
        """Returns whether the key of the arrival's dead letters depends on what someone else declares."""
        return arrival in self._guesses and "dead-letter-routing-key" not in self.vhost.settings[arrival.queue]

    def list_dead_letter_targets(self, queue: Queue) -> Collection[Queue]:
        groups = [self.receivers[message] for message in self._sent[queue]]
        return groups[0] if len(groups) == 1 else {target for group in groups for target in group}

    def list_exchanges_in(self, setting: str) -> set[str]:
        return {settings[setting] for settings in self.vhost.settings.values() if settings.get(setting)}

    def _publish_to_bindings(self) -> None:
        """Starts with the bindings that publishers most likely use. The others may carry only what those pass on."""
        bindings = self.vhost.list_objects(Binding)
        fed = {binding.destination for binding in bindings if not binding.to_queue}
        fed |= self.list_exchanges_in("dead-letter-exchange")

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
        reached = {arrival.queue for arrival in self.arrivals}
        for queue in sorted(self.vhost.queues.values(), key=self.has_ttl):
            if queue not in reached:
                arrival = Arrival(queue, parse_key(queue.name))
                reached |= self._follow([arrival], is_guess=self.vhost.may_be_external(queue.name))

    def _publish_unroutable(self) -> None:
        for name in sorted(self.list_exchanges_in("alternate-exchange")):
            self._follow(self._deliver(Message(name, ANY)), is_guess=True)

    def _publish_beside_dead_letters(self, work: Collection[Queue]) -> None:
        """Publishers may also use an exchange that gets only delayed messages, or that has bindings for other keys."""
        senders = defaultdict(list)
        for (queue, _), message in self.dead_letters.items():
            senders[message.exchange].append(queue)
        for name, queues in senders.items():
            bindings = self.vhost.bindings.get(name, [])
            is_delayed = all(self.has_ttl(queue) or has_delay_name(queue.name) for queue in queues)
            if has_failure_name(name) or (not is_delayed and self._used.issuperset(bindings)):
                continue
            for binding in bindings:
                target = self.vhost.queues.get(binding.destination) if binding.to_queue else None
                if target and target not in work and not has_failure_name(target.name):
                    self._follow([Arrival(target, self.router.get_keys(binding))], is_guess=True)

    def _follow(self, arrivals: Iterable[Arrival], *, is_guess: bool) -> set[Queue]:
        """Records these arrivals and those of their dead letters, and returns the queues of all of them."""
        pending = list(filter(self._admit, arrivals))
        for arrival in pending:
            if arrival in self.arrivals:
                continue
            self.arrivals.add(arrival)
            if is_guess:
                self._guesses.add(arrival)
            if message := self.router.dead_letter(arrival):
                self.dead_letters[arrival] = message
                self._sent[arrival.queue].add(message)
                self._senders[message, self.has_ttl(arrival.queue)].add(arrival.queue)
                pending += self._deliver(message)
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
        """Records where a message goes. Returns its arrivals, unless it has been delivered before."""
        if message in self.deliveries:
            return []
        # Only the publisher knows which queue such a message is for.
        is_unknown = message.exchange == DEFAULT_EXCHANGE and has_wildcard(message.keys)
        route = Route() if is_unknown else self.route(message)
        self._used.update(route.bindings)
        self.receivers[message] = dict(route.arrivals)
        self.deliveries[message] = list(filter(self._admit, route.arrivals))
        return self.deliveries[message]

    def _list_sent(self, *, has_ttl: bool) -> list[Message]:
        return [message for message, expires in self._senders if expires == has_ttl]

    def _list_other_receivers(self, message: Message, *, has_ttl: bool) -> set[Queue]:
        """Leaves out a queue that gets the dead letter only from itself."""
        senders = self._senders[message, has_ttl]
        return {queue for queue in self.receivers[message] if senders != {queue}}

    def _group_keepers(self) -> list[set[Queue]]:
        groups = [
            self._list_other_receivers(message, has_ttl=has_ttl)
            for message, has_ttl in self._senders
            if not (has_ttl and message in self.retries)
        ]
        for name in self.list_exchanges_in("alternate-exchange"):
            groups.append(set(self.receivers[Message(name, ANY)]))
        return groups

    def _find_work_queues(self) -> set[Queue]:
        """Returns the queues that are bound to an exchange without dead letters, or that get their own retries."""
        fed = self.list_exchanges_in("dead-letter-exchange") | self.list_exchanges_in("alternate-exchange")
        bindings = [binding for binding in self.vhost.list_objects(Binding) if binding.to_queue]
        fed |= {binding.destination for binding in self._used if not binding.to_queue}
        bound = {binding.destination for binding in bindings if binding.source not in fed}
        return {queue for queue in self.vhost.queues.values() if queue.name in bound} | self._find_pairs()

    def _find_pairs(self) -> set[Queue]:
        """Returns the queues that exchange dead letters with another, searching from the one with fewer targets."""
        targets = {queue: self.list_dead_letter_targets(queue) for queue in self.vhost.queues.values()}
        paired: set[Queue] = set()
        for queue in sorted(targets, key=lambda queue: len(targets[queue])):
            partners = (other for other in targets[queue] if other is not queue and queue in targets[other])
            if queue not in paired and (partner := next(partners, None)):
                paired |= {queue, partner}
        return paired
