"""Validates a topology early. The broker would reject it only mid-update, after a ten-minute wait."""

from collections.abc import Collection, Mapping

from ..engine.checks import one_of
from ..engine.errors import SettingsError
from ..engine.inputs import when_known
from .definitions import Binding, Definitions, Exchange, Policy, Queue
from .model import POLICY_TARGETS, QUEUE_TARGETS

RESERVED = "amq."
BUILT_IN_EXCHANGES = frozenset(
    f"{RESERVED}{name}"
    for name in ("direct", "fanout", "topic", "headers", "match", "rabbitmq.event", "rabbitmq.log", "rabbitmq.trace")
)
NAME_BYTES = 255
"""What AMQP 0-9-1 allows for a name or a routing key."""
_LARGEST_INTEGER = 2**53
"""Pulumi and the operator pass numbers on as floats."""
_VHOST_FIELDS = ("bindings", "delivery_limit", "redelivery_delay", "retry_after", "policy", "dead_letter_policy")


def check_definitions(definitions: Definitions) -> None:
    _check_length("vhost", definitions.vhost)
    for exchange in definitions.exchanges:
        check_exchange(exchange)
    for queue in definitions.queues:
        check_queue(queue)
    for policy in definitions.policies:
        check_policy(policy)
    exchanges = list_usable_exchanges(definitions)
    queues = {queue.name for queue in definitions.queues}
    for binding in definitions.bindings:
        check_binding(binding, exchanges, queues)


def list_usable_exchanges(definitions: Definitions) -> frozenset[str]:
    return BUILT_IN_EXCHANGES | {exchange.name for exchange in definitions.exchanges}


def check_exchange(exchange: Exchange) -> None:
    if not exchange.existing:
        _check_name("exchange", exchange.name)
        _check_arguments(f"the exchange {exchange.name!r}", exchange.arguments)


def check_queue(queue: Queue) -> None:
    _check_name("queue", queue.name)
    subject = f"the queue {queue.name!r}"
    one_of(*QUEUE_TARGETS)(f"The type of {subject}", queue.type)
    _check_arguments(subject, queue.arguments)
    if queue.arguments.get("x-queue-type", queue.type) != queue.type:
        raise SettingsError(f"The argument x-queue-type of {subject} contradicts its type {queue.type}: set only type.")
    if queue.type != "classic" and (queue.auto_delete or not queue.durable):
        raise SettingsError(f"The {queue.type} queue {queue.name!r} must be durable, and cannot be auto-deleted.")
    for name in _VHOST_FIELDS:
        if getattr(queue, name) not in (None, "", {}):
            raise SettingsError(f"Topology does not apply the {name} of {subject}: use Vhost.")


def check_policy(policy: Policy) -> None:
    one_of(*POLICY_TARGETS)(f"The target of the policy {policy.name!r}", policy.apply_to)
    if not policy.definition:
        raise SettingsError(f"The policy {policy.name!r} has an empty definition, which RabbitMQ refuses.")


def check_binding(binding: Binding, exchanges: Collection[str], queues: Collection[str]) -> None:
    subject = f"a binding of the exchange {binding.exchange!r}"
    if bool(binding.queue) == bool(binding.to_exchange):
        raise SettingsError(f"The destination of {subject} must be either a queue or an exchange.")
    if len(binding.routing_key.encode()) > NAME_BYTES:
        raise SettingsError(f"The routing key of {subject} is longer than {NAME_BYTES} bytes.")
    _check_arguments(subject, binding.arguments)
    if missing := find_missing_end(binding, exchanges, queues):
        raise SettingsError(f"A binding names {missing}, which the definitions do not have.")


def find_missing_end(binding: Binding, exchanges: Collection[str], queues: Collection[str]) -> str:
    """Describes the binding's undeclared source or destination. Returns an empty string if both are declared."""
    if binding.exchange not in exchanges:
        return f"the exchange {binding.exchange!r}"
    if binding.to_exchange:
        return "" if binding.to_exchange in exchanges else f"the exchange {binding.to_exchange!r}"
    return "" if binding.queue in queues else f"the queue {binding.queue!r}"


def _check_name(kind: str, name: str) -> None:
    _check_length(kind, name)
    if name.startswith(RESERVED):
        raise SettingsError(f"The {kind} {name!r} needs another name: RabbitMQ reserves the prefix {RESERVED!r}.")


@when_known
def _check_length(kind: str, name: object) -> None:
    if not isinstance(name, str) or not 0 < len(name.encode()) <= NAME_BYTES:
        raise SettingsError(f"The {kind} {name!r} needs a name of 1 to {NAME_BYTES} bytes.")


def _check_arguments(subject: str, arguments: Mapping[str, object]) -> None:
    for key, value in arguments.items():
        if value is None or (isinstance(value, int) and abs(value) > _LARGEST_INTEGER):
            raise SettingsError(f"The argument {key!r} of {subject} is {value}, which Pulumi cannot pass on unchanged.")
