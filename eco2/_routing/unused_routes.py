"""Finds dead-letter exchanges and queues that get no dead letters. Only their names show what they are meant for."""

from collections.abc import Collection, Sequence

from .causes import Cause
from .names import has_dead_letter_name
from .objects import Binding, Exchange, Policy, Problem, Problems
from .settings import find_intended
from .traffic import Traffic
from .vhost import BUILT_IN, VhostModel

_USED_BY_CLIENTS = "clients publish there, or declare the queues that use it"


def find_unused_routes(traffic: Traffic, dead_ends: Sequence[Problem]) -> Problems:
    """Skips what one of the ``dead_ends`` explains, such as a misspelt name."""
    vhost = traffic.vhost
    if not vhost.is_complete:
        return
    mentioned = _list_mentioned_names(vhost)
    misspelt = {problem.root for problem in dead_ends if problem.cause is Cause.MISSING_EXCHANGE}
    for exchange in vhost.list_objects(Exchange):
        is_unused = exchange.name not in mentioned and _is_for_dead_letters(vhost, exchange)
        if is_unused and not find_intended(exchange.name, misspelt):
            destination = vhost.bindings[exchange.name][0].destination
            text = f"{exchange.name} leads to {destination}, but no queue has it as its dead-letter exchange"
            yield Problem(Cause.UNUSED_DEAD_LETTER_ROUTE, exchange, text, _USED_BY_CLIENTS, root="exchange")
    if not misspelt:
        yield from _find_unused_queues(traffic, {problem.root for problem in dead_ends})


def _find_unused_queues(traffic: Traffic, broken: Collection[str]) -> Problems:
    """Reports the queues of a shared dead-letter exchange whose keys no dead letter has."""
    vhost = traffic.vhost
    reached = traffic.possible_keepers.union(*traffic.receivers.values())
    for name in dict.fromkeys(message.exchange for message in traffic.dead_letters.values()):
        if name in broken or name not in vhost.exchanges or vhost.exchanges[name].type not in ("direct", "topic"):
            continue
        for binding in vhost.bindings.get(name, ()):
            queue = vhost.queues.get(binding.destination)
            if binding.to_queue and queue and queue not in reached and has_dead_letter_name(queue.name):
                text = f"{queue.name} is bound to {name} with the key {binding.key}, which no dead letter has"
                yield Problem(Cause.UNUSED_DEAD_LETTER_ROUTE, queue, text, _USED_BY_CLIENTS, root="queue")


def _list_mentioned_names(vhost: VhostModel) -> set[str]:
    """Includes the settings that the broker ignores, because other checks report those."""
    settings = [target.arguments for target in vhost.destinations]
    settings += [policy.definition for policy in vhost.list_objects(Policy)]
    names = {str(value) for values in settings for key, value in values.items() if "routing-key" not in key}
    return names | {binding.destination for binding in vhost.list_objects(Binding) if not binding.to_queue}


def _is_for_dead_letters(vhost: VhostModel, exchange: Exchange) -> bool:
    destinations = [binding.destination for binding in vhost.bindings.get(exchange.name, ())]
    if not destinations or exchange.name in BUILT_IN:
        return False
    return has_dead_letter_name(exchange.name) or all(map(has_dead_letter_name, destinations))
