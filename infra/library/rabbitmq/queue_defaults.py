"""Turns the short form of a ``Vhost``'s queues into plain exchanges, queues, bindings and policies.

Each queue gets fanout exchanges of its own. A message therefore keeps its routing key through retries and replays,
reaches no other queue a second time, and needs no permission for the default exchange, which leads to every queue.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

import pulumi

from eco2._routing.series import NEWEST
from eco2._routing.versions import Version

from ..engine.checks import check_integer, check_strings, check_type, parse_duration
from ..engine.errors import SettingsError, warn_once
from ..engine.inputs import derive, when_known
from .checks import check_policy, check_queue
from .dead_letters import QUORUM_LIMITS, SIZE_LIMIT, UNLIMITED_DELIVERIES, dead_letter_queue
from .definitions import Binding, Definitions, Exchange, Policy, Queue, exactly
from .model import QUEUE_TARGETS, find_policy, is_for_one_name, list_policy_targets
from .redelivery import build_redelivery_keys, check_redelivery_delay, to_milliseconds

_PRIORITY = 100
"""In a shared vhost, a queue's own policy must win against the broad policies of others."""
_DEAD_LETTER_EXCHANGE = "dead-letter-exchange"

_Part = Exchange | Queue | Binding | Policy
Limits = Mapping[str, pulumi.Input[str | int]]


def retry_queue(queue: str) -> str:
    return f"retry.{queue}"


def inbound_exchange(queue: str) -> str:
    return f"to.{queue}"


def policy_name(queue: str) -> str:
    return f"queue.{queue}"


def is_work_queue(queue: Queue) -> bool:
    return queue.defaults and queue.type != "stream"


def has_dead_letter_queue(queue: Queue) -> bool:
    has_own_route = _DEAD_LETTER_EXCHANGE in queue.policy or f"x-{_DEAD_LETTER_EXCHANGE}" in queue.arguments
    return is_work_queue(queue) and not has_own_route


def check_short_form(given: Definitions, version: Version | None) -> None:
    for name, kind in (("exchanges", Exchange), ("queues", Queue), ("bindings", Binding), ("policies", Policy)):
        for item in getattr(given, name):
            check_type(f"Each of a Vhost's {name}", item, kind)
    topics = {"amq.topic", *(exchange.name for exchange in given.exchanges if exchange.type == "topic")}
    for queue in given.queues:
        check_queue(_without_short_form(queue))
        _check_queue_options(queue)
        check_redelivery_delay(queue, version)
        _check_own_policies(queue)
        _check_topic_keys(queue, topics)
    for policy in given.policies:
        check_policy(policy)
    _check_competing_policies(given, version)


def _check_queue_options(queue: Queue) -> None:
    subject = f"the queue {queue.name!r}"
    check_type(f"The bindings of {subject}", queue.bindings, dict)
    for keys in queue.bindings.values():
        check_strings(f"The routing keys of {subject}", keys)
    if queue.delivery_limit is not None:
        check_integer(f"The delivery_limit of {subject}", queue.delivery_limit, -1)
        if queue.type != "quorum":
            raise SettingsError(f"The delivery_limit of {subject} needs a quorum queue, but its type is {queue.type}.")
    if queue.retry_after:
        when_known(parse_duration)(f"The retry_after of {subject}", queue.retry_after)
        if queue.type == "stream":
            raise SettingsError(f"The stream {queue.name!r} cannot have retry_after: every reader would get the retry.")


def _check_own_policies(queue: Queue) -> None:
    check_type(f"The dead_letter_policy of the queue {queue.name!r}", queue.dead_letter_policy, dict)
    if queue.dead_letter_policy and not has_dead_letter_queue(queue):
        raise SettingsError(f"The queue {queue.name!r} gets no dead-letter queue: remove its dead_letter_policy.")
    for argument, queue_type in (("policy", queue.type), ("dead_letter_policy", "quorum")):
        if keys := NEWEST.find_unsupported(getattr(queue, argument), queue_type):
            raise SettingsError(
                f"Remove {', '.join(keys)} from the {argument} of the queue {queue.name!r}. A {queue_type} queue does "
                "not support that, and would ignore its whole policy, with all of its limits."
            )


def _check_topic_keys(queue: Queue, topics: set[str]) -> None:
    for exchange, keys in queue.bindings.items():
        if exchange in topics and not keys:
            raise SettingsError(
                f"The queue {queue.name!r} needs a routing key for the topic exchange {exchange!r}. "
                'To receive every message, pass ["#"].'
            )


def _check_competing_policies(given: Definitions, version: Version | None) -> None:
    """RabbitMQ does not merge policies, so a second one either removes the queue's limits or has no effect."""
    remedy = (
        "Move its keys to Queue(policy=...) or Queue(dead_letter_policy=...), narrow its pattern, or pass "
        "Queue(defaults=False)."
    )
    queues = [limited for queue in given.queues for limited in _list_limited_queues(queue, version)]
    for other, limited in list_policy_targets(Definitions(vhost=given.vhost, queues=queues, policies=given.policies)):
        if not find_policy([other], limited):
            continue
        if other.priority >= _PRIORITY:
            raise SettingsError(f"The policy {other.name!r} would replace that of the queue {limited.name!r}. {remedy}")
        if is_for_one_name(other):
            raise SettingsError(f"The policy {other.name!r} has no effect on the queue {limited.name!r}. {remedy}")
        warn_once(
            f"The policy {other.name!r} has no effect on the queues that have their own, which include dead-letter "
            f"and retry queues. {remedy}"
        )


def _list_limited_queues(queue: Queue, version: Version | None) -> Iterator[Queue]:
    if _build_limits(queue, version):
        yield queue
    if has_dead_letter_queue(queue):
        yield Queue(name=dead_letter_queue(queue.name))
    if queue.retry_after:
        yield Queue(name=retry_queue(queue.name))


def expand_queues(given: Definitions, version: Version | None) -> Definitions:
    """``version`` is that of the broker, if it is known."""
    parts = [part for queue in given.queues for part in _expand_queue(queue, version)]
    return Definitions(
        vhost=given.vhost,
        exchanges=[*given.exchanges, *(part for part in parts if isinstance(part, Exchange))],
        queues=[part for part in parts if isinstance(part, Queue)],
        bindings=[*given.bindings, *(part for part in parts if isinstance(part, Binding))],
        policies=[*given.policies, *(part for part in parts if isinstance(part, Policy))],
    )


def _expand_queue(queue: Queue, version: Version | None) -> Iterator[_Part]:
    yield _without_short_form(queue)
    for exchange, keys in queue.bindings.items():
        for key in keys or [""]:
            yield Binding(exchange=exchange, queue=queue.name, routing_key=key)
    if limits := _build_limits(queue, version):
        yield _build_policy(queue, limits)
    if queue.defaults or queue.retry_after:
        yield from _build_fanout(inbound_exchange(queue.name), queue.name)
    if has_dead_letter_queue(queue):
        yield from _build_side_queue(dead_letter_queue(queue.name), _build_dead_letter_limits(queue, limits))
    if queue.retry_after:
        delay = derive(to_milliseconds, queue.retry_after)
        limits = {**QUORUM_LIMITS, "message-ttl": delay, _DEAD_LETTER_EXCHANGE: inbound_exchange(queue.name)}
        yield from _build_side_queue(retry_queue(queue.name), limits)


def _without_short_form(queue: Queue) -> Queue:
    return replace(
        queue, bindings={}, delivery_limit=None, redelivery_delay="", retry_after="", policy={}, dead_letter_policy={}
    )


def _build_limits(queue: Queue, version: Version | None) -> Limits:
    chosen = {} if queue.delivery_limit is None else {"delivery-limit": queue.delivery_limit}
    return {**_build_default_limits(queue), **chosen, **build_redelivery_keys(queue, version), **queue.policy}


def _build_dead_letter_limits(queue: Queue, limits: Limits) -> Limits:
    """Limits the size only if ``queue`` keeps the dead letters that a full dead-letter queue refuses."""
    keeps_refused = all(
        set(list_values(queue, limits, key)) == {QUORUM_LIMITS[key]} for key in ("overflow", "dead-letter-strategy")
    )
    size = SIZE_LIMIT if keeps_refused else {}
    return {**UNLIMITED_DELIVERIES, **size, **queue.dead_letter_policy}


def list_values(queue: Queue, limits: Limits, key: str) -> list[pulumi.Input[str | int]]:
    """Returns the values that a setting has in the queue's policy and in its arguments."""
    return [value for value in (limits.get(key), queue.arguments.get(f"x-{key}")) if value is not None]


def _build_default_limits(queue: Queue) -> Limits:
    if not is_work_queue(queue):
        return {}
    limits = dict(QUORUM_LIMITS if queue.type == "quorum" else SIZE_LIMIT)
    if has_dead_letter_queue(queue):
        limits[_DEAD_LETTER_EXCHANGE] = dead_letter_queue(queue.name)
    if "drop-head" in (queue.policy.get("overflow"), queue.arguments.get("x-overflow")):
        # RabbitMQ supports at-least-once dead-lettering only with reject-publish.
        limits.pop("dead-letter-strategy", None)
    # RabbitMQ would use the lower of a default and an argument.
    return {key: value for key, value in limits.items() if f"x-{key}" not in queue.arguments}


def _build_side_queue(name: str, limits: Limits) -> Iterator[_Part]:
    """Yields a quorum queue, its policy, and an exchange of the same name that leads to it."""
    queue = Queue(name=name)
    yield queue
    yield _build_policy(queue, limits)
    yield from _build_fanout(name, name)


def _build_fanout(exchange: str, queue: str) -> Iterator[_Part]:
    yield Exchange(name=exchange, type="fanout")
    yield Binding(exchange=exchange, queue=queue)


def _build_policy(queue: Queue, limits: Limits) -> Policy:
    return Policy(
        name=policy_name(queue.name),
        pattern=exactly(queue.name),
        apply_to=QUEUE_TARGETS[queue.type],
        definition=limits,
        priority=_PRIORITY,
    )
