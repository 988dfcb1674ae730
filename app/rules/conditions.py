"""Loads and validates conditions.toml, and lists the rules that collect a material."""

from pydantic import BaseModel

from app.domain.languages import Text
from app.rules import RECYCLABLE, RULE_NAMES, read_toml
from app.rules.item_search.compounds import SPECIAL_RULES
from app.rules.item_search.effects import Tag
from app.rules.item_search.vocabulary import CaseId, ItemId, Plain, Thing

MATERIAL_RULES = frozenset(rule for rule in RULE_NAMES if rule.startswith(RECYCLABLE)) - SPECIAL_RULES
"""The rules that collect one clean material."""


class Qualifier(BaseModel, extra="forbid"):
    rule: Thing
    tags: frozenset[Tag]
    words: list[Plain]


class Emptied(BaseModel, extra="forbid"):
    harmless: frozenset[ItemId]
    instead: dict[ItemId, ItemId]


class Insufficiency(BaseModel, extra="forbid"):
    tags: frozenset[Tag]
    also_under: frozenset[Thing] = frozenset()
    under_every_rule: bool = False
    text: Text
    method: Thing | None = None


class Conditions(BaseModel, extra="forbid", title="app/rules/conditions.toml"):
    mistakes: dict[Thing, frozenset[Thing]]
    variants: dict[Thing, CaseId]
    qualifiers: list[Qualifier]
    emptied: Emptied
    insufficiencies: list[Insufficiency]


CONDITIONS = Conditions.model_validate(read_toml("conditions.toml"))
