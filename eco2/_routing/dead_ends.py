"""Finds the dead letters and forwarded messages that reach no queue."""

from typing import NamedTuple

from .causes import Cause
from .keys import ANY, Keys, format_keys, has_wildcard
from .names import get_topic, has_failure_name
from .objects import Binding, Declared, Exchange, Problem, Problems, Queue
from .refusals import CORRECT_NAME, DECLARED_ELSEWHERE, can_declare
from .router import DEFAULT_EXCHANGE, Arrival, Message, Route
from .traffic import Traffic
from .vhost import BUILT_IN, VhostModel

_BOUND_ELSEWHERE = "another stack or a client adds a binding"
_OTHER_KEYS = "publishers use only keys that do match"
_SHOVEL_RUNS = "the shovel reads that key, and is always connected"
_ADDRESSED_BY_NAME = "publishers address the queue by name, or a client binds it"
_NAME_A_QUEUE = "Set dead-letter-routing-key to the name of a queue"
_MOST_STOPS = 3


class DeadEnd(NamedTuple):
    cause: Cause
    root: str
    """The exchange or queue that is missing, or that lacks a binding."""
    path: str
    doubt: str
    fix: str = ""

    def to_problem(self, subject: Declared, message: str, target: str = "", doubt: str = "") -> Problem:
        text = f"{message} {self.path}"
        return Problem(self.cause, subject, text, self.doubt or doubt, root=self.root, target=target, own_fix=self.fix)


def list_dead_ends(traffic: Traffic) -> list[Problem]:
    vhost = traffic.vhost
    problems = list(_check_all_dead_letters(traffic))
    for exchange in vhost.exchanges.values():
        problems += _check_alternate(traffic, exchange)
    for binding in vhost.list_objects(Binding):
        if not binding.to_queue and binding.destination in vhost.exchanges:
            problems += _check_forwarding(traffic, binding)
    reported = {problem.root for problem in problems}
    return [*problems, *(problem for problem in _find_unbound(traffic) if problem.name not in reported)]


def _check_all_dead_letters(traffic: Traffic) -> Problems:
    """Reports an overlap of patterns only if it adds something to what is known about its queue."""
    reported: set[tuple[Queue, str]] = set()
    for arrival in sorted(traffic.dead_letters, key=lambda arrival: traffic.is_overlap(arrival.keys)):
        for problem in _check_dead_letters(traffic, arrival):
            if (arrival.queue, problem.doubt) not in reported or not traffic.is_overlap(arrival.keys):
                reported.add((arrival.queue, problem.doubt))
                yield problem


def _check_dead_letters(traffic: Traffic, arrival: Arrival) -> Problems:
    queue = arrival.queue
    message = traffic.dead_letters[arrival]
    # In a shared retry queue, the key is by design the name of the queue to return to.
    if message == (DEFAULT_EXCHANGE, ANY) and traffic.has_ttl(queue):
        return
    if (dead_end := find_dead_end(traffic, message)) and not _is_delay_level(traffic, queue, message):
        event = "rejected or expired" if traffic.has_ttl(queue) else "rejected"
        source = traffic.vhost.find_source(queue, "dead-letter-exchange") or queue
        doubt = _OTHER_KEYS if traffic.has_guessed_key(arrival) else ""
        yield dead_end.to_problem(source, f"a message {event} in {queue.name}", queue.name, doubt)


def _is_delay_level(traffic: Traffic, queue: Queue, message: Message) -> bool:
    """Recognises a cascade in which the key selects or skips the next delay. Only its last level is reported."""
    bindings = traffic.vhost.bindings.get(message.exchange, [])
    if not traffic.has_ttl(queue) or len(bindings) != 2:
        return False
    skip, select = sorted(bindings, key=lambda binding: binding.to_queue)
    delay = traffic.vhost.queues.get(select.destination)
    if skip.to_queue or not select.to_queue or not delay or not traffic.has_ttl(delay):
        return False
    rejoins = traffic.vhost.settings[delay].get("dead-letter-exchange") == skip.destination
    return rejoins and delay is not queue and delay in traffic.receivers[message]


def _check_alternate(traffic: Traffic, exchange: Exchange) -> Problems:
    vhost = traffic.vhost
    alternate = vhost.settings[exchange].get("alternate-exchange")
    if alternate and not vhost.is_unused(exchange) and (dead_end := find_dead_end(traffic, Message(alternate, ANY))):
        source = vhost.find_source(exchange, "alternate-exchange") or exchange
        yield dead_end.to_problem(source, f"a message that {exchange.name} cannot route", exchange.name)


def _check_forwarding(traffic: Traffic, binding: Binding) -> Problems:
    """The second exchange may filter, so only a binding that delivers nothing is reported."""
    message = Message(binding.destination, traffic.router.get_keys(binding))
    route = traffic.route(message)
    if not route.arrivals and not route.is_conditional and (dead_end := find_dead_end(traffic, message)):
        yield dead_end.to_problem(binding, f"a message from {binding.source}", doubt=_BOUND_ELSEWHERE)


def _find_unbound(traffic: Traffic) -> Problems:
    """Reports an exchange without bindings, and one that lacks a binding to the queue of its name.

    A fanout exchange often serves only temporary subscribers, so it is reported only if a queue seems to wait for it.
    """
    vhost = traffic.vhost
    unreached = _list_unreached_queues(traffic)
    unreached_by_topic = {get_topic(name): name for name in unreached}
    by_topic = {get_topic(name): name for name in vhost.queues if not has_failure_name(name)}
    for name, exchange in vhost.exchanges.items():
        if name in BUILT_IN or name in vhost.shovel_sources:
            continue
        topic = get_topic(name)
        if name in vhost.bindings or vhost.settings[exchange].get("alternate-exchange"):
            if topic and topic in unreached_by_topic and not has_failure_name(name):
                text = f"no message from {name} reaches the queue {unreached_by_topic[topic]}, which has no binding"
                fix = "Bind the queue"
                yield Problem(Cause.NO_ROUTE, exchange, text, _ADDRESSED_BY_NAME, root="unbound queue", own_fix=fix)
            continue
        text = f"{name} has no binding, so it drops every message"
        fix = "Bind a queue to the exchange, or remove the exchange"
        if exchange.type != "fanout":
            yield Problem(Cause.NO_ROUTE, exchange, text, _BOUND_ELSEWHERE, root="no binding", own_fix=fix)
        elif waiting := by_topic.get(topic) or next(iter(unreached), ""):
            text += f", and none reaches the queue {waiting}"
            yield Problem(Cause.NO_ROUTE, exchange, text, _BOUND_ELSEWHERE, root="no binding", own_fix=fix)


def _list_unreached_queues(traffic: Traffic) -> list[str]:
    """Returns the queues to which no route leads, except for those that clients usually address by name."""
    vhost = traffic.vhost
    reached = {binding.destination for binding in vhost.list_objects(Binding) if binding.to_queue}
    by_name = (queues for message, queues in traffic.receivers.items() if message.exchange == DEFAULT_EXCHANGE)
    reached |= {queue.name for queues in by_name for queue in queues}
    return [
        name
        for name, queue in vhost.queues.items()
        if name not in reached and not has_failure_name(name)
        if not (traffic.has_ttl(queue) and "dead-letter-exchange" in vhost.settings[queue])
    ]


def find_dead_end(traffic: Traffic, message: Message) -> DeadEnd | None:
    route = traffic.route(message)
    parts = (Message(message.exchange, keys) for keys in (message.keys, *route.diverted))
    if all(traffic.route(sample).arrivals for part in parts for sample in part.list_samples()):
        return _find_diversion_by_headers(traffic.vhost, route) if route.is_conditional else None
    if any(name in traffic.vhost.existing for name in route.missing_exchanges):
        return None
    return _explain_dead_end(traffic.vhost, message, route)


def _find_diversion_by_headers(vhost: VhostModel, route: Route) -> DeadEnd | None:
    """A message whose headers match a binding misses the alternate exchange, and the model does not follow it."""
    for exchange in (vhost.exchanges[name] for name in route.exchanges):
        if exchange.routing_type != "headers" or "alternate-exchange" not in vhost.settings[exchange]:
            continue
        for binding in vhost.bindings.get(exchange.name, ()):
            queue = vhost.queues.get(binding.destination) if binding.to_queue else None
            if binding.conditions and (not queue or "dead-letter-exchange" in vhost.settings[queue]):
                path = f"goes to {exchange.name}, where its headers can send it on through {binding.destination}"
                return DeadEnd(Cause.NO_ROUTE, exchange.name, path, "that route ends in a queue that keeps it")
    return None


def _explain_dead_end(vhost: VhostModel, message: Message, route: Route) -> DeadEnd:
    stops = list(dict.fromkeys(route.exchanges))
    root = message.exchange or "amq.default"
    path = f"goes to {_describe_stops(stops)} with {_describe_keys(message.keys)}"
    if route.arrivals or route.is_incomplete:
        fix = _NAME_A_QUEUE if message.exchange == DEFAULT_EXCHANGE else ""
        return DeadEnd(Cause.NO_ROUTE, root, f"{path}, which reaches a queue only for some keys", _OTHER_KEYS, fix)
    if route.is_conditional:
        path += ", where its headers or a plugin decide"
        return DeadEnd(Cause.NO_ROUTE, root, path, "every message matches a binding")
    if missing := [*route.missing_exchanges, *route.missing_queues]:
        cause = Cause.MISSING_EXCHANGE if route.missing_exchanges else Cause.MISSING_QUEUE
        path = f"goes to {_describe_stops([*stops[:1], missing[0]])}, which is not declared"
        doubt = DECLARED_ELSEWHERE if any(map(vhost.may_be_external, missing)) else ""
        return DeadEnd(cause, missing[0], path, doubt, "" if can_declare(missing[0]) else CORRECT_NAME)
    if message.exchange == DEFAULT_EXCHANGE:
        name = format_keys(message.keys)
        doubt = DECLARED_ELSEWHERE if vhost.may_be_external(name) else ""
        fix = "" if can_declare(name) and not has_wildcard(message.keys) else _NAME_A_QUEUE
        return DeadEnd(Cause.MISSING_QUEUE, name, f"{path}, which is not the name of a queue", doubt, fix)
    if any(name in vhost.shovel_sources for name in stops):
        return DeadEnd(Cause.NO_ROUTE, root, f"{path}, where only a shovel can get it", _SHOVEL_RUNS)
    is_shared = any(vhost.may_be_external(name) for name in stops if name in BUILT_IN or name not in vhost.bindings)
    is_shared |= any(name in vhost.bound_elsewhere for name in stops)
    fix = "" if any(name in vhost.bindings for name in stops) else "Bind a queue that matches these messages"
    doubt = _BOUND_ELSEWHERE if is_shared else ""
    return DeadEnd(Cause.NO_ROUTE, root, f"{path}, which matches no binding", doubt, fix)


def _describe_stops(exchanges: list[str]) -> str:
    first, *others = exchanges or ["the default exchange"]
    if len(others) > _MOST_STOPS:
        return f"{first} and on to {len(others)} other exchanges"
    return f"{first} and on to {', '.join(others)}" if others else first


def _describe_keys(keys: Keys) -> str:
    if keys == ANY:
        return "the publisher's key"
    return f"the key {format_keys(keys)}" if keys else "an empty key"
