"""What the rules of Eco²'s queue style need to know about a topology."""

from collections.abc import Iterator

from eco2._routing.keys import ANY
from eco2._routing.objects import Destination, Queue
from eco2._routing.router import DEFAULT_EXCHANGE, Arrival

from ..celery_apps import TASKS
from ..resources import UNKNOWN, Part, Resource, Stack
from .vhosts import DeclaredVhost, read_topologies

DEAD = "dlq."
ARCHIVE = "archive."
DELAY = "retry."


def list_styled(stack: Stack) -> Iterator[DeclaredVhost]:
    """Yields the vhosts that follow the style, unless their routes are unknown, which forbid-message-loss reports."""
    for topology in read_topologies(stack).values():
        unread = (*topology.unread, *(policy.origin for policy in topology.vhost.unreadable_policies))
        is_known = not topology.vhost.slow_policies and not any(resource.has_queue_style for resource in unread)
        if is_known and any(resource.has_queue_style for resource in topology.resources):
            if None in topology.location:
                UNKNOWN.record_use()
            yield topology


def list_styled_queues(stack: Stack) -> Iterator[tuple[DeclaredVhost, Queue]]:
    return ((topology, queue) for topology in list_styled(stack) for queue in topology.vhost.queues.values())


def list_work_queues(stack: Stack) -> Iterator[tuple[DeclaredVhost, Queue]]:
    """Yields the queues that are meant to be consumed: all except dead-letter, archive and delay queues."""
    for topology in list_styled(stack):
        queues = topology.vhost.queues.values()
        keepers = {keeper for queue in queues for keeper in list_keepers(topology, queue)}
        for queue in queues:
            is_auxiliary = queue.name.startswith((DEAD, ARCHIVE, DELAY)) or is_delay(get_definition(topology, queue))
            if not is_auxiliary and queue not in keepers:
                yield topology, queue


def list_policies(topology: DeclaredVhost, target: Destination) -> list[Resource]:
    """Returns the matching policies by priority. A user's policy counts only if it sets ``applyTo``."""
    policies = (policy.origin for policy in topology.vhost.list_matching_policies(target))
    return [policy for policy in policies if policy.has_queue_style or policy.get("spec.applyTo")]


def get_definition(topology: DeclaredVhost, target: Destination) -> Part:
    """Returns the definition of the target's policy. Without a policy, it is an empty part of the target."""
    holder: Resource = next(iter(list_policies(topology, target)), target.origin)
    return holder.get_part("spec.definition")


def list_keepers(topology: DeclaredVhost, queue: Queue) -> list[Queue]:
    """Returns the queues that keep a queue's dead letters. A route through an alternate exchange does not count."""
    if is_delay(get_definition(topology, queue)) or _misses_all_bindings(topology, queue):
        return []
    targets = sorted(topology.traffic.list_dead_letter_targets(queue), key=lambda target: target.name)
    return [target for target in targets if not has_copies(get_definition(topology, target))]


def _misses_all_bindings(topology: DeclaredVhost, queue: Queue) -> bool:
    message = topology.traffic.router.dead_letter(Arrival(queue, ANY))
    if not message or message.exchange == DEFAULT_EXCHANGE:
        return False
    return not any(binding.source == message.exchange for binding in topology.traffic.route(message).bindings)


def has_copies(definition: Part) -> bool:
    """Whether these are the limits of a queue of copies, which drops the oldest: the originals are kept elsewhere."""
    return definition.get("overflow") == "drop-head" and definition.get("dead-letter-exchange") is None


def is_delay(definition: Part) -> bool:
    """Whether a queue with these limits only delays messages: the default exchange returns them by their own keys."""
    return definition.get("dead-letter-exchange") == "" and definition.get("dead-letter-routing-key") is None


def is_celery(topology: DeclaredVhost) -> bool:
    tasks = topology.vhost.exchanges.get(TASKS)
    return tasks is not None and tasks.type == "topic"
