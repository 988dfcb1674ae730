"""Finds dead letters that return to their queue.

The broker repeats such a cycle for as long as a consumer rejects the message. It ends a cycle without a rejection by
not delivering the message.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping

from .objects import Problem, Problems, Queue
from .router import Arrival
from .traffic import Traffic

Graph = Mapping[Arrival, list[Arrival]]


def find_loops(traffic: Traffic) -> Problems:
    for cycle in _find_cycles(_select_doomed(traffic)):
        text = f"a message that expires in {_describe(cycle)}, where the broker detects the cycle and never delivers it"
        queue = cycle[0].queue
        is_retention = len(cycle) == 1 and queue in traffic.keepers and "x-message-ttl" in queue.arguments
        yield _make_problem(traffic, cycle, text, "the TTL is meant to delete dead letters" if is_retention else "")
    for cycle in _find_cycles(traffic.successors):
        queue = cycle[0].queue
        if len(cycle) == 1 and not traffic.has_ttl(queue):
            doubt = _find_doubt_about_return(traffic, queue)
            yield _make_problem(traffic, cycle, f"a message rejected in {_describe(cycle)} at once, without end", doubt)
        elif consumed := [index for index, arrival in enumerate(cycle) if not traffic.has_ttl(arrival.queue)]:
            cycle = _rotate(cycle, consumed[0])
            text = f"a message rejected in {_describe(cycle)}, and no delivery limit counts these rounds"
            if len(consumed) == 1 and traffic.vhost.settings[cycle[0].queue].get("delivery-limit", -1) >= 0:
                text += ". A message that is requeued beyond the limit takes the same way, but never returns"
            yield _make_problem(traffic, cycle, text, "the consumer limits them, for example with the header x-death")


def _find_doubt_about_return(traffic: Traffic, queue: Queue) -> str:
    exchange = traffic.vhost.exchanges.get(traffic.vhost.settings[queue]["dead-letter-exchange"])
    if exchange and exchange.type == "x-delayed-message":
        return "the header x-delay delays it, and the consumer limits the rounds"
    return "no consumer rejects messages there" if queue in traffic.keepers else ""


def _make_problem(traffic: Traffic, cycle: list[Arrival], text: str, doubt: str) -> Problem:
    queue = cycle[0].queue
    if cycle[0] in traffic.guesses and "dead-letter-routing-key" not in traffic.vhost.settings[queue]:
        doubt = doubt or "publishers use other keys"
    return Problem(traffic.vhost.find_source(queue, "dead-letter-exchange") or queue, text, doubt)


def _describe(cycle: list[Arrival]) -> str:
    first, *others = (arrival.queue.name for arrival in cycle)
    return f"{first} goes to {', '.join(others)} and back to {first}" if others else f"{first} returns to {first}"


def _select_doomed(traffic: Traffic) -> Graph:
    """Returns the arrivals from which every copy of a message keeps expiring."""
    predecessors = defaultdict(list)
    for arrival, successors in traffic.successors.items():
        for successor in successors:
            predecessors[successor].append(arrival)
    doomed = dict(traffic.successors)
    safe = [arrival for arrival, successors in doomed.items() if not successors or not traffic.has_ttl(arrival.queue)]
    for arrival in safe:
        if doomed.pop(arrival, None) is not None:
            safe += predecessors[arrival]
    return doomed


def _find_cycles(graph: Graph) -> Iterator[list[Arrival]]:
    """Searches depth-first, without recursion. Each cycle starts at the queue whose name sorts first."""
    seen = set()
    path: dict[Arrival, int] = {}
    branches = [iter(graph)]
    while branches:
        arrival = next(branches[-1], None)
        if arrival is None:
            branches.pop()
            if path:
                path.popitem()
        elif arrival in path:
            cycle = list(path)[path[arrival] :]
            yield _rotate(cycle, cycle.index(min(cycle, key=lambda stop: stop.queue.name)))
        elif arrival not in seen:
            seen.add(arrival)
            path[arrival] = len(path)
            branches.append(iter(graph[arrival]))


def _rotate(cycle: list[Arrival], start: int) -> list[Arrival]:
    return [*cycle[start:], *cycle[:start]]
