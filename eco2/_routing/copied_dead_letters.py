"""Finds dead letters that also reach the dead-letter queues of other queues."""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping

from .causes import Cause
from .keys import Keys, parse_key
from .names import get_topic, has_failure_name
from .objects import Problem, Problems, Queue, format_names
from .router import Message
from .traffic import Traffic

_INTENDED = "each of these queues is meant to get all dead letters"


def find_copied_dead_letters(traffic: Traffic) -> Problems:
    passing: dict[str, set[Message]] = defaultdict(set)
    for message in dict.fromkeys(traffic.dead_letters.values()):
        for name in traffic.route(message).exchanges:
            passing[name].add(message)
    explained = set()
    for name, messages in passing.items():
        if keys := traffic.vhost.list_ignored_keys(traffic.vhost.exchanges[name]):
            explained |= messages
            yield _explain_ignored_keys(traffic, name, keys, {message.keys for message in messages})
    yield from _find_by_names(traffic, explained)


def _explain_ignored_keys(traffic: Traffic, name: str, keys: Mapping[str, set[str]], sent: set[Keys]) -> Problem:
    """The mistake is certain if the dead letters have different keys, with which another type would separate them."""
    counts = Counter(key for own in keys.values() for key in own)
    selecting = {frozenset(own) for own in keys.values() for key in own if counts[key] == 1 and parse_key(key) in sent}
    kind = traffic.vhost.exchanges[name].routing_type
    text = f"the {kind} exchange {name} ignores keys, so each dead letter goes to all of {format_names(list(keys))}"
    doubt = "" if len(selecting) > 1 else _INTENDED
    return Problem(Cause.COPIED_DEAD_LETTER, traffic.vhost.get_subject(name), text, doubt, target=name)


def _find_by_names(traffic: Traffic, explained: Collection[Message]) -> Problems:
    """Takes ``orders.dlq`` for the dead-letter queue of ``orders``."""
    senders: dict[Message, dict[Queue, None]] = defaultdict(dict)
    for (queue, _), message in traffic.dead_letters.items():
        if message not in explained and not has_failure_name(queue.name):
            senders[message][queue] = None
    topics = {get_topic(queue.name) for queues in senders.values() for queue in queues} - {frozenset()}
    named = (queue for queue in traffic.vhost.queues.values() if has_failure_name(queue.name))
    owned = {queue: topic for queue in named if (topic := get_topic(queue.name)) in topics}
    for message, queues in senders.items():
        receivers = {owned[queue]: queue.name for queue in traffic.receivers[message] if queue in owned}
        if len(receivers) < 2 or traffic.route(message).chooses:
            continue
        names = format_names(list(receivers.values()))
        for queue in queues:
            if get_topic(queue.name) in receivers:
                text = f"a message rejected in {queue.name} goes through {message.exchange} to all of {names}"
                source = traffic.vhost.find_source(queue, "dead-letter-exchange") or queue
                yield Problem(
                    Cause.COPIED_DEAD_LETTER, source, text, _INTENDED, root=message.exchange, target=queue.name
                )
