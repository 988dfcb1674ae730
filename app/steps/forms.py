"""The forms in which the model answers.

The JSON schemas use only keywords that strict mode supports, so lengths are checked after the response arrives.
Overlong values are truncated, and invalid ones are rejected.
"""

import re
from collections.abc import Sequence
from typing import Annotated, Any

from pydantic import (
    AfterValidator,
    BaseModel,
    ConfigDict,
    Field,
    ValidationError,
    ValidatorFunctionWrapHandler,
    WrapValidator,
    model_validator,
)
from pydantic.json_schema import SkipJsonSchema

from app.rules import MAJOR_CATEGORIES, RECYCLABLE, RECYCLABLE_MIDDLE_CATEGORIES, SITUATION_TAGS
from app.rules.advice import Guess
from app.rules.catalogue import ITEMS

_TAGS_MAX = 20
_ITEMS_MAX = 10
_NAME_CHARACTERS = 50
_ITEM_CHARACTERS = 300
_ANSWER_CHARACTERS = 1000
_ANSWER_SENTENCES = 3

_SENTENCE_END = re.compile(
    r"(?<=[.!?…。])(?<!\b\d\.)(?<!\b\d\d\.)(?<!\b[a-z]\.[a-z]\.)\s++(?![a-z]|\d{1,2}[.)]\s|[-•*]\s)"
)
"""A list counts as part of one sentence, so that it is never cut short. An abbreviation ends no sentence."""

_NOTHING = re.compile(
    r"""(?x) \W* (
        none (\ \w+)? | null | nil | n/?a | not\ applicable | no | nothing (\ (else|visible|needed|(left\ )?to\ \w+))?
        | (there\ are\ )? no\ (\w+\ )? (insufficienc|issue|problem|deficienc|action|preparation)\w* (\ \w+){0,2}
        | (특별히\ |특별한\ )? (해당\ ?(사항)? | 특이\ ?사항 | 문제점? | (부족한|미흡한)\ ?(점|부분|사항))?
          [은는이가]?\ ? 없(음|다|어요|습니다)
    )? \W*""",
    re.IGNORECASE,
)
"""What models write into a list that should be empty."""


def _validate_major_category(category: str) -> str:
    if category not in MAJOR_CATEGORIES:
        raise ValueError("not a major category")
    return category


def _known_middle_category(category: str | None) -> str | None:
    """Returns the middle category if it is known, or else None."""
    return category if category in RECYCLABLE_MIDDLE_CATEGORIES else None


def _filter_known_tags(tags: list[str]) -> list[str]:
    """Returns the known tags without duplicates. Endpoints without strict mode may invent tags."""
    return [tag for tag in dict.fromkeys(tags) if tag in SITUATION_TAGS][:_TAGS_MAX]


def _filter_known_guesses(value: Any, validate: ValidatorFunctionWrapHandler) -> list[Guess]:
    """Keeps guesses of known items. Guesses are optional, so malformed ones do not fail the scan."""
    try:
        return [guess for guess in validate(value) if guess.item in ITEMS][:_ITEMS_MAX]
    except ValidationError:
        return []


def _clean_name(text: str | None) -> str | None:
    return (text or "").strip()[:_NAME_CHARACTERS] or None


def _clean_insufficiencies(texts: list[str]) -> list[str]:
    shortened = (text.strip()[:_ITEM_CHARACTERS] for text in texts)
    return [text for text in dict.fromkeys(shortened) if not _NOTHING.fullmatch(text)][:_ITEMS_MAX]


def _clean_answer(text: str) -> str:
    sentences = _SENTENCE_END.split(text.strip())
    answer = " ".join(sentences[:_ANSWER_SENTENCES])[:_ANSWER_CHARACTERS]
    if not answer:
        raise ValueError("an answer needs a text")
    return answer


def _build_enum_schema(values: Sequence[str]) -> dict[str, Any]:
    return {"type": "string", "enum": list(values)}


class Form(BaseModel):
    """Strict structured output wants every property required and no others; so no field has a default.

    A property that an endpoint without it adds all the same is ignored.
    """

    model_config = ConfigDict(json_schema_extra={"additionalProperties": False})


class WasteClassification(Form):
    major_category: Annotated[
        str, AfterValidator(_validate_major_category), Field(json_schema_extra=_build_enum_schema(MAJOR_CATEGORIES))
    ]
    middle_category: Annotated[
        str | None,
        AfterValidator(_known_middle_category),
        Field(json_schema_extra={"anyOf": [_build_enum_schema(RECYCLABLE_MIDDLE_CATEGORIES), {"type": "null"}]}),
    ]
    minor_category: Annotated[str | None, AfterValidator(_clean_name)]
    situation_tags: Annotated[
        list[str],
        AfterValidator(_filter_known_tags),
        Field(json_schema_extra={"items": _build_enum_schema(SITUATION_TAGS)}),
    ]
    # Only the built-in model sends guesses. Language models are not asked for them, so the schema leaves them out.
    guesses: SkipJsonSchema[Annotated[list[Guess], WrapValidator(_filter_known_guesses)]] = []

    @model_validator(mode="after")
    def _check_middle_category(self) -> "WasteClassification":
        if self.major_category != RECYCLABLE:
            self.middle_category = None
        elif self.middle_category is None:
            raise ValueError("recyclable waste needs a middle category")
        return self


class DisposalAnswer(Form):
    insufficiencies: Annotated[list[str], AfterValidator(_clean_insufficiencies)]
    user_answer: Annotated[str, AfterValidator(_clean_answer)]
