"""Finds the messages that are lost because a queue is full.

With ``reject-publish``, a publisher learns that a full queue has refused its message. The queue that sends a dead
letter does not, unless it dead-letters at least once. A full classic queue then drops the dead letter, whereas a quorum
queue accepts it beyond its limit.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence

from .causes import Cause
from .objects import Problem, Problems, Queue, format_names
from .router import Message
from .settings import CLASSIC, LENGTHS, STREAM
from .traffic import Traffic
from .vhost import VhostModel

_CAN_REFUSE = "Add a dead-letter exchange, remove the limit, or set overflow to reject-publish"
_DROPS_OLDEST = "that is intended, which you can state with overflow: drop-head"


def find_overflows(traffic: Traffic) -> Problems:
    vhost = traffic.vhost
    limits = {queue: key for queue in vhost.queues.values() for key in LENGTHS if key in vhost.settings[queue]}
    senders = _find_unconfirmed_senders(traffic, {queue for queue in limits if vhost.get_type(queue) == CLASSIC})
    for queue, key in limits.items():
        if vhost.get_type(queue) != STREAM:
            yield from _check_queue(vhost, queue, key, senders.get(queue, ()))


def _find_unconfirmed_senders(traffic: Traffic, targets: set[Queue]) -> Mapping[Queue, list[str]]:
    """Returns a few of the queues that send dead letters to each target, and that would not notice a refusal."""
    senders: dict[Message, dict[str, None]] = defaultdict(dict)
    for (queue, _), message in traffic.dead_letters.items() if targets else ():
        if not traffic.vhost.confirms_dead_letters(queue):
            senders[message][queue.name] = None
    found: dict[Queue, list[str]] = {}
    for message, names in senders.items():
        for target in targets & traffic.router.list_possible_receivers(message):
            found.setdefault(target, list(names))
    return found


def _check_queue(vhost: VhostModel, queue: Queue, key: str, senders: Sequence[str]) -> Problems:
    settings = vhost.settings[queue]
    overflow = vhost.get_overflow(queue)
    source = vhost.find_source(queue, key) or queue
    limit = f"its {key} of {settings[key]}"
    if "dead-letter-exchange" in settings and overflow != "reject-publish":
        return
    if overflow != "drop-head" and senders:
        text = f"the classic queue {queue.name} refuses dead letters from {format_names(senders)} at {limit}"
        doubt = "it never fills up, or these messages are disposable"
        yield Problem(
            Cause.REFUSED_DEAD_LETTER, source, f"{text}, and they are lost", doubt, root="length", target=queue.name
        )
    elif overflow == "drop-head" and settings.get("overflow") != "drop-head":
        text = f"{queue.name} has no dead-letter exchange, so it drops messages at {limit}"
        fix = "" if senders else _CAN_REFUSE
        yield Problem(
            Cause.DROPPED_WHEN_FULL, source, text, _DROPS_OLDEST, root="length", target=queue.name, own_fix=fix
        )
