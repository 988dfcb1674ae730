"""The answers, in the two forms of app/steps/chain.py. They claim nothing of the thing's state, which is not judged."""

from typing import Any

from pydantic import BaseModel

from app import rules
from app.builtin_model.items import ITEMS, RULES, categories, steps
from app.builtin_model.recognition import Recognition
from app.character.rewards import Classification

_STATE_NOT_JUDGED = "오염이나 라벨 상태는 판단하지 않았으니 버리는 순서를 보며 직접 확인해 주세요."
_QUESTION_NOT_READ = "적어 주신 질문에는 언어 모델이 연결되어 있어야 답할 수 있어요."


class Question(BaseModel):
    """What is used of the document that scan-worker sends with its second call."""

    classification: Classification
    user_input: str | None = None


def classification(seen: Recognition) -> dict[str, Any]:
    major, middle = categories(seen.rule or rules.UNKNOWN)
    return {
        "major_category": major,
        "middle_category": middle,
        "minor_category": seen.item,
        "situation_tags": {None: [rules.UNSURE_TAG], rules.UNKNOWN: [rules.NO_WASTE_TAG]}.get(seen.rule, []),
    }


def disposal(question: Question) -> dict[str, Any]:
    """Raises ``ValueError`` for a category without a rule."""
    seen = question.classification
    rule = rules.rule_name(seen.major_category, seen.middle_category)
    if rule not in RULES:
        raise ValueError("the category has no rule")
    item = ITEMS.get((rule, seen.minor_category or ""))
    sentences = [f"사진 속 물건은 ‘{item.name if item else RULES[rule].name}’ 같아요.", _STATE_NOT_JUDGED]
    if question.user_input:
        sentences.append(_QUESTION_NOT_READ)
    return {"disposal_steps": steps(rule, item), "insufficiencies": [], "user_answer": " ".join(sentences)}
