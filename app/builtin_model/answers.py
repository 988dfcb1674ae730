"""Builds the two response formats of app/steps/chain.py. The model does not judge an item's condition."""

from typing import Any

from pydantic import BaseModel

from app import rules
from app.builtin_model.recognition import Recognition
from app.domain.builtin_reply import write_builtin_reply
from app.domain.languages import DEFAULT_LANGUAGE, Language
from app.domain.rewards import Classification
from app.rules.advice import Guess, advice_for_scan
from app.rules.catalogue import ITEMS, RULES


class Question(BaseModel):
    """The fields that the model reads from scan-worker's second call."""

    classification: Classification
    guesses: list[Guess] = []
    user_input: str | None = None
    language: Language = DEFAULT_LANGUAGE


def build_classification_answer(seen: Recognition) -> dict[str, Any]:
    major, middle = rules.rule_categories(seen.rule or rules.UNKNOWN)
    return {
        "major_category": major,
        "middle_category": middle,
        "minor_category": ITEMS[seen.item].name.ko if seen.item else None,
        "situation_tags": {None: [rules.UNSURE_TAG], rules.UNKNOWN: [rules.NO_WASTE_TAG]}.get(seen.rule, []),
        "guesses": [guess.model_dump() for guess in seen.guesses],
    }


def build_disposal_answer(question: Question) -> dict[str, Any]:
    """Raises ``ValueError`` for a category without a rule."""
    seen = question.classification
    language = question.language
    rule = rules.rule_name(seen.major_category, seen.middle_category)
    if rule not in RULES:
        raise ValueError("the category has no rule")
    advice = advice_for_scan(rule, seen.minor_category, guesses=question.guesses, language=language)
    name = ITEMS[advice.item].name if advice.item else RULES[rule].name
    reply = write_builtin_reply(name, language, is_item=bool(advice.item), has_question=bool(question.user_input))
    return {"insufficiencies": [], "user_answer": reply}
