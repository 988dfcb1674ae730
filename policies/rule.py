"""What a rule is: a function that yields what it finds, and beside it everything that people are told of it."""

import inspect
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import cache
from typing import Any

from pulumi_policy import EnforcementLevel

from .resources import Resource, Stack, Violation

Violations = Iterator[Violation]


@dataclass(frozen=True)
class Setting:
    """One setting of a rule, which a stack's file in this folder may change. The default is the strict one."""

    default: Any
    description: str

    @property
    def schema(self) -> dict[str, Any]:
        """As JSON Schema; the engine refuses a value of another type."""
        types: dict[type, dict[str, Any]] = {
            bool: {"type": "boolean"},
            int: {"type": "integer"},
            str: {"type": "string"},
            list: {"type": "array", "items": {"type": "string"}},
            dict: {"type": "object", "additionalProperties": {"type": "string"}},
        }
        return {"default": self.default, "description": self.description, **types[type(self.default)]}


@dataclass(frozen=True, kw_only=True)
class Rule:
    name: str
    description: str
    remedy: str
    """Ends every message: how to fix it."""
    check: Callable[..., Violations]
    """Gets the settings as arguments, by their names."""
    settings: Mapping[str, Setting]
    kinds: tuple[str, ...]
    """Patterns like ``aws:iam:*`` for the resources that it looks at, one at a time. Without any, it looks at the whole
    stack, once everything is registered."""
    level: EnforcementLevel

    def violations(self, subject: Resource | Stack, given: Mapping[str, Any]) -> Violations:
        """``given`` is what the stack's file says."""
        if isinstance(subject, Stack) or _is_of_kinds(subject.kind, self.kinds):
            chosen = {name: given.get(name, setting.default) for name, setting in self.settings.items()}
            yield from self.check(subject, **chosen)


def rule(
    *kinds: str, remedy: str, level: EnforcementLevel = EnforcementLevel.MANDATORY, **settings: Setting
) -> Callable[[Callable[..., Violations]], Rule]:
    """Makes a rule of a function: its name is the rule's, and its docstring begins with what must hold."""

    def made(check: Callable[..., Violations]) -> Rule:
        return Rule(
            name=check.__name__.replace("_", "-"),
            description=(inspect.getdoc(check) or "").partition("\n\n")[0],
            remedy=remedy,
            check=check,
            settings=settings,
            kinds=kinds,
            level=level,
        )

    return made


def is_named(name: str, patterns: list[str] | tuple[str, ...]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


_is_of_kinds = cache(is_named)
