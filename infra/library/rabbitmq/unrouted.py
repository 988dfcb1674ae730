"""Gives each direct exchange of a ``Vhost`` a queue for the messages that match none of its bindings.

A policy sets the alternate exchange. Unlike an argument, it can be added to a deployed exchange, changes nothing for a
client that declares the exchange again, and needs no permission. Each exchange has objects of its own, so they are
shared, moved and removed with it.

The queue also gets dead letters that match no binding. It drops its oldest messages when it is full, so its alert fires
for the first message.
"""

from dataclasses import replace

from eco2._routing.unrouted import PREFIX, is_for_unrouted
from eco2._routing.vhost import VhostModel

from ..engine.checks import check_type
from ..kubernetes.names import unique_name
from .checks import NAME_BYTES, check_exchange
from .dead_letters import SIZE_LIMIT, UNLIMITED_DELIVERIES
from .definitions import Binding, Definitions, Exchange, Policy, Queue, exactly
from .model import build_plain_model
from .queue_defaults import policy_name

_ALTERNATE = "alternate-exchange"
_LIMITS = {**SIZE_LIMIT, **UNLIMITED_DELIVERIES, "max-length": 100_000, "overflow": "drop-head"}
"""A full queue must refuse no publisher. The length bounds the memory that small messages take."""
_QUEUE_PRIORITY = 10_000
"""Another policy could make the queue refuse publishers, or lose messages when someone lists them."""
_EXCHANGE_PRIORITY = -10_000
"""RabbitMQ applies only one policy to an exchange, and that of a user must keep its effect."""


class _AdoptedExchange(Exchange):
    """An exchange of a definitions file. It gets no queue, unless another component declares it with one."""


def unrouted_queue(exchange: str) -> str:
    """Returns the name of the queue, of the exchange that leads to it, and of the policy that uses that exchange."""
    name = PREFIX + exchange
    return name if len(name.encode()) <= NAME_BYTES else PREFIX + unique_name(exchange)


def add_unrouted_queues(definitions: Definitions) -> Definitions:
    """``definitions`` has the queues in their expanded form."""
    queues = {exchange: unrouted_queue(exchange) for exchange in _select_exchanges(definitions)}
    # The fanout exchange ignores the key. It tells `eco2 dead-letters` the exchange, whose name may be shortened.
    bindings = (Binding(exchange=queue, queue=queue, routing_key=exchange) for exchange, queue in queues.items())
    policies = (policy for exchange, queue in queues.items() for policy in _build_policies(exchange, queue))
    return Definitions(
        vhost=definitions.vhost,
        exchanges=[*definitions.exchanges, *(Exchange(name=queue, type="fanout") for queue in queues.values())],
        queues=[*definitions.queues, *(Queue(name=queue) for queue in queues.values())],
        bindings=[*definitions.bindings, *bindings],
        policies=[*definitions.policies, *policies],
    )


def list_unrouted_queues(definitions: Definitions) -> list[str]:
    """Leaves out the queues that were adopted from an export, which get no alerts."""
    return [queue.name for queue in definitions.queues if queue.defaults and is_for_unrouted(queue.name)]


def without_unrouted_queues(definitions: Definitions) -> Definitions:
    """Returns definitions to which ``add_unrouted_queues`` adds nothing."""
    return replace(definitions, exchanges=[_AdoptedExchange(**vars(exchange)) for exchange in definitions.exchanges])


def list_direct_exchanges(definitions: Definitions) -> list[Exchange]:
    """Returns the exchanges to which ``keep_unrouted`` applies."""
    own = (exchange for exchange in definitions.exchanges if not isinstance(exchange, _AdoptedExchange))
    return [exchange for exchange in own if exchange.type == "direct" and not exchange.existing]


def _select_exchanges(definitions: Definitions) -> list[str]:
    for exchange in definitions.exchanges:
        check_exchange(exchange)
        check_type(f"The argument keep_unrouted of the exchange {exchange.name!r}", exchange.keep_unrouted, bool)
    names = [exchange.name for exchange in list_direct_exchanges(definitions) if exchange.keep_unrouted]
    if not names:
        return []
    vhost = build_plain_model(definitions)
    return [name for name in names if not _has_own_alternate(vhost, name)]


def _has_own_alternate(vhost: VhostModel, name: str) -> bool:
    """Reads the original policies, because the model lacks the values that are Outputs."""
    exchange = vhost.exchanges[name]
    settings = [exchange.arguments, *(policy.origin.definition for policy in vhost.list_matching_policies(exchange))]
    return any(values.get(_ALTERNATE) not in (None, unrouted_queue(name)) for values in settings)


def _build_policies(exchange: str, queue: str) -> tuple[Policy, Policy]:
    limits = Policy(name=policy_name(queue), pattern=exactly(queue), definition=_LIMITS, priority=_QUEUE_PRIORITY)
    route = Policy(
        name=queue,
        pattern=exactly(exchange),
        apply_to="exchanges",
        definition={_ALTERNATE: queue},
        priority=_EXCHANGE_PRIORITY,
    )
    return limits, route
