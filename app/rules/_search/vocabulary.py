"""Loads and validates vocabulary.toml, which describes the fields."""

from re import Pattern

from pydantic import BaseModel

from app.rules import read_toml


class Material(BaseModel, extra="forbid"):
    words: list[str]
    item: str
    keeps: list[str] = []
    case: str | None = None


class HazardModifier(BaseModel, extra="forbid"):
    words: list[str]
    instead: dict[str, list[str]]


class Doses(BaseModel, extra="forbid"):
    forms: list[str]
    medicinal: list[str]
    uses: dict[str, list[str]]


class Vocabulary(BaseModel, extra="forbid"):
    noise: list[Pattern[str]]
    affixes: Pattern[str]
    verb_endings: Pattern[str]
    pronouns: Pattern[str]
    parts: Pattern[str]
    measures: Pattern[str]
    drugs: Pattern[str]
    containers: list[str]
    spellings: dict[str, str]
    heads: dict[str, list[str]]
    materials: list[Material]
    hazards: list[HazardModifier]
    doses: Doses


VOCABULARY = Vocabulary.model_validate(read_toml("_search/vocabulary.toml"))
