"""Builds the two response formats of app/steps/chain.py. The model does not judge an item's condition."""

from typing import Any

from pydantic import BaseModel

from app import rules
from app.builtin_model.recognition import Recognition
from app.domain.rewards import Classification
from app.rules.advice import Guess, advice_for_scan
from app.rules.catalogue import DEFAULT_LANGUAGE, ITEMS, RULES, Language, Text

_ITEM = Text("사진 속 물건은 ‘{}’ 같아요.", "This looks like {}.")
_CATEGORY = Text("사진 속 물건은 ‘{}’ 같아요.", "This seems to belong with {}.")
_NOT_JUDGED = Text(
    "물건 하나만 보았고 오염이나 라벨 상태는 판단하지 않았으니, 여러 개라면 하나씩 찍고 상태는 직접 확인해 주세요.",
    "I did not check it for dirt or labels, so please do that yourself, and scan other items separately.",
)
_QUESTION_NOT_READ = Text(
    "적어 주신 질문에는 언어 모델이 연결되어 있어야 답할 수 있어요.",
    "I cannot answer your question, because no language model is connected.",
)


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
    opening, name = (_ITEM, ITEMS[advice.item].name) if advice.item else (_CATEGORY, RULES[rule].name)
    sentences = [opening.to(language).format(name.to(language)), _NOT_JUDGED.to(language)]
    if question.user_input:
        sentences.append(_QUESTION_NOT_READ.to(language))
    # Only the workers of earlier releases read the steps, during an update.
    return {"disposal_steps": advice.disposal_steps, "insufficiencies": [], "user_answer": " ".join(sentences)}
