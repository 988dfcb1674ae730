"""Loads and validates the rules and items from the TOML files in this folder, once, at import.

An item has a method, which says how to dispose of it. A method belongs to the rule in whose file it is defined.
Every text in the files is a pair: Korean, then English.
"""

from collections.abc import Iterable, Iterator
from datetime import date
from typing import Any, Literal, TypeVar

from pydantic import BaseModel, ConfigDict, Field

from app.domain.languages import Language, Text
from app.rules import FOLDER, RULE_NAMES, read_toml


class _Entry(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True)

    id: str
    """The entry's key in its file."""

    def __hash__(self) -> int:
        return hash(self.id)


class Source(_Entry):
    """A page with which a rule was compared."""

    title: Text
    url: str
    checked: date


class Hazard(_Entry):
    """A warning. Its text names the danger, so that it also makes sense when the item is only a guess."""

    text: Text
    tags: tuple[str, ...] = ()
    """The situation tags that also trigger it."""


class Case(_Entry):
    """Advice that applies only under a condition."""

    when: Text
    then: Text
    method: str | None = None
    """For a dangerous condition, the method that replaces the item's own once the condition is known to hold."""


class Method(_Entry):
    """How to dispose of a group of items. Every step has to apply to every item of the group."""

    rule: str
    label: Text | None = None
    """Replaces the rule's display name, if that would point to another bin than the steps do."""
    prepare: tuple[Text, ...] = ()
    risky_steps: tuple[int, ...] = ()
    """The positions in ``prepare``, from 1, of the steps that could hurt if the thing is something else."""
    hand_in: tuple[Text, ...] = ()
    """The final steps, if they differ from the rule's."""
    cases: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()

    @property
    def category(self) -> Text:
        return self.label or RULES[self.rule].name

    @property
    def steps(self) -> tuple[Text, ...]:
        return (*self.prepare, *(self.hand_in or RULES[self.rule].hand_in))


class Rule(_Entry):
    """How one category of waste is collected."""

    name: Text
    description: Text
    sources: tuple[str, ...] = ()
    """A rule without sources is presented as unchecked."""
    not_these: tuple[str, ...]
    """Items of other rules that people often put here."""
    ask_locally: tuple[Text, ...]
    """What differs between municipalities."""
    hand_in: tuple[Text, ...] = Field(min_length=1)
    default_method: str
    """The method for an unidentified item of this rule."""


class Item(_Entry):
    """A thing in a home. Clients may store its id, and events store its Korean name: keep both."""

    method: str
    name: Text
    """The English name has the article that it needs in a sentence: "a kettle", but "scissors"."""
    looks: tuple[str, ...] = ()
    """English descriptions that the built-in model compares with photos. The default is the English name."""
    also: tuple[str, ...] = ()
    """More names, in either language, for things with the same dangers and steps. Spacing and plurals do not matter."""
    prior: Literal["high", "normal", "low", "never"] = "normal"
    """Use "high" for everyday waste, and "low" for an item that is often in the background or resembles many things.

    An item with "never" stands for any thing with a certain danger. Neither a photo nor a part of its name suggests it.
    """
    cases: tuple[str, ...] = ()
    """Added to the method's cases."""
    warnings: tuple[str, ...] = ()
    """Added to the method's warnings."""

    @property
    def rule(self) -> str:
        return METHODS[self.method].rule

    @property
    def all_cases(self) -> tuple[str, ...]:
        return (*self.cases, *METHODS[self.method].cases)

    @property
    def all_warnings(self) -> tuple[str, ...]:
        return (*METHODS[self.method].warnings, *self.warnings)

    def label(self, language: Language) -> str:
        """Returns the name without an article, for headings and lists."""
        return self.name.to(language).removeprefix("a ").removeprefix("an ")


_E = TypeVar("_E", bound=_Entry)


def _parse_entries(kind: type[_E], table: dict[str, Any], **shared: str) -> Iterator[_E]:
    return (kind.model_validate({"id": key, **shared, **fields}) for key, fields in table.items())


def index_by_id(entries: Iterable[_E]) -> dict[str, _E]:
    by_id: dict[str, _E] = {}
    for entry in entries:
        if by_id.setdefault(entry.id, entry) is not entry:
            raise ValueError(f"{type(entry).__name__} {entry.id!r} is defined twice in {FOLDER}: rename one of them")
    return by_id


def _load_rules() -> tuple[dict[str, Rule], dict[str, Method], dict[str, Case]]:
    files = {name: read_toml(f"categories/{name}.toml") for name in RULE_NAMES}
    methods: list[Method] = []
    cases = list(_parse_entries(Case, read_toml("cases.toml")))
    for name, file in files.items():
        methods += _parse_entries(Method, file.pop("methods"), rule=name)
        cases += _parse_entries(Case, file.pop("cases", {}))
    return index_by_id(_parse_entries(Rule, files)), index_by_id(methods), index_by_id(cases)


SOURCES = index_by_id(_parse_entries(Source, read_toml("sources.toml")))
WARNINGS = index_by_id(_parse_entries(Hazard, read_toml("warnings.toml")))
RULES, METHODS, CASES = _load_rules()
ITEMS = index_by_id(
    item
    for room in sorted(FOLDER.glob("items/*.toml"))
    for method, table in read_toml(room).items()
    for item in _parse_entries(Item, table, method=method)
)
