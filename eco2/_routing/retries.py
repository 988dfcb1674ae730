"""Finds retries that also reach queues whose consumers have already processed the message."""

from collections.abc import Collection
from functools import cache, partial
from itertools import islice

from .causes import Cause
from .objects import MOST_NAMES, Problem, Problems, Queue, format_names
from .router import Arrival, Message
from .traffic import Traffic


def find_copied_retries(traffic: Traffic) -> Problems:
    find_returns = cache(partial(_find_returns, traffic))
    for (queue, _), message in traffic.dead_letters.items():
        returns = find_returns(message)
        if len(returns) > 1 and queue in returns and _is_delay_of(traffic, returns[queue].queue, queue):
            delay = returns[queue]
            # Other keys of the set may be meant for other queues.
            keys = traffic.receivers[traffic.dead_letters[delay]][queue]
            is_whole = keys == traffic.dead_letters[delay].keys
            receivers = returns if is_whole else _list_receivers(traffic, delay, Arrival(queue, keys))
            yield from _report(traffic, queue, delay, receivers)
    fed = {queue for message in set(traffic.dead_letters.values()) for queue in traffic.receivers[message]}
    for delay in traffic.dead_letters:
        if traffic.has_ttl(delay.queue) and delay.queue not in fed:
            yield from _check_published_retries(traffic, delay)


def _find_returns(traffic: Traffic, message: Message) -> dict[Queue, Arrival]:
    """Returns the subscribers that get a dead letter after a delay, each with the delay queue."""
    delays = {
        traffic.dead_letters[delay]: delay
        for delay in traffic.deliveries[message]
        if delay in traffic.dead_letters and traffic.has_ttl(delay.queue)
    }
    returns: dict[Queue, Arrival] = {}
    for onward, delay in delays.items():
        if onward in traffic.retries and not (traffic.route(message).chooses or traffic.route(onward).chooses):
            returns |= dict.fromkeys(traffic.receivers[onward], delay)
    for delay in delays.values():
        returns.pop(delay.queue, None)
    return returns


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
    if others := list(islice((queue.name for queue in receivers if queue is not owner), MOST_NAMES)):
        exchange = traffic.dead_letters[delay].exchange or "the default exchange"
        names = format_names(others, total=len(receivers) - 1)
        text = f"a retry of {owner.name} returns through {delay.queue.name} and {exchange}, and a copy goes to {names}"
        source = traffic.vhost.find_source(delay.queue, "dead-letter-exchange") or delay.queue
        doubt = "the other consumers acknowledge and ignore duplicates"
        yield Problem(Cause.COPIED_RETRY, source, text, doubt, root=exchange, target=owner.name)
