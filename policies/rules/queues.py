"""Rules for Eco²'s queue style. Other designs can be sound too: routing.py has the rules for every topology."""

import re
from dataclasses import replace
from typing import Any

from eco2._routing.keys import ANY
from eco2._routing.objects import Binding, Exchange
from eco2._routing.router import Message
from eco2._routing.settings import CLASSIC

from ..celery_apps import TASKS
from ..resources import Resource, Stack, known_or_none
from ..rule import Setting, Violations, is_named, rule
from ..topology.specs import omits_durable
from ..topology.style import (
    ARCHIVE,
    DEAD,
    DELAY,
    get_definition,
    has_copies,
    is_celery,
    is_delay,
    list_keepers,
    list_policies,
    list_styled,
    list_styled_queues,
    list_work_queues,
)
from ..topology.vhosts import DeclaredVhost, read_topologies

EXACT = re.compile(r"\^((?:[A-Za-z0-9_]|\\[^A-Za-z0-9])+)\$")
"""A pattern for one name: anchored, and every character that could mean something else is escaped."""
MILLISECONDS_A_DAY = 86_400_000
_TRANSIENT = "it is not durable, so a restart of the broker deletes its messages"
_DURABILITY_OMITTED = (
    "spec.durable is not set, so the topology operator's release decides whether a restart deletes the queue. "
    "Set it to true. An existing queue is unaffected if it is durable, as with the webhook of release 1.20"
)

TOPOLOGY = "Change it where you declare the queue, exchange or policy"


def queue_name(queue: Resource) -> str:
    return str(queue.get("spec.name") or queue.object_name)


def pattern_matches(pattern: Any, name: str) -> bool:
    """Matches as RabbitMQ does: the pattern may occur anywhere in the name."""
    try:
        return re.search(str(pattern), name) is not None
    except re.error:
        return False


@rule(
    remedy="Add the vhost to the setting vhosts in policies/<stack>.json",
    vhosts=Setting([], "further vhosts that follow the style, as patterns"),
)
def enforce_queue_style(stack: Stack, vhosts: list[str]) -> Violations:
    """The style rules apply to Eco²'s own vhost, to that of each `CeleryApp`, and to the listed vhosts."""
    # The analyzer applies the setting to each resource.
    yield from ()


def advise_on_classic_queues(stack: Stack) -> Violations:
    """Yields one notice for each vhost with classic queues, unless there is no second broker to replicate to."""
    for topology in read_topologies(stack).values():
        vhost = topology.vhost
        classic = [queue for queue in vhost.queues.values() if vhost.get_type(queue) == CLASSIC]
        is_single = topology.broker and known_or_none(topology.broker.get("spec.replicas", 1)) == 1
        if classic and not is_single and not classic[0].origin.has_queue_style:
            text = f"a classic queue is lost with its broker's volume. Queues without a replicated type: {len(classic)}"
            yield replace(classic[0].origin.make_violation("spec.type", "quorum"), text=text, is_notice=True)


@rule(
    "Queue",
    remedy="A queue's type and durability cannot be changed: delete the queue and declare it again",
    stack_check=advise_on_classic_queues,
)
def require_quorum_queues(queue: Resource) -> Violations:
    """Every permanent queue is durable. The style requires quorum queues; other classic queues get an advisory."""
    if queue.has_queue_style:
        yield from queue.must_be("spec.type", "quorum")
    elif queue.get("spec.autoDelete"):
        return
    if omits_durable(queue):
        yield replace(queue.make_violation("spec.durable", "true"), text=_DURABILITY_OMITTED)
    else:
        # A Vhost's queue is transient only if someone has asked for that.
        is_chosen = queue.is_in_vhost_component and not queue.has_queue_style
        for violation in queue.must_be("spec.durable", True):
            yield replace(violation, text=_TRANSIENT, is_notice=True) if is_chosen else violation


@rule("Queue", remedy="Move the arguments to the queue's Policy", is_style=True)
def forbid_queue_arguments(queue: Resource) -> Violations:
    """Queues have no arguments, because those can never be changed. Use a Policy instead."""
    if queue.get("spec.arguments"):
        yield queue.make_violation("spec.arguments", "none")


@rule("Policy", remedy=TOPOLOGY, is_style=True)
def require_exact_policy_patterns(policy: Resource) -> Violations:
    """Every RabbitMQ policy matches exactly one name. A wider pattern would also match the dead-letter queue."""
    if not EXACT.fullmatch(str(policy.get("spec.pattern", ""))):
        yield policy.make_violation(
            "spec.pattern", "one name, anchored by ^ and $, with its dots and other special characters escaped"
        )


@rule(remedy=TOPOLOGY, is_style=True)
def require_one_policy_per_queue(stack: Stack) -> Violations:
    """Each queue has exactly one policy: the broker applies only one, and without one a queue has no limits."""
    for topology, queue in list_styled_queues(stack):
        found = list_policies(topology, queue)
        if len(found) != 1:
            names = ", ".join(policy.object_name for policy in found)
            yield queue.origin.make_violation("spec.name", "one", f"{queue.name} with {len(found)} policies {names}")


@rule(
    remedy=TOPOLOGY,
    is_style=True,
    without_dead_letters=Setting(["scan.dead"], "queues of copies, whose originals are kept elsewhere"),
    without_ttl=Setting(["celery"], "queues that need no TTL, besides those of a `CeleryApp`"),
)
def require_work_queue_limits(stack: Stack, without_dead_letters: list[str], without_ttl: list[str]) -> Violations:
    """Every work queue has a dead-letter route, a delivery limit and a TTL, so that no message stays in it forever."""
    for topology, queue in list_work_queues(stack):
        name = queue.name
        definition = get_definition(topology, queue)
        needed = {
            "dead-letter-exchange": not has_copies(definition) and not is_named(name, without_dead_letters),
            "delivery-limit": True,
            "message-ttl": not is_named(name, without_ttl) and not is_celery(topology),
        }
        for key, is_needed in needed.items():
            if is_needed and definition.get(key) in (None, 0):
                yield definition.make_violation(key, f"one, for the work queue {name}")
        if isinstance(limit := definition.get("delivery-limit"), int) and limit < 0:
            yield definition.make_violation("delivery-limit", "a limit")


@rule(remedy=TOPOLOGY, is_style=True)
def require_dead_letter_queues(stack: Stack) -> Violations:
    """Every dead-letter route ends in a bound queue, which keeps messages longer than the queue that they come from."""
    for topology, queue in list_styled_queues(stack):
        route = get_definition(topology, queue)
        keepers = list_keepers(topology, queue)
        exchange = route.get("dead-letter-exchange")
        if isinstance(exchange, str) and not is_delay(route) and not keepers:
            wanted = f"a key by which {exchange or 'the default exchange'} leads to a dead-letter queue that exists"
            yield route.make_violation("dead-letter-routing-key", wanted)
        for keeper in keepers:
            kept = get_definition(topology, keeper)
            ttl = route.get("message-ttl")
            if isinstance(ttl, int) and isinstance(kept.get("message-ttl"), int) and kept.get("message-ttl") <= ttl:
                yield kept.make_violation(
                    "message-ttl", f"more than the {ttl} ms of the queue whose dead letters it keeps"
                )


@rule("Policy", remedy=TOPOLOGY, is_style=True)
def require_safe_dead_lettering(policy: Resource) -> Violations:
    """Dead letters are transferred at least once: otherwise the loss of a broker loses them."""
    definition = policy.get_part("spec.definition")
    if definition.get("dead-letter-exchange") is not None:
        yield from definition.must_have({"dead-letter-strategy": ("at-least-once",), "overflow": ("reject-publish",)})
        if not (definition.get("max-length-bytes") or definition.get("max-length")):
            yield definition.make_violation("max-length-bytes", "a length at which publishers are refused")


@rule(
    remedy=TOPOLOGY,
    is_style=True,
    archive_days=Setting(30, "days that an archive keeps a message"),
)
def require_archives(stack: Stack, archive_days: int) -> Violations:
    """A dead-letter queue expires into its archive, which keeps messages for the documented time.

    The dead-letter queues of a Celery app have no archives, and the app chooses their retention.
    """
    for topology, queue in list_styled_queues(stack):
        name = queue.name
        definition = get_definition(topology, queue)
        if name.startswith((DEAD, ARCHIVE)):
            yield from definition.must_be("delivery-limit", -1, wanted="-1, so that reading a message never uses it up")
        if name.startswith(DEAD) and not is_celery(topology):
            yield from definition.must_be("dead-letter-routing-key", f"{ARCHIVE}{name.removeprefix(DEAD)}")
        elif name.startswith((DEAD, ARCHIVE)):
            yield from definition.must_be("dead-letter-exchange", None, wanted="none")
        if name.startswith(ARCHIVE) and not is_celery(topology):
            documented = archive_days * MILLISECONDS_A_DAY
            wanted = f"{documented}, the {archive_days} days that are documented"
            yield from definition.must_be("message-ttl", documented, wanted=wanted)


@rule(remedy=TOPOLOGY, is_style=True)
def require_retry_delays(stack: Stack) -> Violations:
    """The queue retry.Ns holds a message for N seconds, and returns it to the queue that it came from."""
    for topology, queue in list_styled_queues(stack):
        if delay := re.fullmatch(rf"{re.escape(DELAY)}(\d+)s", queue.name):
            definition = get_definition(topology, queue)
            yield from definition.must_be("message-ttl", int(delay[1]) * 1000)
            yield from definition.must_be("dead-letter-exchange", "", wanted="the default exchange")
            yield from definition.must_be("dead-letter-routing-key", None, wanted="none: the message keeps its own")


@rule(
    remedy=TOPOLOGY,
    is_style=True,
    copies=Setting(["scan.dead"], "queues that get copies of messages for other queues"),
)
def require_own_routing_keys(stack: Stack, copies: list[str]) -> Violations:
    """A direct exchange binds each queue with the queue's name as the routing key."""
    for topology in list_styled(stack):
        for binding in topology.vhost.list_objects(Binding):
            source = topology.vhost.exchanges.get(binding.source)
            if source and source.type == "direct" and binding.key != binding.destination:
                yield from _check_copy_binding(topology, binding, copies)


def _check_copy_binding(topology: DeclaredVhost, binding: Binding, copies: list[str]) -> Violations:
    name = binding.destination
    queue = topology.vhost.queues.get(name)
    key = binding.origin.get_part("spec.routingKey")
    if not is_named(name, copies) and not (queue and has_copies(get_definition(topology, queue))):
        yield key.make_violation("", f"{name}, the key of the messages that are for this queue")
    elif binding.key not in topology.vhost.queues:
        yield key.make_violation("", f"the name of a queue of which {name} gets copies")


@rule(remedy=TOPOLOGY, is_style=True)
def require_alternate_exchanges(stack: Stack) -> Violations:
    """Every direct exchange has an alternate exchange, because the broker also confirms unroutable messages.

    A message keeps its expiration through an alternate exchange, and loses it when it is dead-lettered. So a retry that
    went straight into a dead-letter queue would expire there within seconds. A Celery app has no such retries, and its
    task exchange routes like a direct exchange.
    """
    for topology in list_styled(stack):
        for exchange in topology.vhost.list_objects(Exchange):
            yield from _check_alternate_exchange(topology, exchange)


def _check_alternate_exchange(topology: DeclaredVhost, exchange: Exchange) -> Violations:
    definition = get_definition(topology, exchange)
    alternate = definition.get("alternate-exchange")
    arrivals = topology.traffic.route(Message(str(alternate), ANY)).arrivals if alternate else []
    for queue, _ in arrivals:
        if queue.name.startswith((DEAD, ARCHIVE)) and not is_celery(topology):
            wanted = f"one that leads to {queue.name} by way of another queue: a retry would expire there in seconds"
            yield definition.make_violation("alternate-exchange", wanted)
    if not arrivals and (exchange.type == "direct" or exchange.name == TASKS):
        wanted = f"an alternate exchange of {exchange.name} that is bound to a queue"
        if definition.value is None:
            yield exchange.origin.make_violation("spec.name", wanted)
        else:
            yield definition.make_violation("alternate-exchange", wanted)
