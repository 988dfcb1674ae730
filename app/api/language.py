"""Chooses the language of a response from the field ``language`` or the header ``Accept-Language``."""

import re
from typing import Annotated

from fastapi import Depends, Header, Query, Response
from pydantic import BeforeValidator, WithJsonSchema

from app.domain.languages import DEFAULT_LANGUAGE, LANGUAGES, Language

FIELD_DESCRIPTION = "The language of the answer: `ko` or `en`. It overrides `Accept-Language`."

_HEADER_CHARACTERS = 1000
_TAG = re.compile(r"([a-z]{2,8}|\*)(?:[-_][a-z0-9]{1,8})*")
_WEIGHT = re.compile(r"q\s*=\s*(0(?:\.[0-9]*)?|1(?:\.0*)?|\.[0-9]+)")


def _strip_region(value: object) -> object:
    """Turns "en-US" into "en", and an empty field into None."""
    if not isinstance(value, str):
        return value
    text = value.strip().lower()
    return match[1] if (match := _TAG.fullmatch(text)) else text or None


_FIELD_SCHEMA = {"type": ["string", "null"], "pattern": r"^\s*(([Kk][Oo]|[Ee][Nn])([-_][A-Za-z0-9]{1,8})*)?\s*$"}
LanguageField = Annotated[Language | None, BeforeValidator(_strip_region), WithJsonSchema(_FIELD_SCHEMA)]
AcceptLanguage = Annotated[
    # A list, because the header may have several lines. To clients it is a string.
    list[str] | None,
    WithJsonSchema({"type": "string"}),
    Header(alias="Accept-Language", description="The preferred languages. The default is Korean."),
]


def negotiate_language(header_lines: list[str] | None) -> Language:
    """Returns the supported language with the highest weight (RFC 9110, section 12.5.4).

    Regions and malformed entries are ignored. Among equal weights, the first entry wins. If the header accepts no
    supported language, the result is the first one that it does not refuse with ``q=0``, or else the default.
    """
    weights = _parse_language_weights(",".join(header_lines or ())[:_HEADER_CHARACTERS])
    order = list(weights)

    def rank_language(language: Language) -> tuple[float, bool, int]:
        name = language if language in weights else "*"
        weight = weights.get(name)
        return (weight, True, -order.index(name)) if weight else (0, weight is None, 0)

    return max((DEFAULT_LANGUAGE, *LANGUAGES), key=rank_language)


def _parse_language_weights(header: str) -> dict[str, float]:
    weights: dict[str, float] = {}
    for entry in header.lower().split(","):
        tag, _, parameter = (part.strip() for part in entry.partition(";"))
        language = _TAG.fullmatch(tag)
        weight = _WEIGHT.fullmatch(parameter or "q=1")
        if language and weight:
            weights[language[1]] = max(float(weight[1]), weights.get(language[1], 0))
    return weights


async def _get_request_language(
    response: Response,
    language: Annotated[LanguageField, Query(description=FIELD_DESCRIPTION)] = None,
    accepted: AcceptLanguage = None,
) -> Language:
    chosen = language or negotiate_language(accepted)
    response.headers["Content-Language"] = chosen
    response.headers["Vary"] = "Accept-Language"
    return chosen


LanguageOfRequest = Annotated[Language, Depends(_get_request_language)]
"""A parameter for GET routes. It also sets the response headers ``Content-Language`` and ``Vary``."""
