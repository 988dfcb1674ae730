"""The fields that ``Topology`` and ``User`` read. They are documented in ``definitions``."""

from collections.abc import Mapping, Sequence
from typing import Protocol, TypeVar

import pulumi

from . import definitions

_T = TypeVar("_T")


class Exchange(Protocol):
    @property
    def name(self) -> str: ...
    @property
    def type(self) -> str: ...


class Queue(Protocol):
    @property
    def name(self) -> str: ...


class Binding(Protocol):
    @property
    def exchange(self) -> str: ...
    @property
    def queue(self) -> str: ...
    @property
    def routing_key(self) -> str: ...


class Policy(Protocol):
    @property
    def name(self) -> str: ...
    @property
    def pattern(self) -> pulumi.Input[str]: ...
    @property
    def apply_to(self) -> str: ...
    @property
    def definition(self) -> Mapping[str, pulumi.Input[str | int]]: ...


class Definitions(Protocol):
    @property
    def vhost(self) -> pulumi.Input[str]: ...
    @property
    def exchanges(self) -> Sequence[Exchange]: ...
    @property
    def queues(self) -> Sequence[Queue]: ...
    @property
    def bindings(self) -> Sequence[Binding]: ...
    @property
    def policies(self) -> Sequence[Policy]: ...


class Rights(Protocol):
    @property
    def name(self) -> str: ...
    @property
    def namespace(self) -> pulumi.Input[str]: ...
    @property
    def configure(self) -> str: ...
    @property
    def write(self) -> str: ...
    @property
    def read(self) -> str: ...


_PROTOCOLS: Mapping[type, type] = {
    definitions.Exchange: Exchange,
    definitions.Queue: Queue,
    definitions.Binding: Binding,
    definitions.Policy: Policy,
}


def complete(kind: type[_T], item: object) -> _T:
    """Converts an object to the library's class. The fields that its protocol lacks get their defaults."""
    if isinstance(item, kind):
        return item
    names = [name for name in vars(_PROTOCOLS[kind]) if not name.startswith("_")]
    return kind(**{name: getattr(item, name) for name in names})


def complete_definitions(given: Definitions) -> definitions.Definitions:
    return definitions.Definitions(
        vhost=given.vhost,
        exchanges=[complete(definitions.Exchange, exchange) for exchange in given.exchanges],
        queues=[complete(definitions.Queue, queue) for queue in given.queues],
        bindings=[complete(definitions.Binding, binding) for binding in given.bindings],
        policies=[complete(definitions.Policy, policy) for policy in given.policies],
    )
