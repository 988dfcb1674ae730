"""Finds the declarations that the broker would refuse."""

import re
from collections.abc import Sequence
from dataclasses import replace

from .causes import Cause
from .comparison import OTHER_SERIES, check_with_series
from .keys import Wildcard, parse_pattern
from .objects import Binding, Declared, Destination, Exchange, Policy, Problem, Problems, Queue, is_invalid_pattern
from .plugins import BUNDLED, HASH_ARGUMENTS
from .series import (
    MASTER_LOCATOR,
    PERMIT_KEYS,
    TRANSIENT_QUEUES,
    VARYING_KEYS,
    find_needed_series,
    is_before_4,
    is_modelled,
    is_newer_than_model,
)
from .settings import APPLY_TO, QUEUE_TYPES, QUORUM, STREAM, find_intended
from .vhost import BUILT_IN, VhostModel

DECLARED_ELSEWHERE = "another stack or a client declares it"
CORRECT_NAME = "Correct the name"
MATCH_MODES = ("all", "any", "all-with-x", "any-with-x")
_NAME_BYTES = 255


def find_refusals(vhost: VhostModel) -> Problems:
    """Yields the problems of single declarations."""
    return check_with_series(vhost, _check_declarations)


def _check_declarations(vhost: VhostModel) -> Problems:
    for item in vhost.objects:
        if isinstance(item, Destination):
            yield from _check_name(item)
        match item:
            case Queue():
                yield from _check_queue(vhost, item)
            case Exchange():
                yield from _check_exchange(vhost, item)
            case Binding():
                yield from _check_binding(vhost, item)
            case Policy():
                yield from _check_policy(vhost, item)


def find_missing_ends(vhost: VhostModel) -> Problems:
    """Yields the bindings whose source or destination does not exist."""
    for binding in vhost.list_objects(Binding):
        for name, is_queue in ((binding.source, False), (binding.destination, binding.to_queue)):
            is_known = name in vhost.queues if is_queue else name in vhost.exchanges or name in vhost.existing
            if name and not is_known:
                yield _explain_missing_end(vhost, binding, name, is_queue=is_queue)


def _explain_missing_end(vhost: VhostModel, binding: Binding, name: str, *, is_queue: bool) -> Problem:
    text = f"it binds the {'queue' if is_queue else 'exchange'} {name}, which is not declared"
    if not binding.to_queue and name == binding.destination and name in vhost.queues:
        return Problem(Cause.INVALID_BINDING, binding, f"{text}: set its destination type to queue", root="type")
    cause = Cause.MISSING_QUEUE if is_queue else Cause.MISSING_EXCHANGE
    doubt = DECLARED_ELSEWHERE if vhost.may_be_external(name) else ""
    return Problem(cause, binding, text, doubt, root=name, own_fix="" if can_declare(name) else CORRECT_NAME)


def can_declare(name: str) -> bool:
    return 0 < len(name.encode()) <= _NAME_BYTES and not name.startswith("amq.")


def check_plugin(vhost: VhostModel, subject: Declared, feature: str, plugin: str) -> Problems:
    """A plugin such as ``rabbitmq_shovel_management`` also enables the plugin that its name contains."""
    if plugin and not any(plugin in name for name in vhost.plugins or ()):
        doubt = "the broker has that plugin" if vhost.plugins is None else ""
        yield Problem(
            Cause.MISSING_PLUGIN, subject, f"{feature} needs the plugin rabbitmq_{plugin}", doubt, root=plugin
        )


def format_suggestion(intended: str) -> str:
    return f" (the closest name is {intended})" if intended else ""


def suggest_upgrade(needed: str, alternative: str) -> str:
    return f"Upgrade the broker to {needed}, or {alternative}"


def _check_name(target: Destination) -> Problems:
    if not 0 < len(target.name.encode()) <= _NAME_BYTES:
        yield Problem(Cause.INVALID_NAME, target, f"its name must have 1 to {_NAME_BYTES} bytes")
    is_built_in = isinstance(target, Exchange) and BUILT_IN.get(target.name) == target.type and target.durable
    if target.name.startswith("amq.") and not is_built_in:
        yield Problem(Cause.INVALID_NAME, target, f"the name {target.name} has the reserved prefix 'amq.'")


def _check_deprecated(vhost: VhostModel, subject: Declared, feature: str, usage: str, advice: str) -> Problems:
    permit = vhost.permits.get(feature)
    if permit is False or (not permit and feature in vhost.behaviour.denied_features):
        text = f"{usage} needs '{PERMIT_KEYS[feature]} = true' in rabbitmq.conf. {advice}"
        doubt = "the broker has that line" if permit is None and feature in vhost.permits else ""
        yield Problem(Cause.DEPRECATED_FEATURE, subject, text, doubt, depends_on_broker=True)


def _check_master_locator(vhost: VhostModel, subject: Declared, name: str) -> Problems:
    return _check_deprecated(vhost, subject, MASTER_LOCATOR, name, f"Use {name.replace('master', 'leader')} instead")


def _check_queue(vhost: VhostModel, queue: Queue) -> Problems:
    kind = vhost.get_type(queue)
    if kind in (QUORUM, STREAM) and (queue.auto_delete or not queue.durable):
        text = f"a {kind} queue must be durable, and cannot be auto-deleted"
        yield Problem(Cause.INVALID_QUEUE, queue, text, "" if queue.auto_delete else queue.durability_doubt)
    elif not queue.durable:
        danger = "Without that line, an existing queue of this kind stops the broker from booting"
        for problem in _check_deprecated(vhost, queue, TRANSIENT_QUEUES, "a queue that is not durable", danger):
            yield replace(problem, doubt=problem.doubt or queue.durability_doubt)
    yield from _check_queue_arguments(vhost, queue)
    policies = (vhost.find_policy(queue), vhost.find_policy(queue, is_operator=True))
    if all(policy and "queue-master-locator" in policy.definition for policy in policies):
        yield Problem(
            Cause.INVALID_POLICY,
            queue,
            "the broker cannot merge the queue-master-locator of a policy and an operator policy",
            own_fix="Remove that key from one of them",
        )


def _check_queue_arguments(vhost: VhostModel, queue: Queue) -> Problems:
    kind = vhost.get_type(queue)
    for name, value in queue.arguments.items():
        setting = vhost.behaviour.arguments.get(name)
        if not setting or (setting.is_argument_tolerated and kind not in setting.types):
            continue
        values = setting.argument_values or setting.values
        type_doubt = vhost.get_type_doubt(queue)
        if kind in QUEUE_TYPES and kind not in setting.types and (not type_doubt or values.accepts(value)):
            text = f"a {kind} queue cannot have the argument {name}"
            yield Problem(Cause.INVALID_ARGUMENT, queue, text, type_doubt, own_fix="Remove the argument")
        elif not values.accepts(value):
            yield Problem(
                Cause.INVALID_ARGUMENT, queue, f"{name} is {value!r}, but must be {values.description}", root=name
            )
        elif name == "x-queue-master-locator":
            yield from _check_master_locator(vhost, queue, name)
    if "x-dead-letter-routing-key" in queue.arguments and "x-dead-letter-exchange" not in queue.arguments:
        yield Problem(
            Cause.INVALID_ARGUMENT,
            queue,
            "the argument x-dead-letter-routing-key needs the argument x-dead-letter-exchange",
        )


def _check_exchange(vhost: VhostModel, exchange: Exchange) -> Problems:
    types = vhost.behaviour.exchange_types
    if exchange.type in types:
        yield from check_plugin(vhost, exchange, f"the type {exchange.type}", types[exchange.type])
    else:
        intended = find_intended(exchange.type, types)
        has_other_plugins = vhost.plugins is None or not set(vhost.plugins) <= set(BUNDLED)
        doubt = "a plugin adds it" if has_other_plugins and exchange.type.startswith("x-") and not intended else ""
        yield Problem(
            Cause.INVALID_EXCHANGE,
            exchange,
            f"there is no exchange type {exchange.type}{format_suggestion(intended)}",
            doubt,
        )
    if exchange.type == "x-delayed-message" and exchange.routing_type not in types:
        yield Problem(Cause.INVALID_EXCHANGE, exchange, "the argument x-delayed-type must name an exchange type")
    if exchange.type == "x-consistent-hash" and all(name in exchange.arguments for name in HASH_ARGUMENTS):
        yield Problem(
            Cause.INVALID_EXCHANGE, exchange, f"it can have the argument {' or '.join(HASH_ARGUMENTS)}, but not both"
        )
    if not isinstance(exchange.arguments.get("alternate-exchange", ""), str):
        yield Problem(Cause.INVALID_EXCHANGE, exchange, "the argument alternate-exchange must be a string")


def _check_binding(vhost: VhostModel, binding: Binding) -> Problems:
    if not binding.source or not binding.destination:
        yield Problem(
            Cause.INVALID_BINDING,
            binding,
            "it needs a source and a destination, and the default exchange cannot be bound",
        )
    source = vhost.exchanges.get(binding.source)
    if source and source.type == "headers" and binding.match_mode not in MATCH_MODES:
        yield Problem(
            Cause.INVALID_BINDING,
            binding,
            f"x-match is {binding.match_mode!r}, but must be one of {', '.join(MATCH_MODES)}",
        )
    if source and source.type == "x-consistent-hash" and not re.fullmatch(r"0*[1-9]\d*", binding.key):
        yield Problem(
            Cause.INVALID_BINDING, binding, f"the key is {binding.key!r}, but {source.name} needs a weight such as '1'"
        )
    limit = vhost.behaviour.max_hash_wildcards
    if source and source.type == "topic" and limit and parse_pattern(binding.key).count(Wildcard.MANY) > limit:
        yield Problem(
            Cause.INVALID_BINDING, binding, f"the key is {binding.key!r}, but can have at most {limit} '#' wildcards"
        )


def _check_policy(vhost: VhostModel, policy: Policy) -> Problems:
    if (longest := vhost.behaviour.max_policy_name_bytes) and len(policy.name.encode()) > longest:
        yield Problem(Cause.INVALID_NAME, policy, f"its name can have at most {longest} bytes")
    if is_invalid_pattern(policy.pattern):
        yield Problem(Cause.INVALID_POLICY, policy, f"the pattern {policy.pattern} is not a regular expression")
    if policy.apply_to not in APPLY_TO:
        yield Problem(
            Cause.INVALID_POLICY,
            policy,
            f"it applies to {policy.apply_to!r}, which is not one of {', '.join(APPLY_TO)}",
        )
    if not policy.definition:
        yield Problem(Cause.INVALID_POLICY, policy, "its definition is empty", own_fix="Remove the policy")
    yield from _check_policy_keys(vhost, policy)
    yield from _check_delayed_retry(vhost, policy)


def _check_policy_keys(vhost: VhostModel, policy: Policy) -> Problems:
    for key, value in policy.definition.items():
        if key.startswith("ha-"):
            yield from _check_mirroring(vhost, policy, key)
        elif not (setting := vhost.behaviour.policy_keys.get(key)):
            yield _explain_unknown_key(vhost, policy, key)
        elif policy.is_operator and not setting.in_operator_policies:
            yield Problem(Cause.INVALID_POLICY, policy, f"an operator policy cannot set {key}")
        elif not setting.values.accepts(value):
            yield Problem(
                Cause.INVALID_POLICY, policy, f"{key} is {value!r}, but must be {setting.values.description}", root=key
            )
        elif key == "queue-master-locator":
            yield from _check_master_locator(vhost, policy, key)
        else:
            yield from check_plugin(vhost, policy, f"the key {key}", setting.plugin)


def _check_mirroring(vhost: VhostModel, policy: Policy, key: str) -> Problems:
    if not is_before_4(vhost.series):
        text = f"there is no policy key {key}, because RabbitMQ 4.0 removed the mirroring of classic queues"
        doubt = "" if vhost.series else "the broker runs RabbitMQ 3"
        has_other_keys = not all(other.startswith("ha-") for other in policy.definition)
        fix = "" if has_other_keys else "Remove the policy, and use quorum queues for replication"
        yield Problem(Cause.QUEUE_MIRRORING, policy, text, doubt, root="ha-", own_fix=fix)


def _explain_unknown_key(vhost: VhostModel, policy: Policy, key: str) -> Problem:
    intended = find_intended(key, vhost.behaviour.policy_keys)
    needed = find_needed_series(key, vhost.behaviour)
    may_be_new = is_newer_than_model(vhost.series) and not intended
    may_exist = may_be_new or (key.startswith(VARYING_KEYS) and not is_modelled(vhost.series))
    doubt = OTHER_SERIES if may_exist else ""
    text = f"there is no policy key {key}"
    if not needed:
        return Problem(Cause.INVALID_POLICY, policy, text + format_suggestion(intended), doubt, root=key)
    keys = [other for other in policy.definition if find_needed_series(other, vhost.behaviour) == needed]
    fix = suggest_upgrade(needed, f"remove {_name_keys(policy, keys)}")
    return Problem(Cause.INVALID_POLICY, policy, f"{text} (it needs {needed})", doubt, root=needed, own_fix=fix)


def _name_keys(policy: Policy, keys: Sequence[str]) -> str:
    """Names the policy instead if it has no other keys, because the broker refuses an empty one."""
    return "the policy" if len(keys) == len(policy.definition) else " and ".join(keys)


def _check_delayed_retry(vhost: VhostModel, policy: Policy) -> Problems:
    valid = vhost.behaviour.select_effective(policy.definition, QUORUM)
    if valid.get("delayed-retry-type", "disabled") != "disabled" and "delayed-retry-min" not in policy.definition:
        yield Problem(Cause.INVALID_POLICY, policy, "delayed-retry-type needs delayed-retry-min in the same policy")
    if "delayed-retry-max" in valid and valid["delayed-retry-max"] < valid.get("delayed-retry-min", 0):
        yield Problem(Cause.INVALID_POLICY, policy, "delayed-retry-max must be at least delayed-retry-min")
