"""Finds retries that also reach queues whose consumers have already processed the message."""

from collections import defaultdict
from collections.abc import Collection
from functools import cache, partial
from itertools import islice

from .causes import Cause
from .objects import MOST_NAMES, Problem, Problems, Queue, format_names
from .router import Arrival, Message
from .traffic import Traffic


def find_copied_retries(traffic: Traffic) -> Problems:
    yield from _find_in_rejections(traffic)
    fed = {queue for message in set(traffic.dead_letters.values()) for queue in traffic.receivers[message]}
    for delay in traffic.dead_letters:
        if traffic.has_ttl(delay.queue) and delay.queue not in fed:
            yield from _check_published_retries(traffic, delay)


def _find_in_rejections(traffic: Traffic) -> Problems:
    senders = defaultdict(list)
    for (queue, _), message in traffic.dead_letters.items():
        senders[message].append(queue)
    merge_receivers = cache(partial(_merge_receivers, traffic))
    for message, queues in senders.items():
        delays = _find_delays(traffic, message)
        returns = merge_receivers(tuple(delays))
        for queue in queues:
            if (retry := returns.get(queue)) and _is_delay_of(traffic, delays[retry].queue, queue):
                own = Arrival(queue, traffic.receivers[retry][queue])
                # If the queue gets only some of the keys back, the others are meant for other queues.
                receivers = returns if own.keys == retry.keys else _list_receivers(traffic, delays[retry], own)
                yield from _report(traffic, queue, delays[retry], receivers)


def _find_delays(traffic: Traffic, message: Message) -> dict[Message, Arrival]:
    """Returns the retries that a dead letter becomes, each with its delay queue."""
    delays = {}
    for delay in () if traffic.route(message).chooses else traffic.deliveries[message]:
        retry = traffic.dead_letters.get(delay)
        if retry and retry in traffic.retries and traffic.has_ttl(delay.queue) and not traffic.route(retry).chooses:
            delays[retry] = delay
    return delays


def _merge_receivers(traffic: Traffic, retries: tuple[Message, ...]) -> dict[Queue, Message]:
    return {queue: retry for retry in retries for queue in traffic.receivers[retry]}


def _is_delay_of(traffic: Traffic, delay: Queue, work: Queue) -> bool:
    """If both queues of a cycle have a TTL, the shorter one is the delay."""
    settings = traffic.vhost.settings
    return not traffic.has_ttl(work) or settings[delay]["message-ttl"] < settings[work]["message-ttl"]


def _check_published_retries(traffic: Traffic, delay: Arrival) -> Problems:
    """Only its name tells a queue to which consumers publish retries from one that schedules a broadcast."""
    name = delay.queue.name
    message = traffic.dead_letters[delay]
    receivers = traffic.receivers[message]
    if len(receivers) < 2 or traffic.route(message).chooses:
        return
    prefixes = (traffic.vhost.queues.get(name[:end]) for end, letter in enumerate(name) if not letter.isalnum())
    owners = [queue for queue in prefixes if queue and queue in receivers][-1:]
    if not owners and "retry" in name.lower():
        owners = [queue for queue in receivers if queue.name in name] or list(receivers)
    for keys, owner in {receivers[owner]: owner for owner in reversed(owners)}.items():
        yield from _report(traffic, owner, delay, _list_receivers(traffic, delay, Arrival(owner, keys)))


def _list_receivers(traffic: Traffic, delay: Arrival, retry: Arrival) -> Collection[Queue]:
    message = Message(traffic.dead_letters[delay].exchange, retry.keys)
    return traffic.receivers.get(message) or dict(traffic.route(message).arrivals)


def _report(traffic: Traffic, owner: Queue, delay: Arrival, receivers: Collection[Queue]) -> Problems:
    if owner not in receivers:
        return
    if others := list(islice((queue.name for queue in receivers if queue is not owner), MOST_NAMES)):
        exchange = traffic.dead_letters[delay].exchange or "the default exchange"
        names = format_names(others, total=len(receivers) - 1)
        text = f"a retry of {owner.name} returns through {delay.queue.name} and {exchange}, and a copy goes to {names}"
        source = traffic.vhost.find_source(delay.queue, "dead-letter-exchange") or delay.queue
        doubt = "the other consumers acknowledge and ignore duplicates"
        yield Problem(Cause.COPIED_RETRY, source, text, doubt, root=exchange, target=owner.name)
