"""Loads and validates vocabulary.toml, which describes the fields. The other word lists share its types of entries."""

import re
from collections.abc import Callable
from typing import Annotated, Any

from pydantic import AfterValidator, BaseModel

from app.rules import read_toml
from app.rules.catalogue import CASES, ITEMS, METHODS, RULES

_PLAIN = re.compile(r"(?!.*\b(a|an|the)\b)[a-z0-9가-힣]+( [a-z0-9가-힣]+)*")
_PLAIN_TEXT = "plain lowercase text without punctuation or articles"


def require(expected: str, is_valid: Callable[[Any], object]) -> AfterValidator:
    """Returns a check for an entry of a file. A model's title names the file in the error."""

    def check(entry: object) -> object:
        if not is_valid(entry):
            raise ValueError(f"{entry!r} is not {expected}: correct or remove it")
        return entry

    return AfterValidator(check)


Plain = Annotated[str, require(_PLAIN_TEXT, _PLAIN.fullmatch)]
PlainOrStem = Annotated[str, require(_PLAIN_TEXT, lambda entry: _PLAIN.fullmatch(entry.removesuffix("*")))]
Regex = Annotated[re.Pattern[str], require("lowercase", lambda regex: not re.search("(?!P<)[A-Z]", regex.pattern))]
ItemId = Annotated[str, require("an item", ITEMS.get)]
CaseId = Annotated[str, require("a case", CASES.get)]
Thing = Annotated[str, require("an item, a method or a rule", (ITEMS | METHODS | RULES).get)]


class Material(BaseModel, extra="forbid"):
    words: list[Plain]
    item: ItemId
    keeps: list[Thing] = []
    case: CaseId | None = None


class HazardModifier(BaseModel, extra="forbid"):
    words: list[Plain]
    instead: dict[ItemId, list[Thing]]


class Vocabulary(BaseModel, extra="forbid", title="app/rules/item_search/vocabulary.toml"):
    noise: list[Regex]
    affixes: Regex
    verb_endings: Regex
    pronouns: Regex
    parts: Regex
    packaging: Regex
    counts: Regex
    measures: Regex
    food_state: Regex
    failing_light: Regex
    light_sources: dict[str, frozenset[ItemId]]
    drugs: Regex
    containers: list[Plain]
    distinct_words: list[Plain]
    dose_forms: list[Plain]
    medicinal_chemicals: list[Plain]
    chemical_uses: dict[ItemId, list[Plain]]
    spellings: dict[Plain, Plain]
    heads: dict[ItemId, list[Plain]]
    materials: list[Material]
    hazards: list[HazardModifier]


VOCABULARY = Vocabulary.model_validate(read_toml("item_search/vocabulary.toml"))
