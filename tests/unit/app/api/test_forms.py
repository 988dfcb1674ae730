from collections.abc import Iterator
from typing import Any

import pytest
from pydantic import BaseModel, ValidationError

from app.rules import MAJOR_CATEGORIES, SITUATION_TAGS
from app.steps.forms import DisposalAnswer, WasteClassification

CAN = {
    "major_category": "재활용폐기물",
    "middle_category": "금속류",
    "minor_category": " 알루미늄캔 ",
    "situation_tags": [],
}
ADVICE = {"insufficiencies": ["", "라벨"], "user_answer": "하나. 둘! 셋? 넷."}


def objects(schema: Any) -> Iterator[dict[str, Any]]:
    if isinstance(schema, dict):
        if "properties" in schema:
            yield schema
        for part in schema.values():
            yield from objects(part)
    elif isinstance(schema, list):
        for part in schema:
            yield from objects(part)


@pytest.mark.parametrize("form", [WasteClassification, DisposalAnswer])
def test_schemas_suit_strict_structured_output(form: type[BaseModel]) -> None:
    for schema in objects(form.model_json_schema()):
        assert schema["additionalProperties"] is False
        assert set(schema["required"]) == set(schema["properties"]), (
            "strict structured output rejects optional properties"
        )


def test_classification_schema_lists_allowed_values() -> None:
    properties = WasteClassification.model_json_schema()["properties"]
    assert properties["major_category"]["enum"] == list(MAJOR_CATEGORIES)
    assert properties["situation_tags"]["items"]["enum"] == list(SITUATION_TAGS)
    assert list(properties) == ["major_category", "middle_category", "minor_category", "situation_tags"]


def test_classification_is_normalised() -> None:
    seen = WasteClassification.model_validate(
        CAN | {"situation_tags": [SITUATION_TAGS[0], "made up", SITUATION_TAGS[0]], "confidence": 0.9}
    )
    assert (seen.minor_category, seen.situation_tags) == ("알루미늄캔", [SITUATION_TAGS[0]])


def test_only_recyclable_waste_has_a_middle_category() -> None:
    food = CAN | {"major_category": "음식물류폐기물", "middle_category": "음식물류폐기물"}
    assert WasteClassification.model_validate(food).middle_category is None


@pytest.mark.parametrize(
    "nonsense",
    [
        {"major_category": "쓰레기"},
        {"middle_category": None},
        {"middle_category": "플라스틱"},
        {"situation_tags": "깨짐"},
    ],
)
def test_invalid_classification_is_rejected(nonsense: dict[str, Any]) -> None:
    with pytest.raises(ValidationError):
        WasteClassification.model_validate(CAN | nonsense)


def test_answer_is_trimmed_to_three_sentences_without_empty_items() -> None:
    advice = DisposalAnswer.model_validate(ADVICE)
    assert advice.user_answer == "하나. 둘! 셋?"
    assert advice.insufficiencies == ["라벨"]


@pytest.mark.parametrize(
    "text",
    [
        "1. Empty the can. 2. Rinse it.",
        "Do this: 1. Empty it. 2. Rinse it. 3. Crush it. 4. Put it in the bin.",
        "1) 비웁니다.\n2) 헹굽니다.\n3) 말립니다.\n4) 내놓습니다.",
        "It is a can.\n- Empty it.\n- Rinse it.\n- Crush it.",
        "Remove other parts, e.g. Velcro. Rinse it for approx. ten seconds. Then recycle it.",
    ],
)
def test_answer_is_not_cut_inside_a_list_or_at_an_abbreviation(text: str) -> None:
    assert DisposalAnswer.model_validate(ADVICE | {"user_answer": text}).user_answer == text


@pytest.mark.parametrize(
    "text",
    [
        "None",
        "none.",
        "N/A",
        "null",
        "-",
        "[]",
        "No issues found.",
        "Nothing to do",
        "없음",
        "해당 없음",
        "부족한 점이 없습니다.",
    ],
)
def test_placeholder_is_not_an_insufficiency(text: str) -> None:
    assert DisposalAnswer.model_validate(ADVICE | {"insufficiencies": [text]}).insufficiencies == []


@pytest.mark.parametrize("text", ["뚜껑이 없습니다.", "No lid", "None of the labels has been removed.", "Not rinsed"])
def test_negative_insufficiency_is_kept(text: str) -> None:
    assert DisposalAnswer.model_validate(ADVICE | {"insufficiencies": [text]}).insufficiencies == [text]


@pytest.mark.parametrize("nonsense", [{"user_answer": " "}, {"insufficiencies": None}])
def test_empty_answer_is_rejected(nonsense: dict[str, Any]) -> None:
    with pytest.raises(ValidationError):
        DisposalAnswer.model_validate(ADVICE | nonsense)
