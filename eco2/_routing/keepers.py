"""Tells the queues that only keep failed messages from ordinary queues that also get dead letters.

A delay queue delivers its messages by dead-lettering them, so a dead letter need not be a failure. The rules expect a
keeper to have no consumer, and accept a long TTL on it as retention. A queue is therefore a keeper only with evidence.
"""

from collections.abc import Iterable, Iterator

from .keys import ANY, has_wildcard
from .names import has_dead_letter_name, has_delay_name, has_failure_name
from .objects import Binding, Queue
from .router import Message
from .traffic import Traffic


def find_keepers(traffic: Traffic) -> set[Queue]:
    failures = set(_list_failures(traffic))
    receivers = {queue for message in failures for queue in traffic.receivers[message]}
    subscribers = _list_subscribers(traffic, failures)
    return {
        queue
        for queue in traffic.possible_keepers
        if has_dead_letter_name(queue.name) or (queue in receivers and queue.name not in subscribers)
    }


def _list_failures(traffic: Traffic) -> Iterator[Message]:
    """Only names tell a work queue with a TTL from a delay queue."""
    expiring = set()
    for (sender, _), message in traffic.dead_letters.items():
        if has_delay_name(sender.name):
            continue
        if traffic.has_ttl(sender):
            expiring.add(message)
        else:
            yield message
    for message in expiring:
        names = (queue.name for queue in traffic.receivers[message])
        if has_failure_name(message.exchange) or all(map(has_failure_name, names)):
            yield message
    yield from (Message(name, ANY) for name in traffic.list_exchanges_in("alternate-exchange"))


def _list_subscribers(traffic: Traffic, failures: Iterable[Message]) -> set[str]:
    """Returns the queues with a binding that also carries the messages of publishers."""
    used = {binding for message in failures for binding in traffic.route(message).bindings}
    bindings = [item for item in traffic.vhost.list_objects(Binding) if not has_failure_name(item.source)]
    ordinary = {binding for binding in bindings if binding not in used}
    exchanges = list({binding.source for binding in ordinary})
    exchanges += {binding.destination for binding in ordinary if not binding.to_queue}
    for name in exchanges:
        for binding in () if has_failure_name(name) else traffic.vhost.bindings.get(name, ()):
            if binding not in ordinary and has_wildcard(traffic.router.get_keys(binding)):
                ordinary.add(binding)
                exchanges += [] if binding.to_queue else [binding.destination]
    return {binding.destination for binding in ordinary if binding.to_queue}
