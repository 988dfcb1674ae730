"""Loads and validates vocabulary.toml. Its patterns are applied to lowercase words that spaces separate."""

import tomllib
from pathlib import Path
from re import Pattern

from pydantic import BaseModel


class Material(BaseModel, extra="forbid"):
    """Words that can move a thing to another category, such as "glass" in "glass straw"."""

    words: list[str]
    item: str
    """The item that stands for any thing of this material."""
    keeps: list[str] = []
    """The rules, besides that of ``item``, whose items stay in their category: a plastic toothbrush is not recycled."""
    case: str | None = None
    """The case which says that an item of those rules does change its category, if it is made of this material."""


class HazardModifier(BaseModel, extra="forbid"):
    """Words that give a thing a danger which it usually lacks, such as "gas" in "gas grill"."""

    words: list[str]
    instead: dict[str, list[str]]
    """Maps a dangerous item to the items that it replaces. A method stands for all its items."""


class Condition(BaseModel, extra="forbid"):
    """Words for the state of a thing, such as "leaking"."""

    words: Pattern[str]
    tags: list[str] = []
    """The situation tags with which a model reports the same state."""
    cases: list[str]
    """The first of these that an item has is shown with it."""
    instead: dict[str, str] = {}
    """Maps each method whose steps are unsafe in this state to the item that replaces its items."""


class Vocabulary(BaseModel, extra="forbid"):
    noise: list[Pattern[str]]
    """Words that do not help to identify a thing."""
    affixes: Pattern[str]
    """Korean prefixes, suffixes and particles."""
    parts: Pattern[str]
    """Final words that leave the decision to the previous noun, such as "peel" in "carrot peel"."""
    purposes: Pattern[str]
    """Phrases that say what a thing is for, so that their adjectives do not describe it: "for oily hair"."""
    drugs: Pattern[str]
    """Recognises the names of drugs that no item lists."""
    containers: list[str]
    """Heads that leave the decision to their product, if that is a name of its packaging."""
    spellings: dict[str, str]
    """Replacements in both queries and names. Korean ones also apply inside words."""
    heads: dict[str, list[str]]
    """Maps an item to the nouns that suggest it at the end of an unknown name."""
    materials: list[Material]
    """The first one that a query mentions applies."""
    hazards: list[HazardModifier]
    conditions: list[Condition]


VOCABULARY = Vocabulary.model_validate(tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8")))
