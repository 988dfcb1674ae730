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


class Doses(BaseModel, extra="forbid"):
    """Tells a chemical in the form of tablets from a medicine."""

    forms: list[str]
    """Heads that leave the decision to a chemical that is named before them."""
    medicinal: list[str]
    """Names of chemicals that are also in medicines, as in "folic acid"."""
    uses: dict[str, list[str]]
    """Maps a chemical to more words that suggest it before a form, such as "pool"."""


class Danger(BaseModel, extra="forbid"):
    """What a condition means for a thing that has no case for it. The lists name items, methods or rules."""

    item: str
    """The item whose advice allows for the condition."""
    modifier: str | None = None
    """A hazard's word with the same meaning. If that gives the thing a more specific item, the item is preferred."""
    only: frozenset[str] = frozenset()
    """The things for which the condition is dangerous. The default is all things."""
    never: frozenset[str] = frozenset()
    """The things for which it is not."""
    keeps: frozenset[str] = frozenset()
    """The things that keep their own steps, and only gain the warning."""


class Condition(BaseModel, extra="forbid"):
    """Words for the state of a thing, such as "leaking"."""

    words: Pattern[str]
    tags: list[str] = []
    """The situation tags with which a model reports the same state."""
    cases: list[str]
    """The first of these that an item has is shown with it."""
    instead: dict[str, str] = {}
    """Maps each method whose steps are unsafe in this state to the item that replaces its items."""
    danger: Danger | None = None


class Vocabulary(BaseModel, extra="forbid"):
    noise: list[Pattern[str]]
    """Words that do not help to identify a thing."""
    affixes: Pattern[str]
    """Korean prefixes, suffixes and particles."""
    verb_endings: Pattern[str]
    """What may follow a condition's Korean stem. It stops before a noun without a space, as in 과열된배터리."""
    pronouns: Pattern[str]
    """Final words which show that a description follows the name, as in 컵 깨진 거 (a cup, a broken one)."""
    parts: Pattern[str]
    """Final words that leave the decision to the previous noun, such as "peel" in "carrot peel"."""
    purposes: Pattern[str]
    """Phrases about a thing's purpose or label, whose adjectives do not describe the thing: "for oily hair"."""
    packaging: Pattern[str]
    """The rest of a name, if the feature before it belongs to another thing: "bluetooth speaker box"."""
    drugs: Pattern[str]
    """Recognises the names of drugs that no item lists."""
    containers: list[str]
    """Heads that leave the decision to their product, if that is a name of its packaging."""
    spellings: dict[str, str]
    """Replacements in both queries and names. Korean ones also apply inside words, unless they split a name."""
    heads: dict[str, list[str]]
    """Maps an item to the nouns that suggest it at the end of an unknown name."""
    materials: list[Material]
    """The first one that a query mentions applies."""
    hazards: list[HazardModifier]
    doses: Doses
    features: list[Condition]
    """Lasting properties, such as "LED" or a color. Their words stay in the name, because many names include them."""
    conditions: list[Condition]
    """Their dangers apply in this order, after those of the features."""


VOCABULARY = Vocabulary.model_validate(tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8")))
