"""Builds the stand-in's answers: a category for a picture, and steps for a rule."""

import json
from collections.abc import Mapping
from typing import Any

from lab.model.chat import ChatRequest

VISION_SCHEMA = "waste_classification"
ANSWER_SCHEMA = "disposal_answer"

LABEL = "[모의 모델]"
"""This prefix marks each answer, so that nobody mistakes it for a real model's."""
ENGLISH_LABEL = "[stand-in model]"

_MAX_STEPS = 10
_STEPS_KEY = "배출방법_공통"
"""The key of the steps in the rule that the prompt contains."""

_DETAILS: dict[str, tuple[str, tuple[str, ...]]] = {
    "종이": ("상자류", ("테이프_있음", "택배상자")),
    "종이팩": ("일반팩", ("깨끗이_헹굼", "뚜껑_있음")),
    "무색페트병": ("생수병", ("투명함", "뚜껑_있음")),
    "플라스틱류": ("용기류", ("색깔_있음", "내용물_비움")),
    "비닐류": ("비닐봉투", ()),
    "발포합성수지": ("스티로폼 상자", ("흰색_스티로폼", "테이프_있음")),
    "유리병": ("음료병", ("라벨_있음", "뚜껑_있음")),
    "금속류": ("알루미늄캔", ("내용물_비움",)),
    "의류및원단": ("상의", ()),
    "전지": ("건전지", ("여러_개",)),
    "조명제품": ("LED 전구", ("LED_조명",)),
    "전기전자제품": ("소형가전", ()),
}
"""The minor category and the tags of a thing, by its middle category."""

Categories = tuple[str, str]
"""The major and the middle category of a picture."""


def build_answer_content(call: ChatRequest, categories: Categories | None, filler: str = "") -> str:
    """Returns the content of the answer to ``call``, whose picture has these categories.

    ``filler`` replaces the free text, to produce an answer of a given size.
    """
    if call.answer_schema is None:
        return f"{LABEL} {filler or '질문을 받았습니다. JSON 스키마를 주시면 그 형식으로 답합니다.'}"
    wanted = _build_classification_answer(*categories) if categories else _build_disposal_answer(call.text)
    if filler:
        wanted |= {"minor_category": filler, "user_answer": filler}
    return json.dumps(fill_schema(call.answer_schema.content, wanted), ensure_ascii=False)


def _build_classification_answer(major: str, middle: str) -> dict[str, Any]:
    minor, tags = _DETAILS.get(middle, (None, ()))
    return {"major_category": major, "middle_category": middle, "minor_category": minor, "situation_tags": tags}


def _build_disposal_answer(prompt: str) -> dict[str, Any]:
    """Returns the steps of the rule in the prompt, or two generic steps."""
    name = _find_json_value(prompt, "이름")
    if _find_json_value(prompt, "language") == "en":
        general = ["Empty it and remove any dirt.", "Put it out as your district's recycling guide says."]
        opening = f"{ENGLISH_LABEL} This belongs with {name or 'recyclable waste'}."
    else:
        general = ["내용물을 비우고 이물질을 제거합니다.", "거주지의 분리배출 안내에 따라 내놓습니다."]
        opening = f"{LABEL} 사진 속 물건은 {name or '분리배출 대상'}입니다."
    steps = _find_json_value(prompt, _STEPS_KEY) or general
    return {"disposal_steps": steps[:_MAX_STEPS], "insufficiencies": [], "user_answer": f"{opening} {steps[0]}"}


def _find_json_value(text: str, key: str) -> Any:
    """Returns the value of a key in JSON that is embedded in a text, or None."""
    _, found, rest = text.partition(f'"{key}":')
    return json.JSONDecoder().raw_decode(rest.lstrip())[0] if found else None


def fill_schema(schema: Mapping[str, Any], wanted: Mapping[str, Any]) -> Any:
    """Returns a value that matches the schema. ``wanted`` maps property names, at any depth, to their values.

    If an enum lacks the wanted value, a property gets the enum's first value and a list item is omitted.
    """

    def fill_subschema(part: Mapping[str, Any], value: Any) -> Any:
        if "$ref" in part:
            return fill_subschema(schema["$defs"][part["$ref"].rpartition("/")[2]], value)
        if variants := part.get("anyOf"):
            possible = [fill_subschema(variant, value) for variant in variants]
            return value if value in possible else None if None in possible else possible[0]
        if "enum" in part:
            return value if value in part["enum"] else part["enum"][0]
        match part.get("type"):
            case "object":
                return {
                    name: fill_subschema(subschema, wanted.get(name))
                    for name, subschema in part.get("properties", {}).items()
                }
            case "array":
                return [item for item in value or () if fill_subschema(part.get("items", {}), item) == item]
            case "string":
                return value if isinstance(value, str) else "모의 모델의 답변입니다."
            case "integer" | "number":
                return 0
            case "boolean":
                return False
        return None

    return fill_subschema(schema, None)
