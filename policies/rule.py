"""Defines a rule: a function that yields violations, with its description, fix and settings."""

import inspect
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum
from fnmatch import fnmatchcase
from functools import cache
from typing import Any

from .resources import Resource, Stack, Violation

Violations = Iterator[Violation]
EXEMPTIONS = "exempt"
"""The setting that every rule has. It maps a resource's title to the reason for exempting it."""


class EnforcementLevel(Enum):
    """The effect of a violation. The names are those of Pulumi's protocol."""

    ADVISORY = "advisory"
    MANDATORY = "mandatory"
    DISABLED = "disabled"


@dataclass(frozen=True)
class Setting:
    """A rule's setting, which policies/<stack>.json can override. The default is the strictest value."""

    default: Any
    description: str

    @property
    def schema(self) -> dict[str, Any]:
        """The setting as JSON Schema. The engine rejects a value of another type."""
        types: dict[type, dict[str, Any]] = {
            bool: {"type": "boolean"},
            int: {"type": "integer"},
            str: {"type": "string"},
            list: {"type": "array", "items": {"type": "string"}},
            dict: {"type": "object", "additionalProperties": {"type": "string"}},
        }
        return {"default": self.default, "description": self.description, **types[type(self.default)]}


EXEMPT = Setting({}, "the reason for each exempt resource")
"""A rule lists this setting only if its function needs the exemptions."""


@dataclass(frozen=True, kw_only=True)
class Rule:
    name: str
    description: str
    remedy: str
    """How to fix a violation. It is appended to every message that has no text of its own."""
    check: Callable[..., Violations]
    """The rule's function, which receives the settings as keyword arguments."""
    settings: Mapping[str, Setting]
    kinds: tuple[str, ...]
    """Patterns such as ``aws:iam:*`` for the resources to check one by one. If empty, the rule checks the whole stack
    after all resources are registered.
    """
    level: EnforcementLevel
    is_convention: bool
    """A convention of Eco² applies only to the resources of Eco²'s components."""
    is_style: bool
    """A rule of Eco²'s queue style applies only to the topologies that Eco² designs, and to vhosts that opt in."""
    stack_check: Callable[..., Violations] | None
    """The part of a resource rule that needs the whole stack."""

    @property
    def schema(self) -> dict[str, Any]:
        """The JSON Schema of each setting."""
        settings = {**self.settings, EXEMPTIONS: EXEMPT}
        return {name: setting.schema for name, setting in settings.items()}

    def find_violations(self, subject: Resource | Stack, given: Mapping[str, Any]) -> Violations:
        """Yields the rule's violations. ``given`` holds the settings from the stack's file."""
        if isinstance(subject, Stack):
            check = self.stack_check if self.kinds else self.check
        else:
            check = self.check if _is_of_kinds(subject.kind, self.kinds) else None
        if check:
            chosen = {name: given.get(name, setting.default) for name, setting in self.settings.items()}
            yield from check(subject, **chosen)


def rule(
    *kinds: str,
    remedy: str,
    level: EnforcementLevel = EnforcementLevel.MANDATORY,
    is_convention: bool = False,
    is_style: bool = False,
    stack_check: Callable[..., Violations] | None = None,
    **settings: Setting,
) -> Callable[[Callable[..., Violations]], Rule]:
    """Turns a function into a rule of the same name. The docstring's first paragraph becomes its description."""

    def make_rule(check: Callable[..., Violations]) -> Rule:
        return Rule(
            name=check.__name__.replace("_", "-"),
            description=(inspect.getdoc(check) or "").partition("\n\n")[0],
            remedy=remedy,
            check=check,
            settings=settings,
            kinds=kinds,
            level=level,
            is_convention=is_convention,
            is_style=is_style,
            stack_check=stack_check,
        )

    return make_rule


def is_named(name: str, patterns: list[str] | tuple[str, ...]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


_is_of_kinds = cache(is_named)
