"""Finds what the broker accepts, but does not apply."""

import re
from itertools import permutations
from typing import NamedTuple

from .causes import Cause
from .comparison import check_with_series
from .keepers import find_keepers
from .keys import ANY, has_wildcard, parse_pattern
from .objects import (
    Binding,
    Declared,
    Destination,
    Exchange,
    Policy,
    Problem,
    Problems,
    Queue,
    compile_pattern,
    format_names,
)
from .plugins import HASH_ARGUMENTS
from .refusals import DECLARED_ELSEWHERE, MATCH_MODES, format_suggestion, suggest_upgrade
from .series import find_needed_series
from .settings import APPLY_TO, QUORUM, STREAM, find_intended
from .traffic import Traffic
from .vhost import VhostModel

INTENDED = "that is intended"
_LITERAL = "publishers send exactly that"
_FOR_OTHER_QUEUES = "the key is meant for other queues"
_READ_BY_OTHERS = "a plugin or a client reads it"
_CORRECT_ARGUMENTS = "Correct the binding's arguments"
_SAFETY_NETS = ("dead-letter-exchange", "alternate-exchange")
_STORAGE_ARGUMENTS = ("x-queue-type", "x-queue-mode", "x-queue-version", "x-quorum-initial-group-size")
"""Some clients also pass these to their exchanges, where they change no route."""


class _Keepers(NamedTuple):
    """The queues that need no dead-letter exchange, because they hold dead letters themselves."""

    certain: set[Queue]
    possible: set[Queue]


def find_ignored(traffic: Traffic) -> Problems:
    keepers = _Keepers(find_keepers(traffic), traffic.possible_keepers)
    yield from check_with_series(traffic.vhost, lambda vhost: _check_vhost(vhost, keepers))
    yield from _find_ignored_fanout_keys(traffic)


def find_literal_routes(vhost: VhostModel) -> Problems:
    """Yields the bindings that look like a mistake, but work if they are meant literally."""
    return (problem for problem in _check_bindings(vhost) if problem.doubt == _LITERAL)


def _check_vhost(vhost: VhostModel, keepers: _Keepers) -> Problems:
    yield from _check_policies(vhost, keepers)
    for queue in vhost.queues.values():
        yield from _check_queue_arguments(vhost, queue)
        yield from _check_combinations(vhost, queue)
        yield from _check_delayed_retry(vhost, queue)
        yield from _check_quorum_keys(vhost, queue)
    for exchange in vhost.exchanges.values():
        yield from _check_exchange_arguments(vhost, exchange)
    yield from _check_bindings(vhost)


def _check_bindings(vhost: VhostModel) -> Problems:
    dead_letter_keys = {settings.get("dead-letter-routing-key") for settings in vhost.settings.values()}
    for exchange in vhost.exchanges.values():
        for binding in vhost.bindings.get(exchange.name, ()):
            yield from _check_binding_arguments(exchange, binding)
            if binding.key not in dead_letter_keys:
                yield from _check_binding_key(exchange, binding)


def _check_policies(vhost: VhostModel, keepers: _Keepers) -> Problems:
    cases = [(target, is_operator) for target in vhost.destinations for is_operator in (False, True)]
    applied = {vhost.find_policy(target, is_operator=is_operator) for target, is_operator in cases}
    matched = set()
    for target, is_operator in cases:
        winner = vhost.find_policy(target, is_operator=is_operator)
        for policy in vhost.list_matching_policies(target, is_operator=is_operator):
            matched.add(policy)
            if vhost.behaviour.find_unsupported(policy.definition, vhost.get_type(target)):
                yield from _check_unsupported(vhost, target, policy, is_used=policy in applied)
            elif winner and policy is not winner:
                yield from _check_overridden(vhost, keepers, target, policy, winner, is_used=policy in applied)
    named = {policy: target for target in vhost.destinations for policy in vhost.policies_by_name[target.name]}
    for policy in vhost.list_objects(Policy):
        if policy.apply_to in APPLY_TO and compile_pattern(policy.pattern) and policy not in vhost.slow_policies:
            yield from (
                _check_scope(vhost, policy) if policy in matched else _explain_unused(vhost, policy, named.get(policy))
            )


def _check_unsupported(vhost: VhostModel, target: Destination, policy: Policy, *, is_used: bool) -> Problems:
    """A wide policy may be meant for queues of another type, so it is a mistake only if this queue misses something."""
    kind = vhost.get_type(target)
    winner = vhost.find_policy(target, is_operator=policy.is_operator)
    missed = [
        key for key in vhost.behaviour.select_effective(policy.definition, kind) if not vhost.find_source(target, key)
    ]
    if (winner and winner.priority > policy.priority) or (is_used and not missed):
        return
    keys = ", ".join(vhost.behaviour.find_unsupported(policy.definition, kind))
    text = f"the {kind} queue {target.name} does not support {keys}, so it ignores the whole policy {policy.name}"
    if "dead-letter-exchange" in missed:
        text += ", and drops rejected messages"
    is_for_others = is_used and (winner or kind == STREAM)
    is_mistake = policy.is_for_one_name or (missed and not is_for_others)
    doubt = vhost.get_type_doubt(target) if is_mistake else "the policy is meant for other queues"
    yield Problem(Cause.UNSUPPORTED_POLICY, policy, text, doubt, root=f"{kind} {keys}", target=target.name)


def _check_overridden(
    vhost: VhostModel, keepers: _Keepers, target: Destination, policy: Policy, winner: Policy, *, is_used: bool
) -> Problems:
    kind = vhost.get_type(target)
    wanted = vhost.behaviour.select_effective(policy.definition, kind)
    root = winner.name if policy.is_for_one_name else policy.name
    if policy.priority == winner.priority:
        if wanted != vhost.behaviour.select_effective(winner.definition, kind):
            names = " and ".join(sorted((policy.name, winner.name)))
            text = f"the policies {names} match {target.name} with the same priority, so either one is ignored"
            doubt = vhost.get_type_doubt(target)
            root = f"tie with {root}"
            fix = "Give one policy a higher priority, and put all keys into that one"
            yield Problem(Cause.OVERRIDDEN_POLICY, policy, text, doubt, root=root, target=target.name, own_fix=fix)
        return
    missed = [key for key in wanted if not vhost.find_source(target, key)]
    loses_safety_net = target not in keepers.certain and any(key in missed for key in _SAFETY_NETS)
    if loses_safety_net or (not is_used and (missed or policy.is_for_one_name)):
        keys = ", ".join(missed or policy.definition)
        text = f"only the policy {winner.name} applies to {target.name}, which does not get {keys} from {policy.name}"
        doubt = "" if loses_safety_net and not is_used and target not in keepers.possible else INTENDED
        yield Problem(Cause.OVERRIDDEN_POLICY, policy, text, doubt, root=root, target=target.name)


def _check_scope(vhost: VhostModel, policy: Policy) -> Problems:
    for key in policy.definition:
        setting = vhost.behaviour.policy_keys.get(key)
        if setting and not set(setting.types) & set(APPLY_TO[policy.apply_to]):
            is_reported = all(vhost.behaviour.find_unsupported({key: None}, kind) for kind in APPLY_TO[policy.apply_to])
            if not is_reported:
                yield Problem(Cause.IGNORED_SETTING, policy, f"{key} has no effect on {policy.apply_to}")


def _explain_unused(vhost: VhostModel, policy: Policy, named: Destination | None) -> list[Problem]:
    if named and policy.is_for_one_name:
        text = f"it applies only to {policy.apply_to}, but the type of {named.name} is {vhost.get_type(named)}"
        return [Problem(Cause.UNUSED_POLICY, policy, text, vhost.get_type_doubt(named))]
    if misplaced := list(_check_scope(vhost, policy)):
        return misplaced
    text = f"the pattern {policy.pattern} for {policy.apply_to} matches nothing that is declared"
    remarks = [
        f", and its {key} {name} is not declared either"
        for key in _SAFETY_NETS
        if (name := str(policy.definition.get(key, ""))) and name not in vhost.exchanges and name not in vhost.existing
    ]
    has_exchanges = bool(vhost.list_objects(Exchange))
    has_candidates = has_exchanges if policy.apply_to == "exchanges" else bool(vhost.queues)
    # Without any candidate, the policy is clearly meant for what clients declare.
    if not has_candidates and not (remarks and has_exchanges):
        return []
    return [Problem(Cause.UNUSED_POLICY, policy, text + "".join(remarks), DECLARED_ELSEWHERE)]


def _check_queue_arguments(vhost: VhostModel, queue: Queue) -> Problems:
    policy = vhost.find_policy(queue)
    known = vhost.behaviour.arguments
    for name, value in queue.arguments.items():
        key = name.removeprefix("x-")
        if name not in known:
            yield _explain_unknown_argument(vhost, queue, name)
        elif known[name].accepts_any_argument and not known[name].values.accepts(value):
            yield Problem(
                Cause.IGNORED_ARGUMENT,
                queue,
                f"{name} is {value!r}, but works only with {known[name].values.description}",
                root=name,
            )
        elif policy and policy.is_for_one_name and policy.definition.get(key, value) != value:
            text = f"the argument {name} of {queue.name} contradicts the policy {policy.name}"
            yield Problem(
                Cause.IGNORED_ARGUMENT,
                queue,
                f"{text}, and {vhost.settings[queue].get(key)!r} applies",
                INTENDED,
                root=name,
            )


def _explain_unknown_argument(vhost: VhostModel, queue: Queue, name: str) -> Problem:
    text = f"a queue ignores the argument {name}"
    if needed := find_needed_series(name, vhost.behaviour, is_argument=True):
        fix = suggest_upgrade(needed, "remove the argument")
        return Problem(Cause.IGNORED_ARGUMENT, queue, f"{text} (it needs {needed})", _READ_BY_OTHERS, own_fix=fix)
    intended = find_intended(name, vhost.behaviour.arguments)
    doubt = "" if intended or name.removeprefix("x-") in _SAFETY_NETS else _READ_BY_OTHERS
    return Problem(Cause.IGNORED_ARGUMENT, queue, text + format_suggestion(intended), doubt)


def _check_exchange_arguments(vhost: VhostModel, exchange: Exchange) -> Problems:
    known = ["alternate-exchange", *(HASH_ARGUMENTS if exchange.routing_type == "x-consistent-hash" else ())]
    for name in sorted(exchange.arguments.keys() - known):
        intended = find_intended(name, known)
        if intended or name in vhost.behaviour.arguments or name in vhost.behaviour.policy_keys:
            doubt = "its queues have that setting themselves" if name in _STORAGE_ARGUMENTS else ""
            yield Problem(
                Cause.IGNORED_ARGUMENT,
                exchange,
                f"an exchange ignores the argument {name}{format_suggestion(intended)}",
                doubt,
            )
        elif not exchange.type.startswith("x-"):
            text = f"a {exchange.type} exchange ignores the argument {name}"
            yield Problem(Cause.IGNORED_ARGUMENT, exchange, text, _READ_BY_OTHERS)


def _check_combinations(vhost: VhostModel, queue: Queue) -> Problems:
    settings = vhost.settings[queue]
    reasons = {}
    if vhost.get_type(queue) == QUORUM and settings.get("overflow") == "reject-publish-dlx":
        reasons["overflow"] = "a quorum queue falls back to drop-head"
    if "dead-letter-exchange" not in settings:
        reasons["dead-letter-routing-key"] = "it has no dead-letter-exchange"
    if settings.get("dead-letter-strategy") == "at-least-once":
        if "dead-letter-exchange" not in settings:
            reasons["dead-letter-strategy"] = "it has no dead-letter-exchange"
        elif settings.get("overflow") != "reject-publish":
            reasons["dead-letter-strategy"] = "its overflow is not reject-publish"
    for key, reason in reasons.items():
        if source := vhost.find_source(queue, key):
            doubt = _FOR_OTHER_QUEUES if _is_shared(source) and "dead-letter-exchange" in reason else ""
            yield Problem(
                Cause.IGNORED_SETTING,
                source,
                f"{queue.name} ignores {key}: {settings[key]}, because {reason}",
                doubt,
                root=f"{key} {reason}",
                target=queue.name,
            )


def _check_delayed_retry(vhost: VhostModel, queue: Queue) -> Problems:
    settings = vhost.settings[queue]
    if settings.get("delayed-retry-type") == "disabled":
        return
    for key, needed in permutations(("delayed-retry-type", "delayed-retry-min")):
        if key in settings and needed not in settings and (source := vhost.find_source(queue, key)):
            doubt = _FOR_OTHER_QUEUES if _is_shared(source) else ""
            yield Problem(
                Cause.IGNORED_SETTING,
                source,
                f"{queue.name} ignores {key}, because it has no {needed}",
                doubt,
                root=key,
                target=queue.name,
            )


def _is_shared(source: Declared) -> bool:
    return isinstance(source, Policy) and not source.is_for_one_name


def _check_quorum_keys(vhost: VhostModel, queue: Queue) -> Problems:
    """Reports the keys for quorum queues that a queue of another type skips, while it applies the rest of a policy."""
    kind = vhost.get_type(queue)
    policy = vhost.find_policy(queue)
    if policy and kind != QUORUM and QUORUM in APPLY_TO[policy.apply_to]:
        for key in vhost.behaviour.select_effective(policy.definition, QUORUM):
            if key in vhost.behaviour.policy_keys and vhost.behaviour.policy_keys[key].types == (QUORUM,):
                yield Problem(
                    Cause.IGNORED_SETTING,
                    policy,
                    f"{key} has no effect on the {kind} queues that it matches",
                    _FOR_OTHER_QUEUES,
                )


def _check_binding_key(exchange: Exchange, binding: Binding) -> Problems:
    kind = exchange.routing_type
    pattern = parse_pattern(binding.key)
    literal = f"so {binding.destination} gets only messages whose key is literally {binding.key}"
    if kind == "direct" and has_wildcard(pattern):
        yield Problem(
            Cause.IGNORED_WILDCARD,
            binding,
            f"the direct exchange {exchange.name} has no wildcards, {literal}",
            _LITERAL,
            root=exchange.name,
        )
    elif kind == "topic" and any(isinstance(word, str) and re.search(r"[*#]", word) for word in pattern):
        text = f"a wildcard must be a whole word between dots, {literal}"
        fix = "Put dots around the wildcard, or bind each key"
        yield Problem(Cause.IGNORED_WILDCARD, binding, text, _LITERAL, own_fix=fix)
    elif kind == "headers" and pattern not in ((), ANY) and not binding.conditions:
        text = f"the {kind} exchange {exchange.name} ignores the key {binding.key}"
        if binding.key not in (binding.source, binding.destination):
            yield Problem(
                Cause.IGNORED_CONDITION,
                binding,
                f"{text}, so {binding.destination} gets every message",
                INTENDED,
                root=exchange.name,
            )


def _find_ignored_fanout_keys(traffic: Traffic) -> Problems:
    """Some clients use a queue's name as a placeholder. copied_dead_letters.py checks the routes of dead letters."""
    vhost = traffic.vhost
    skipped = {name for message in set(traffic.dead_letters.values()) for name in traffic.route(message).exchanges}
    for name, exchange in vhost.exchanges.items():
        keys = vhost.list_ignored_keys(exchange) if exchange.routing_type == "fanout" and name not in skipped else {}
        if any(own - {name, destination} for destination, own in keys.items()):
            text = f"the fanout exchange {name} ignores keys, so each message goes to all of {format_names(list(keys))}"
            subject = vhost.get_subject(name)
            fix = "Use a direct or a topic exchange"
            yield Problem(Cause.IGNORED_CONDITION, subject, text, INTENDED, root="fanout", target=name, own_fix=fix)


def _check_binding_arguments(exchange: Exchange, binding: Binding) -> Problems:
    kind = exchange.routing_type
    if kind in ("direct", "fanout", "topic") and "x-match" in binding.arguments:
        yield Problem(Cause.IGNORED_CONDITION, binding, f"the {kind} exchange {exchange.name} does not compare headers")
    if kind != "headers":
        return
    for name, value in binding.conditions.items():
        if "x-match" not in binding.arguments and value in MATCH_MODES and find_intended(name, ["x-match"]):
            yield Problem(
                Cause.IGNORED_CONDITION,
                binding,
                f"{exchange.name} takes {name} for a header{format_suggestion('x-match')}",
                _LITERAL,
                own_fix=_CORRECT_ARGUMENTS,
            )
    if skipped := sorted(binding.arguments.keys() - binding.conditions.keys() - {"x-match"}):
        yield Problem(
            Cause.IGNORED_CONDITION,
            binding,
            f"{exchange.name} ignores {', '.join(skipped)} unless x-match is all-with-x or any-with-x",
            own_fix=_CORRECT_ARGUMENTS,
        )
    elif binding.match_mode.startswith("any") and not binding.conditions:
        text = "x-match is any, but it lists no header, so no message matches"
        yield Problem(Cause.IGNORED_CONDITION, binding, text, own_fix=_CORRECT_ARGUMENTS)
