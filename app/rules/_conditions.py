"""Loads and validates conditions.toml, and groups the rules by what they collect."""

import tomllib
from pathlib import Path
from re import Pattern

from pydantic import BaseModel

from app.rules import RECYCLABLE, RULE_NAMES
from app.rules._search.compounds import APPLIANCES, BATTERIES, HAZARDOUS
from app.rules.catalogue import Text

LAMPS = "재활용폐기물_조명제품"
SPECIAL_RULES = frozenset({HAZARDOUS, BATTERIES, LAMPS, APPLIANCES})
"""The special collections, which are safer than all other bins because they expect dangerous things."""
MATERIAL_RULES = frozenset(rule for rule in RULE_NAMES if rule.startswith(RECYCLABLE)) - SPECIAL_RULES
"""The rules that collect one clean material."""


class Qualifier(BaseModel, extra="forbid"):
    """Words that a model omits from a name because its category or a tag implies them, such as "electric"."""

    rule: str
    tags: frozenset[str]
    words: list[str]


class Emptied(BaseModel, extra="forbid"):
    """The dangerous items whose empty container is recycled as the material that the model saw."""

    harmless: frozenset[str]
    instead: dict[str, str]
    """Maps an item whose empty container is still dangerous to the container's item, if the material fits."""


class Insufficiency(BaseModel, extra="forbid"):
    """What a thing with one of these tags needs before it can be recycled as a material."""

    tags: frozenset[str]
    also_under: frozenset[str] = frozenset()
    """More rules to which it applies."""
    under_every_rule: bool = False
    text: Text
    method: str | None = None
    """For a danger, the method that replaces the thing's steps."""

    def applies_under(self, rule: str) -> bool:
        return self.under_every_rule or rule in MATERIAL_RULES or rule in self.also_under


class Conditions(BaseModel, extra="forbid"):
    words: dict[str, Pattern[str]]
    """Maps a situation tag to the words that mean the same in a name."""
    mistakes: dict[str, frozenset[str]]
    """Maps a rule to the rules whose items can look like its material, but are not collected with it."""
    variants: dict[str, str]
    """Maps a rule to the case which says that some kinds of an item do belong under it."""
    qualifiers: list[Qualifier]
    emptied: Emptied
    insufficiencies: list[Insufficiency]


CONDITIONS = Conditions.model_validate(
    tomllib.loads(Path(__file__).with_name("conditions.toml").read_text(encoding="utf-8"))
)
