"""Finds the ways in which the broker loses a message."""

from .causes import Cause
from .dead_ends import list_dead_ends
from .full_queues import find_overflows
from .ignored import INTENDED
from .keepers import find_keepers
from .objects import Destination, Problem, Problems, Queue, format_names
from .settings import CLASSIC, LENGTHS, STREAM
from .traffic import Traffic
from .unused_routes import find_unused_routes
from .vhost import VhostModel

CHECKED_BY_HAND = "you have checked them yourself"
SIMPLIFY = "Simplify the pattern, for example by removing a repetition inside a repetition"
SHORTEST_RETENTION = 3_600_000
"""A shorter TTL on a queue of dead letters suggests a retry delay."""


def find_losses(traffic: Traffic) -> Problems:
    vhost = traffic.vhost
    dead_ends = list_dead_ends(traffic)
    yield from dead_ends
    yield from find_unused_routes(traffic, dead_ends)
    keepers = find_keepers(traffic)
    last_keepers = _find_last_keepers(traffic) & keepers
    for queue in vhost.queues.values():
        yield from _check_lifetime(vhost, queue, is_last_keeper=queue in last_keepers)
        yield from _check_limits(vhost, queue, is_keeper=queue in keepers, is_last_keeper=queue in last_keepers)
    yield from find_overflows(traffic)
    yield from _find_transient_exchanges(vhost)
    yield from _find_unchecked(traffic)


def list_discards(vhost: VhostModel, target: Destination) -> dict[str, str]:
    """Describes what a queue or an exchange is configured to drop, by cause. limit_changes.py compares the limits."""
    settings = vhost.settings[target]
    if not isinstance(target, Queue):
        text = f"{target.name} drops a message that matches no binding"
        is_kept = settings.get("alternate-exchange") or target.name in vhost.unrouted
        return {} if is_kept or vhost.is_unused(target) else {"unroutable": text}
    if "dead-letter-exchange" not in settings:
        return dict.fromkeys(("rejection", "failure"), f"{target.name} drops a rejected message")
    if settings.get("dead-letter-strategy") != "at-least-once":
        return {"failure": f"{target.name} can lose dead letters when a broker fails"}
    return {}


def _find_transient_exchanges(vhost: VhostModel) -> Problems:
    for exchange in vhost.exchanges.values():
        if not exchange.durable and exchange.name in vhost.bindings and not vhost.behaviour.requires_khepri:
            text = f"{exchange.name} is not durable, so a restart can delete it with its bindings"
            doubt = "the broker stores its metadata in Khepri"
            yield Problem(Cause.TRANSIENT_EXCHANGE, exchange, text, doubt, root="durable")


def _find_unchecked(traffic: Traffic) -> Problems:
    for policy in traffic.vhost.unreadable_policies:
        text = "its routes were not checked, because its pattern has an unsupported syntax"
        yield Problem(Cause.NOT_CHECKED, policy, text, CHECKED_BY_HAND)
    for policy, targets in traffic.vhost.slow_policies.items():
        names = format_names([target.name for target in targets])
        text = f"its routes were not checked, because its pattern takes too long on {names}"
        yield Problem(Cause.NOT_CHECKED, policy, text, CHECKED_BY_HAND, own_fix=SIMPLIFY)
    for exchange in traffic.router.list_incomplete_exchanges():
        text = f"{exchange.name} has too many overlapping patterns, so some keys that match several were not followed"
        subject = traffic.vhost.get_subject(exchange.name)
        yield Problem(Cause.NOT_CHECKED, subject, text, CHECKED_BY_HAND, root="overlaps", target=exchange.name)


def _find_last_keepers(traffic: Traffic) -> set[Queue]:
    """Returns the temporary queues with dead letters of which no permanent queue gets a copy."""
    temporary = {queue for queue in traffic.possible_keepers if _is_temporary(traffic.vhost, queue)}
    return {queue for group in traffic.keeper_groups if group <= temporary for queue in group}


def _is_temporary(vhost: VhostModel, queue: Queue) -> bool:
    settings = vhost.settings[queue]
    return queue.auto_delete or "expires" in settings or settings.get("overflow") == "drop-head"


def _check_lifetime(vhost: VhostModel, queue: Queue, *, is_last_keeper: bool) -> Problems:
    """Nobody is expected to consume a queue of dead letters continuously."""
    doubt = "" if is_last_keeper else "it always has a consumer, or its messages are disposable"
    if source := vhost.find_source(queue, "expires"):
        idle = vhost.settings[queue]["expires"]
        text = f"expires deletes {queue.name} and its messages after {idle} ms without a consumer"
        fix = "" if source is queue else "Remove expires from the policy"
        yield Problem(Cause.TEMPORARY_QUEUE, source, text, doubt, root="expires", target=queue.name, own_fix=fix)
    if queue.auto_delete:
        text = f"{queue.name} is deleted with its messages when its last consumer disconnects"
        yield Problem(Cause.TEMPORARY_QUEUE, queue, text, doubt, root="auto-delete")
    elif not queue.durable and vhost.get_type(queue) == CLASSIC:
        text = f"{queue.name} is not durable, so a restart of the broker deletes its messages"
        yield Problem(Cause.TRANSIENT_QUEUE, queue, text, queue.durability_doubt or INTENDED, root="durable")


def _check_limits(vhost: VhostModel, queue: Queue, *, is_keeper: bool, is_last_keeper: bool) -> Problems:
    """Skips the retention of streams and of dead letters. ``find_overflows`` checks lengths."""
    settings = vhost.settings[queue]
    has_copies = settings.get("overflow") == "drop-head" and is_keeper and not is_last_keeper
    if vhost.get_type(queue) == STREAM:
        return
    for key, text in _describe_limits(vhost, queue).items():
        source = vhost.find_source(queue, key)
        is_retention = key == "message-ttl" and is_keeper and settings[key] >= SHORTEST_RETENTION
        if not source:
            yield from _check_default_limit(vhost, queue, is_keeper=is_keeper)
        elif key not in LENGTHS and not is_retention and not (has_copies and key == "delivery-limit"):
            # Without its own delivery limit, a queue has the default one.
            fix = Cause.DEFAULT_DELIVERY_LIMIT.fix if key == "delivery-limit" else ""
            yield Problem(Cause.DROPPED_AT_LIMIT, source, text, INTENDED, root=key, target=queue.name, own_fix=fix)


def _check_default_limit(vhost: VhostModel, queue: Queue, *, is_keeper: bool) -> Problems:
    """Skips a queue whose policy is unread, or has a dead-letter exchange but is ignored. Other checks report those."""
    policies = vhost.list_matching_policies(queue)
    if not vhost.is_complete or (policies and "dead-letter-exchange" in policies[0].definition):
        return
    limit = vhost.settings[queue]["delivery-limit"]
    effect = f"has no dead-letter exchange, so it drops a message after {limit} redeliveries, the default limit"
    if is_keeper and vhost.behaviour.counts_every_requeue:
        effect += ". Before RabbitMQ 4.3, each look at a dead letter in the management UI counts as one"
    text = f"the quorum queue {queue.name} {effect}"
    yield Problem(Cause.DEFAULT_DELIVERY_LIMIT, queue, text, INTENDED, root="delivery-limit")


def _describe_limits(vhost: VhostModel, queue: Queue) -> dict[str, str]:
    """Returns a description of each limit at which the queue drops messages."""
    if "dead-letter-exchange" in vhost.settings[queue]:
        return {}
    text = f"{queue.name} has no dead-letter exchange, so it drops messages at its"
    return {key: f"{text} {key} of {limit}" for key, limit in vhost.list_limits(queue).items()}
