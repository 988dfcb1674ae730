"""Tests that the stand-in model answers in any schema that it is given."""

import json
from typing import Any

import pytest

from lab.model.answers import ANSWER_SCHEMA, LABEL, VISION_SCHEMA, content_for, fill
from lab.model.chat import Call

TEXT = {"type": "string"}
TEXTS = {"type": "array", "items": TEXT}


def closed(**properties: Any) -> dict[str, Any]:
    return {"type": "object", "properties": properties, "required": [*properties], "additionalProperties": False}


CLASSIFICATION = closed(
    classification=closed(
        major_category={"enum": ["미분류", "재활용폐기물"]},
        middle_category={"enum": ["종이", "무색페트병"]},
        minor_category={"anyOf": [TEXT, {"type": "null"}]},
    ),
    situation_tags={"type": "array", "items": {"enum": ["심하게_오염됨", "투명함"]}},
)
DISPOSAL = closed(disposal_steps=TEXTS, insufficiencies=TEXTS, user_answer=TEXT)


def call(name: str, schema: dict[str, Any], text: str = "") -> Call:
    wanted = {"type": "json_schema", "json_schema": {"name": name, "schema": schema}}
    return Call(model="m", messages=[{"role": "user", "content": text}], response_format=wanted)


def test_a_classification_keeps_to_the_enums_it_was_given() -> None:
    said = json.loads(content_for(call(VISION_SCHEMA, CLASSIFICATION), ("재활용폐기물", "무색페트병")))
    assert said == {
        "classification": {
            "major_category": "재활용폐기물",
            "middle_category": "무색페트병",
            "minor_category": "생수병",
        },
        "situation_tags": ["투명함"],
    }


def test_the_steps_come_from_the_rule_in_the_prompt() -> None:
    rule = json.dumps({"이름": "종이류", "배출방법_공통": ["테이프를 뗍니다.", "묶습니다."]}, ensure_ascii=False)
    said = json.loads(content_for(call(ANSWER_SCHEMA, DISPOSAL, f"규칙 {{아래}}:\n<rule>{rule}</rule>"), None))
    assert said["disposal_steps"] == ["테이프를 뗍니다.", "묶습니다."]
    assert "종이류" in said["user_answer"]


def test_every_answer_for_people_says_whose_it_is() -> None:
    assert json.loads(content_for(call(ANSWER_SCHEMA, DISPOSAL), None))["user_answer"].startswith(LABEL)


def test_it_answers_in_english_when_asked_to() -> None:
    said = json.loads(content_for(call(ANSWER_SCHEMA, DISPOSAL, json.dumps({"language": "en"})), None))
    assert said["user_answer"].startswith("[stand-in model]")
    assert all(text.isascii() for text in (said["user_answer"], *said["disposal_steps"]))


def test_a_value_outside_the_enum_gives_way() -> None:
    assert fill(closed(kind={"enum": ["a", "b"]}), {"kind": "c"}) == {"kind": "a"}


def test_a_nullable_field_is_null_unless_something_is_wanted_that_it_takes() -> None:
    schema = closed(note={"anyOf": [{"enum": ["a", "b"]}, {"type": "null"}]})
    assert [fill(schema, {"note": value}) for value in (None, "b", "z")] == [
        {"note": None},
        {"note": "b"},
        {"note": None},
    ]


def test_definitions_are_followed() -> None:
    schema = closed(one={"$ref": "#/$defs/one"}) | {"$defs": {"one": closed(name=TEXT)}}
    assert fill(schema, {"name": "x"}) == {"one": {"name": "x"}}


@pytest.mark.parametrize(("kind", "value"), [("integer", 0), ("number", 0), ("boolean", False), ("null", None)])
def test_every_type_has_a_value(kind: str, value: object) -> None:
    assert fill(closed(field={"type": kind}), {}) == {"field": value}
