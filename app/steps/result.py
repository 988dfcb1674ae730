"""Composes the result of a scan from what the model saw and the rules."""

from collections.abc import Mapping
from typing import Any

from app import rules
from app.domain.languages import Language, Text
from app.rules.advice import Advice, Guess, advice_for_scan, summarize_item
from app.rules.catalogue import ITEMS, RULES
from app.rules.identification import decide_rule, list_insufficiencies

_UNSURE = Text("사진 속 물건이 무엇인지 확인하지 못했어요.", "The thing in the photo could not be identified.")
_SORRY = Text(
    "죄송해요, 사진만으로는 어떻게 버려야 하는지 알려 드리기 어려워요.",
    "Sorry, I cannot tell from this photo how to dispose of it.",
)
_WHICH = Text(
    "사진만으로는 확실하지 않아요. 이 중 어느 것인가요? {}. 여기에 없으면 이름으로 찾거나 다시 찍어 주세요.",
    "I am not sure. Which of these is it: {}? If it is something else, search by name or take another photo.",
)
_RETAKE = Text(
    "물건이 잘 보이도록 밝은 곳에서 다시 찍어 주시거나 사는 곳의 분리배출 안내를 확인해 주세요.",
    "Take another photo in good light, or check your district's recycling guide.",
)
_NOTHING_FOUND = Text("사진에서 버릴 물건을 찾지 못했어요.", "Nothing to dispose of was found in the photo.")
_NO_WASTE = Text(
    "이 사진에는 버릴 물건이 없는 것 같아요. 버리려는 물건 하나가 크게 보이도록 다시 찍어 주세요.",
    "This photo does not seem to show any waste. Take a close photo of the one thing that you want to dispose of.",
)
_SAFETY_FIRST = Text(
    "불이 나거나 가스가 새고 있을 수 있어요. 안전 수칙을 먼저 따르고, 위험이 지나간 뒤에 버려 주세요.",
    "There may be a fire or a gas leak. Follow the safety steps first, and dispose of it only when that is safe.",
)
_MIN_PROBABILITY = 0.02


def rule_for_classification(classification: Mapping[str, Any]) -> str | None:
    """Returns the name of the rule for a classification, or None if there is none."""
    name = rules.rule_name(classification["major_category"], classification["middle_category"])
    return name if name in RULES else None


def rule_for_vision_output(seen: Mapping[str, Any]) -> str | None:
    """Returns the name of the rule that applies. The thing's name can overrule the model's category."""
    classification = seen["classification"]
    return decide_rule(
        rule_for_classification(classification), classification["minor_category"], seen["situation_tags"]
    )


def apply_rule(seen: Mapping[str, Any], rule: str | None) -> dict[str, Any]:
    """Returns the output of the vision step with the rule's categories, by which rewards and statistics go."""
    if rule is None:
        return dict(seen)
    major, middle = rules.rule_categories(rule)
    return {**seen, "classification": {**seen["classification"], "major_category": major, "middle_category": middle}}


def find_insufficiencies(seen: Mapping[str, Any], rule: str, language: Language) -> list[str]:
    """Returns what the catalogue requires before the thing can be disposed of."""
    return list_insufficiencies(rule, seen["classification"]["minor_category"], seen["situation_tags"], language)


def advice_for_vision_output(seen: Mapping[str, Any], language: Language) -> Advice:
    """Returns the rules' advice for the output of the vision step."""
    return advice_for_scan(
        rule_for_classification(seen["classification"]),
        seen["classification"]["minor_category"],
        guesses=[Guess(**guess) for guess in seen.get("guesses", ())],
        tags=seen["situation_tags"],
        language=language,
    )


def other_guesses(seen: Mapping[str, Any], advice: Advice, language: Language) -> list[dict[str, Any]]:
    """Returns the plausible guesses other than the identified item. Stored guesses may be of another release."""
    return [
        summarize_item(guess["item"], language).model_dump() | guess
        for guess in seen.get("guesses", ())
        if guess["item"] in ITEMS and guess["item"] != advice.item and guess["probability"] >= _MIN_PROBABILITY
    ]


def answer_in_emergency(seen: Mapping[str, Any], rule: str, language: Language) -> dict[str, Any]:
    """Returns the wording for an emergency. The model is not asked, because it could contradict the safety steps."""
    return {"insufficiencies": find_insufficiencies(seen, rule, language), "answer": _SAFETY_FIRST.to(language)}


def answer_without_rule(seen: Mapping[str, Any], guesses: list[dict[str, Any]], language: Language) -> dict[str, Any]:
    """Returns the wording for a scan to which no rule applies. The model is not asked, because it could only guess."""
    if rules.NO_WASTE_TAG in seen["situation_tags"]:
        return {"insufficiencies": [_NOTHING_FOUND.to(language)], "answer": _NO_WASTE.to(language)}
    names = ", ".join(f"‘{guess['name']}’" for guess in guesses)
    answer = _WHICH.to(language).format(names) if names else f"{_SORRY.to(language)} {_RETAKE.to(language)}"
    return {"insufficiencies": [_UNSURE.to(language)], "answer": answer}
