"""Runs the routing model on the topologies of a program, before Pulumi registers any of their objects.

Several components can share a vhost, so each one is checked together with the others. It waits for its own Outputs and
for those of earlier components. It cannot wait for those of later ones, which may depend on it. Such components count
as neighbours, like the program's own resources: see ``neighbours.py``.
"""

import asyncio
import time
from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

import pulumi

from eco2._routing import objects
from eco2._routing.acceptance import Acceptances
from eco2._routing.files import InputError
from eco2._routing.findings import group_problems
from eco2._routing.ignored import find_literal_routes
from eco2._routing.mistakes import describe_literal_route, describe_mistakes, list_mistakes
from eco2._routing.placeholders import has_placeholder
from eco2._routing.series import NEWEST, PERMIT_KEYS, TRANSIENT_QUEUES
from eco2._routing.unrouted import list_conflicts, omit_unrouted
from eco2._routing.versions import rabbitmq_image_version
from eco2._routing.vhost import VhostModel

from ..engine.checks import check_strings
from ..engine.errors import SettingsError, hide_secrets, log_refusal, warn_once
from ..engine.inputs import is_plain
from ..engine.program import ProgramProgress, current_program
from .cluster import BrokerArgs
from .definitions import Binding, Definitions, Exchange, Policy, Queue
from .model import convert_object
from .neighbours import Location, Neighbour, allow_for, describe_object, describe_resource, is_known

_POLL_SECONDS = 0.05
_LONGEST_WAIT_SECONDS = 120
"""A program that blocks on a refused component's Output would otherwise never end."""
_STAND_INS = (1, 2**20)
"""Numbers that replace an unknown one. A stream's segment size needs the second."""
_Object = Exchange | Queue | Binding | Policy


@dataclass(kw_only=True, eq=False)
class Contribution:
    """What one component adds to a vhost."""

    title: str
    provider: pulumi.ProviderResource | None
    reference: Any
    """The broker's ``RabbitMQ.reference``."""
    location: Location
    definitions: Definitions
    accepted: Acceptances
    external: Sequence[str]
    """Patterns for the queues and exchanges that the component expects others to declare and bind."""
    lists_exchanges: bool = False
    """Whether it must list the exchanges of others as existing."""
    is_file: bool = False
    """Whether its objects come from a definitions file, which cannot mark an exchange as existing."""
    bound_elsewhere: Sequence[str] = ()
    """The exchanges that are known to have further bindings."""
    resolved: asyncio.Future[tuple[Location, list[_Object]]] = field(init=False)
    """Its location and objects, with the values of the Outputs that are known."""

    def __post_init__(self) -> None:
        self.resolved = asyncio.ensure_future(self._resolve())

    @property
    def objects(self) -> list[_Object]:
        given = self.definitions
        return [*given.exchanges, *given.queues, *given.bindings, *given.policies]

    @cached_property
    def has_outputs(self) -> bool:
        return not is_plain((self.location, self.definitions.policies))

    async def _resolve(self) -> tuple[Location, list[_Object]]:
        location = Location(*[await _resolve(part, reveal=True) for part in self.location])
        return location, [await _resolve_policy(item) if isinstance(item, Policy) else item for item in self.objects]


class RoutingCheck:
    """There is one for each program."""

    def __init__(self) -> None:
        self._contributions: list[Contribution] = []
        self._resources: list[Neighbour] = []
        self._brokers: list[tuple[object, BrokerArgs | None]] = []
        self._results: dict[Hashable, str] = {}
        self._secrets = current_program().secrets
        if pulumi.runtime.get_root_resource():
            pulumi.runtime.register_stack_transformation(self._record_resource)

    def add_broker(self, reference: object, broker: BrokerArgs | None) -> None:
        """Records a broker's version and plugins. With None, only what every broker refuses is a mistake."""
        self._brokers.append((reference, broker))

    def add(self, contribution: Contribution) -> pulumi.Output[list[pulumi.Resource]]:
        """Returns an empty dependency that resolves if the vhost has no mistake."""
        self._contributions.append(contribution)
        return pulumi.Output.from_input(log_refusal(self._check(contribution, ProgramProgress())))

    def _record_resource(self, resource: pulumi.ResourceTransformationArgs) -> None:
        if neighbour := describe_resource(resource):
            self._resources.append(neighbour)

    async def _check(self, own: Contribution, program: ProgramProgress) -> list[pulumi.Resource]:
        deadline = time.monotonic() + _LONGEST_WAIT_SECONDS
        while True:
            may_declare_more = program.is_unfinished and time.monotonic() < deadline
            if not (message := await self._describe_mistakes(own)):
                return []
            if not may_declare_more:
                raise SettingsError(hide_secrets(message, self._secrets))
            await asyncio.sleep(_POLL_SECONDS)

    async def _describe_mistakes(self, own: Contribution) -> str:
        location, _ = await own.resolved
        members: dict[Contribution, list[_Object]] = {}
        others: list[tuple[Location, _Object]] = []
        is_later = False
        for other in list(self._contributions):
            if location.may_equal(other.location):
                can_wait = not is_later or not other.has_outputs
                place, items = await other.resolved if can_wait else (other.location, other.objects)
                if can_wait and place == location and other.provider is own.provider:
                    members[other] = items
                elif location.may_equal(place):
                    others += [(place, item) for item in items]
            is_later |= other is own
        resources = [neighbour for neighbour in self._resources if location.may_equal(neighbour.location)]
        key = (*members, len(others), len(resources))
        if key not in self._results:
            declared = {repr(item) for items in members.values() for item in items} if others else set()
            unread = [describe_object(place, item) for place, item in others if repr(item) not in declared]
            vhost = await self._describe_broker(_build_model(members), members)
            for _, warning in list_conflicts(vhost):
                warn_once(hide_secrets(warning, self._secrets))
            self._results[key] = _judge(allow_for(omit_unrouted(vhost), [*resources, *unread]), list(members))
        return self._results[key]

    async def _describe_broker(self, vhost: VhostModel, members: Iterable[Contribution]) -> VhostModel:
        brokers = (args for member in members for reference, args in self._brokers if reference is member.reference)
        if not (broker := next(brokers, None)):
            return vhost
        image = await _resolve(broker.images.rabbitmq)
        plugins = await _resolve(broker.plugins)
        config = await _resolve(broker.additional_config or "")
        has_own_permits = not is_known(config) or any(key in config for key in PERMIT_KEYS.values())
        loads_definitions = not is_known(config) or "definitions" in config
        return replace(
            vhost,
            series=rabbitmq_image_version(image) if is_known(image) else None,
            plugins=plugins if is_plain(plugins) and not has_placeholder(plugins) else None,
            permits=vhost.permits if has_own_permits else {TRANSIENT_QUEUES: True},
            external=["*"] if loads_definitions else vhost.external,
        )


def current_routing_check() -> RoutingCheck:
    program = current_program()
    if not isinstance(program.routing_check, RoutingCheck):
        program.routing_check = RoutingCheck()
    return program.routing_check


def parse_accepted(accept: Sequence[str]) -> Acceptances:
    check_strings("accept", accept)
    try:
        return Acceptances(accept)
    except InputError as error:
        raise SettingsError(f"accept: {error}") from None


async def _resolve(value: Any, *, reveal: bool = False) -> Any:
    """Returns an Output as it is if a preview does not know it, or if it is a secret that no message may repeat."""
    if is_plain(value):
        return value
    output: pulumi.Output[Any] = pulumi.Output.from_input(value)
    is_readable = await output.is_known() and (reveal or not await output.is_secret())
    return await output.future() if is_readable else value


async def _resolve_policy(policy: Policy) -> Policy:
    if is_plain(policy):
        return policy
    definition = {key: await _resolve(value) for key, value in policy.definition.items()}
    return replace(policy, pattern=await _resolve(policy.pattern), definition=definition)


def _build_model(members: dict[Contribution, list[_Object]]) -> VhostModel:
    """An object belongs to the first component that declares it."""
    found: dict[str, objects.Declared | None] = {}
    existing = set()
    for member, items in members.items():
        for item in items:
            if isinstance(item, Exchange) and item.existing:
                existing.add(item.name)
            else:
                key = repr(item) if isinstance(item, Binding) else f"{type(item).__name__} {item.name}"
                found.setdefault(key, _read_object(member, item))
    return VhostModel(
        objects=list(filter(None, found.values())),
        plugins=None,
        permits=dict.fromkeys(PERMIT_KEYS),
        external=[pattern for member in members for pattern in member.external],
        existing=existing,
        bound_elsewhere={name for member in members for name in member.bound_elsewhere},
        has_unread_objects=None in found.values(),
    )


def _read_object(member: Contribution, item: _Object) -> objects.Declared | None:
    """Returns None if a value that matters for routing is unknown."""
    if isinstance(item, Policy) and not _is_readable(item):
        item = replace(item, definition=dict(_replace_unknown_numbers(item)))
    return replace(convert_object(item), origin=member) if _is_readable(item) else None


def _is_readable(value: object) -> bool:
    return is_plain(value) and not has_placeholder(value)


def _replace_unknown_numbers(policy: Policy) -> Iterator[tuple[str, Any]]:
    """No route depends on a number's value. Without a longest delay, no shortest delay can exceed it."""
    for key, value in policy.definition.items():
        setting = NEWEST.policy_keys.get(key)
        number = next(filter(setting.values.accepts, _STAND_INS), None) if setting else None
        if _is_readable(value) or number is None:
            yield key, value
        elif key != "delayed-retry-max":
            yield key, number


def _judge(vhost: VhostModel, members: Sequence[Contribution]) -> str:
    """Logs the warnings. Returns the error message, or an empty string."""
    for member, problems in _group_by_member(find_literal_routes(vhost), members).items():
        for finding in group_problems(problems):
            warn_once(describe_literal_route(member.title, finding, member.accepted))
    mistakes = list_mistakes(vhost, lambda problem: getattr(problem.subject.origin, "lists_exchanges", False))
    return "\n".join(
        describe_mistakes(member.title, problems, member.accepted, is_file=member.is_file)
        for member, problems in _group_by_member(mistakes, members).items()
    )


def _group_by_member(
    problems: Iterable[objects.Problem], members: Sequence[Contribution]
) -> dict[Contribution, list[objects.Problem]]:
    """Leaves out the problems that any member accepts."""
    by_member: dict[Contribution, list[objects.Problem]] = {}
    for problem in problems:
        if not any(member.accepted.covers(problem) for member in members):
            # A built-in exchange has no declaration.
            by_member.setdefault(problem.subject.origin or members[0], []).append(problem)
    return by_member


if pulumi.runtime.get_root_resource():
    # A program can declare resources of its own before its first component.
    current_routing_check()
