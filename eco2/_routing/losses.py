"""Finds the ways in which the broker loses a message."""

from .ignored import INTENDED
from .keys import ANY, Keys, format_keys, list_samples
from .objects import Binding, Destination, Exchange, Problem, Problems, Queue
from .refusals import DECLARED_ELSEWHERE
from .router import DEFAULT_EXCHANGE, Arrival, Message
from .settings import STREAM
from .traffic import Traffic
from .vhost import BUILT_IN, Vhost

_BOUND_ELSEWHERE = "another stack or a client adds a binding"
_OTHER_KEYS = "publishers use only keys that do match"
_MOST_STOPS = 3
_SHORTEST_RETENTION = 3_600_000
"""A shorter TTL on a queue of dead letters suggests a retry delay."""


def find_losses(traffic: Traffic) -> Problems:
    vhost = traffic.vhost
    yield from _check_all_dead_letters(traffic)
    last_keepers = _find_last_keepers(traffic)
    for queue in vhost.queues.values():
        yield from _check_lifetime(traffic, queue, is_last_keeper=queue in last_keepers)
        yield from _check_limits(traffic, queue)
    for exchange in vhost.exchanges.values():
        yield from _check_exchange(traffic, exchange)
    for binding in vhost.list_objects(Binding):
        if not binding.to_queue and binding.destination in vhost.exchanges:
            yield from _check_forwarding(traffic, binding)


def list_discards(vhost: Vhost, target: Destination) -> dict[str, str]:
    """Describes what a queue or an exchange is configured to drop, by cause. A new cause needs a review."""
    settings = vhost.settings[target]
    if not isinstance(target, Queue):
        text = f"{target.name} drops a message that matches no binding"
        return {} if settings.get("alternate-exchange") or _is_unused(vhost, target) else {"unroutable": text}
    discards = {text: text for text in _describe_limits(vhost, target).values()}
    if "dead-letter-exchange" not in settings:
        discards |= dict.fromkeys(("rejection", "failure"), f"{target.name} drops a rejected message")
    elif settings.get("dead-letter-strategy") != "at-least-once":
        discards["failure"] = f"{target.name} can lose dead letters when a broker fails"
    return discards


def _is_unused(vhost: Vhost, exchange: Destination) -> bool:
    return exchange.name in BUILT_IN and exchange.name not in vhost.bindings


def _describe_stops(exchanges: list[str]) -> str:
    first, *others = exchanges or ["the default exchange"]
    if len(others) > _MOST_STOPS:
        return f"{first} and on to {len(others)} other exchanges"
    return f"{first} and on to {', '.join(others)}" if others else first


def _describe_keys(keys: Keys) -> str:
    if keys == ANY:
        return "the publisher's key"
    return f"the key {format_keys(keys)}" if keys else "an empty key"


def _check_all_dead_letters(traffic: Traffic) -> Problems:
    """Reports an overlap of patterns only if it adds something to what is known about its queue."""
    reported: set[tuple[Queue, str]] = set()
    for arrival in sorted(traffic.successors, key=lambda arrival: traffic.is_overlap(arrival.keys)):
        for problem in _check_dead_letters(traffic, arrival):
            if (arrival.queue, problem.doubt) not in reported or not traffic.is_overlap(arrival.keys):
                reported.add((arrival.queue, problem.doubt))
                yield problem


def _is_delay_level(traffic: Traffic, queue: Queue, message: Message) -> bool:
    """Recognises a cascade in which the key selects or skips the next delay. Only its last level is reported."""
    route = traffic.route(message)
    selects = any(traffic.has_ttl(target.queue) for target in route.arrivals)
    skips = any(not binding.to_queue and binding.source == message.exchange for binding in route.bindings)
    has_own_queue = any(binding.to_queue and binding.source == message.exchange for binding in route.bindings)
    return traffic.has_ttl(queue) and selects and skips and has_own_queue


def _check_dead_letters(traffic: Traffic, arrival: Arrival) -> Problems:
    queue = arrival.queue
    message = traffic.router.dead_letter(arrival)
    # In a shared retry queue, the key is by design the name of the queue to return to.
    if not message or (message == (DEFAULT_EXCHANGE, ANY) and traffic.has_ttl(queue)):
        return
    if not _is_delay_level(traffic, queue, message) and (dead_end := _find_dead_end(traffic, message)):
        path, doubt = dead_end
        has_own_key = "dead-letter-routing-key" in traffic.vhost.settings[queue]
        if arrival in traffic.guesses and not has_own_key:
            doubt = doubt or _OTHER_KEYS
        event = "rejected or expired" if traffic.has_ttl(queue) else "rejected"
        source = traffic.vhost.find_source(queue, "dead-letter-exchange")
        yield Problem(source or queue, f"a message {event} in {queue.name} {path}", doubt)


def _find_dead_end(traffic: Traffic, message: Message) -> tuple[str, str] | None:
    """Returns the path of a message that reaches no queue, and the doubt about it."""
    samples = (traffic.route(Message(message.exchange, key)) for key in list_samples(message.keys))
    if all(sample.arrivals for sample in samples):
        return None
    vhost = traffic.vhost
    route = traffic.route(message)
    stops = list(dict.fromkeys(route.exchanges))
    path = f"goes to {_describe_stops(stops)} with {_describe_keys(message.keys)}"
    if route.arrivals:
        return f"{path}, which reaches a queue only for some keys", _OTHER_KEYS
    if route.is_conditional:
        return f"{path}, where its headers or a plugin decide", "every message matches a binding"
    if route.missing:
        doubt = DECLARED_ELSEWHERE if any(map(vhost.may_be_external, route.missing)) else ""
        return f"goes to {_describe_stops([*stops[:1], route.missing[0]])}, which is not declared", doubt
    if message.exchange == DEFAULT_EXCHANGE:
        doubt = DECLARED_ELSEWHERE if vhost.may_be_external(format_keys(message.keys)) else ""
        return f"{path}, which is not the name of a queue", doubt
    is_shared = any(vhost.may_be_external(name) for name in stops if name in BUILT_IN or name not in vhost.bindings)
    return f"{path}, which matches no binding", _BOUND_ELSEWHERE if is_shared else ""


def _check_exchange(traffic: Traffic, exchange: Exchange) -> Problems:
    vhost = traffic.vhost
    if alternate := vhost.settings[exchange].get("alternate-exchange"):
        source = vhost.find_source(exchange, "alternate-exchange") or exchange
        if not _is_unused(vhost, exchange) and (dead_end := _find_dead_end(traffic, Message(alternate, ANY))):
            path, doubt = dead_end
            yield Problem(source, f"a message that {exchange.name} cannot route {path}", doubt)
    elif exchange.name not in BUILT_IN and exchange.name not in vhost.bindings and exchange.type != "fanout":
        yield Problem(exchange, f"{exchange.name} has no binding, so it drops every message", _BOUND_ELSEWHERE)
    if not exchange.durable and exchange.name in vhost.bindings and not vhost.behaviour.requires_khepri:
        text = f"{exchange.name} is not durable, so a restart can delete it with its bindings"
        yield Problem(exchange, text, "the broker stores its metadata in Khepri")


def _check_forwarding(traffic: Traffic, binding: Binding) -> Problems:
    """The second exchange may filter, so only a binding that delivers nothing is reported."""
    message = Message(binding.destination, traffic.router.get_keys(binding))
    route = traffic.route(message)
    if not route.arrivals and not route.is_conditional and (dead_end := _find_dead_end(traffic, message)):
        yield Problem(binding, f"a message from {binding.source} {dead_end[0]}", _BOUND_ELSEWHERE)


def _find_last_keepers(traffic: Traffic) -> set[Queue]:
    """Returns the temporary queues with dead letters of which no permanent queue gets a copy."""
    temporary = {queue for queue in traffic.keepers if _is_temporary(traffic.vhost, queue)}
    return {queue for group in traffic.keeper_groups if group <= temporary for queue in group}


def _is_temporary(vhost: Vhost, queue: Queue) -> bool:
    settings = vhost.settings[queue]
    return queue.auto_delete or "expires" in settings or settings.get("overflow") == "drop-head"


def _check_lifetime(traffic: Traffic, queue: Queue, *, is_last_keeper: bool) -> Problems:
    """Nobody is expected to consume a queue of dead letters continuously."""
    doubt = "" if is_last_keeper else "it always has a consumer, or its messages are disposable"
    if source := traffic.vhost.find_source(queue, "expires"):
        idle = traffic.vhost.settings[queue]["expires"]
        yield Problem(
            source, f"expires deletes {queue.name} and its messages after {idle} ms without a consumer", doubt
        )
    if queue.auto_delete:
        yield Problem(queue, f"{queue.name} is deleted with its messages when its last consumer disconnects", doubt)


def _check_limits(traffic: Traffic, queue: Queue) -> Problems:
    """Skips retention: that of streams, of dead letters, and of queues that ask for ``drop-head``."""
    vhost = traffic.vhost
    settings = vhost.settings[queue]
    if vhost.get_type(queue) == STREAM or settings.get("overflow") == "drop-head":
        return
    for key, text in _describe_limits(vhost, queue).items():
        is_retention = key == "message-ttl" and queue in traffic.keepers and settings[key] >= _SHORTEST_RETENTION
        if not is_retention and (source := vhost.find_source(queue, key)):
            yield Problem(source, text, INTENDED)


def _describe_limits(vhost: Vhost, queue: Queue) -> dict[str, str]:
    """Returns a description of each limit at which the queue drops messages."""
    settings = vhost.settings[queue]
    if "dead-letter-exchange" in settings:
        return {}
    keys = ["message-ttl", "max-age"]
    if settings.get("delivery-limit", -1) >= 0:
        keys.append("delivery-limit")
    if settings.get("overflow", "drop-head") == "drop-head":
        keys += ["max-length", "max-length-bytes"]
    text = f"{queue.name} has no dead-letter exchange, so it drops messages at its"
    return {key: f"{text} {key} of {settings[key]}" for key in keys if key in settings}
