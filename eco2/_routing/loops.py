"""Finds dead letters that return to their queue.

The broker repeats such a cycle for as long as a consumer rejects the message. It ends a cycle without a rejection by
not delivering the message.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import cache, partial
from itertools import islice
from typing import NamedTuple

from .causes import Cause
from .copied_dead_letters import find_copied_dead_letters
from .objects import MOST_NAMES, Problem, Problems, Queue, format_names
from .retries import find_copied_retries
from .router import Arrival, Message
from .traffic import Traffic

_Node = Arrival | Message
_Graph = Mapping[_Node, Sequence[_Node]]
"""An arrival leads to its dead letter, and a message to its arrivals."""
_DROPPED = "where the broker detects the cycle and never delivers it"
_DISPOSABLE = "such a message is disposable"
_LONGEST_LIMIT_CYCLE = 16
"""A cycle through the limits of more queues than this is not followed."""


class _Fate(NamedTuple):
    """Where a message goes if nobody consumes it."""

    passed: dict[Queue, None]
    """The queues in which it expires, in order."""
    resting: set[Queue]
    """Up to two of the queues in which it stays."""


def find_loops(traffic: Traffic) -> Problems:
    doomed = _select_doomed(traffic)
    cycles = [
        *_find_expiry_cycles(traffic, doomed),
        *_find_rejection_loops(traffic),
        *_find_dropped_returns(traffic, doomed),
    ]
    yield from cycles
    yield from _find_limit_cycles(traffic, {problem.name for problem in cycles})
    yield from find_copied_retries(traffic)
    yield from find_copied_dead_letters(traffic)


def _find_expiry_cycles(traffic: Traffic, doomed: _Graph) -> Problems:
    for cycle in _find_cycles(doomed):
        queue = cycle[0].queue
        is_retention = len(cycle) == 1 and queue in traffic.possible_keepers and "x-message-ttl" in queue.arguments
        doubt = "the TTL is meant to delete dead letters" if is_retention else ""
        text = f"a message that expires in {_describe([stop.queue for stop in cycle])}, {_DROPPED}"
        yield _make_problem(traffic, Cause.EXPIRY_CYCLE, cycle[0], text, doubt)


def _find_rejection_loops(traffic: Traffic) -> Problems:
    """Reports the cycles without a delay. One with a delay is the usual design for retries."""
    graph: dict[_Node, Sequence[_Node]] = {}
    deliveries = {message: set(arrivals) for message, arrivals in traffic.deliveries.items()}
    for arrival, message in traffic.dead_letters.items():
        queue = arrival.queue
        if traffic.has_ttl(queue):
            continue
        if arrival in deliveries[message]:
            text = f"a message rejected in {_describe([queue])} at once, without end"
            yield _make_problem(traffic, Cause.REJECTION_LOOP, arrival, text, _find_doubt_about_return(traffic, queue))
        else:
            graph |= {arrival: [message], message: traffic.deliveries[message]}
    for cycle in _find_cycles(graph):
        text = f"a message rejected in {_describe([stop.queue for stop in cycle])}, and no queue has a TTL to delay it"
        doubt = "the messages have their own expiration, or a consumer limits the rounds"
        yield _make_problem(traffic, Cause.REJECTION_LOOP, cycle[0], text, doubt)


def _find_doubt_about_return(traffic: Traffic, queue: Queue) -> str:
    exchange = traffic.vhost.exchanges.get(traffic.vhost.settings[queue]["dead-letter-exchange"])
    if exchange and exchange.type == "x-delayed-message":
        return "the header x-delay delays it, and the consumer limits the rounds"
    return "no consumer rejects messages there" if queue in traffic.possible_keepers else ""


def _find_dropped_returns(traffic: Traffic, doomed: _Graph) -> Problems:
    """Reports the messages that leave a queue without a rejection, and that no other queue keeps."""
    find_fate = cache(partial(_find_fate, traffic))
    reported = {node.queue for node in doomed if isinstance(node, Arrival)}
    for arrival, message in traffic.dead_letters.items():
        queue = arrival.queue
        if queue not in reported and traffic.vhost.list_limits(queue):
            problems = (_check_fate(traffic, arrival, find_fate(sample)) for sample in message.list_samples())
            if problem := next(filter(None, problems), None):
                reported.add(queue)
                yield problem


def _check_fate(traffic: Traffic, arrival: Arrival, fate: _Fate) -> Problem | None:
    queue = arrival.queue
    path = _describe([queue, *islice((other for other in fate.passed if other is not queue), MOST_NAMES)])
    if queue in fate.passed and not fate.resting:
        text = f"a message that expires in {path}, {_DROPPED}"
        return _make_problem(traffic, Cause.EXPIRY_CYCLE, arrival, text, "a consumer gets it or a copy in time")
    if fate.passed and fate.resting == {queue}:
        key, limit = next(iter(traffic.vhost.list_limits(queue).items()))
        text = f"a message beyond the {key} of {limit} in {path}, {_DROPPED}"
        return _make_problem(traffic, Cause.LIMIT_CYCLE, arrival, text, _DISPOSABLE, root=key)
    return None


def _find_fate(traffic: Traffic, message: Message) -> _Fate:
    fate = _Fate({}, set())
    pending = [message]
    seen = {message}
    for current in pending:
        for arrival in traffic.route(current).arrivals:
            if not traffic.has_ttl(arrival.queue) or not (onward := traffic.router.dead_letter(arrival)):
                fate.resting.add(arrival.queue)
                if len(fate.resting) > 1:
                    return fate
                continue
            fate.passed[arrival.queue] = None
            if onward not in seen:
                seen.add(onward)
                pending.append(onward)
    return fate


def _find_limit_cycles(traffic: Traffic, reported: set[str]) -> Problems:
    """Reports the remaining cycles, in which a message exceeds the limits of several queues."""
    list_passed = cache(partial(_list_passed, traffic))
    for arrival, message in traffic.dead_letters.items():
        queue = arrival.queue
        if queue.name in reported or not traffic.vhost.list_limits(queue):
            continue
        for passed in map(list_passed, message.list_samples()):
            if queue in passed and reported.isdisjoint(other.name for other in passed):
                reported.add(queue.name)
                path = _describe([queue, *(other for other in passed if other is not queue)])
                text = f"if each queue is at a limit, a message from {path}, {_DROPPED}"
                yield _make_problem(traffic, Cause.LIMIT_CYCLE, arrival, text, _DISPOSABLE, root=queue.name)


def _list_passed(traffic: Traffic, message: Message) -> Sequence[Queue]:
    """Returns the queues that pass a message on at their limits, or none if another queue keeps it."""
    passed: dict[Queue, None] = {}
    pending = [message]
    for current in pending:
        for arrival in traffic.route(current).arrivals:
            if arrival.queue in passed:
                continue
            onward = traffic.router.dead_letter(arrival)
            if not onward or not traffic.vhost.list_limits(arrival.queue) or len(passed) == _LONGEST_LIMIT_CYCLE:
                return []
            passed[arrival.queue] = None
            pending.append(onward)
    return list(passed)


def _make_problem(traffic: Traffic, cause: Cause, start: Arrival, text: str, doubt: str, root: str = "") -> Problem:
    queue = start.queue
    if traffic.has_guessed_key(start):
        doubt = doubt or "publishers use other keys"
    source = traffic.vhost.find_source(queue, "dead-letter-exchange") or queue
    root = root or traffic.dead_letters[start].exchange or "amq.default"
    # Without its TTL, a queue that is its own target would have a rejection loop.
    is_own_target = cause is Cause.EXPIRY_CYCLE and queue in traffic.receivers[traffic.dead_letters[start]]
    fix = "End the route in a queue without a TTL" if is_own_target else ""
    return Problem(cause, source, text, doubt, root=root, target=queue.name, own_fix=fix)


def _describe(cycle: Sequence[Queue]) -> str:
    first, *others = (queue.name for queue in cycle)
    return f"{first} goes to {format_names(others)} and back to {first}" if others else f"{first} returns to {first}"


def _select_doomed(traffic: Traffic) -> _Graph:
    """Returns the part of the traffic from which every copy of a message keeps expiring."""
    graph: dict[_Node, Sequence[_Node]] = {}
    for arrival, message in traffic.dead_letters.items():
        if traffic.has_ttl(arrival.queue) and traffic.deliveries[message] and not traffic.route(message).is_incomplete:
            graph |= {arrival: [message], message: traffic.deliveries[message]}
    predecessors = defaultdict(list)
    for node, successors in graph.items():
        for successor in successors:
            predecessors[successor].append(node)
    safe = [node for node in predecessors if node not in graph]
    for node in safe:
        safe += [predecessor for predecessor in predecessors[node] if graph.pop(predecessor, None)]
    return graph


def _find_cycles(graph: _Graph) -> Iterator[list[Arrival]]:
    """Searches depth-first, without recursion. Each cycle starts at the queue whose name sorts first."""
    seen = set()
    path: dict[_Node, int] = {}
    branches = [iter(graph)]
    while branches:
        node = next(branches[-1], None)
        if node is None:
            branches.pop()
            if path:
                path.popitem()
        elif node in path:
            cycle = [stop for stop in list(path)[path[node] :] if isinstance(stop, Arrival)]
            start = cycle.index(min(cycle, key=lambda stop: stop.queue.name))
            yield [*cycle[start:], *cycle[:start]]
        elif node not in seen:
            seen.add(node)
            path[node] = len(path)
            branches.append(iter(graph.get(node, ())))
