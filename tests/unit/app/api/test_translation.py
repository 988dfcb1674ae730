"""Tests the parameter ``language`` of a scan's status."""

from dataclasses import replace
from itertools import permutations
from typing import Any

import pytest

from app.builtin_model.recognition import Recognition
from app.domain.languages import LANGUAGES, Language
from app.rules import UNKNOWN
from app.rules.advice import Guess
from app.rules.catalogue import ITEMS, RULES, WARNINGS
from app.state.record import Reason, Record, Status, Step, WaitCause, encode_error_field, encode_waiting_notice
from tests.common.app.fakes import Api
from tests.common.builtin_scans import run_builtin_scan

TASK = "3f2b8f9e-8f0a-4a53-9f4e-0d6b6c1a2b3c"
DONE = Record(task_id=TASK, version=8, status=Status.COMPLETED, step=Step.COMPLETE, progress=100)
CAN = Recognition(ITEMS["drink-can"].rule, "drink-can")
GUESSES = (
    Guess(item="glass-jar", probability=0.4),
    Guess(item="aerosol-can", probability=0.3),
    # These share a warning, which only their sum makes likely. A result does not list the second one.
    Guess(item="broken-glass", probability=0.09),
    Guess(item="kitchen-knife", probability=0.015),
)

both_directions = pytest.mark.parametrize(("original", "wanted"), list(permutations(LANGUAGES)))


def read_status(api: Api, language: str, **fields: Any) -> dict[str, Any]:
    api.scans.records[TASK] = replace(DONE, **fields)
    return api.client.get(f"/task/{TASK}/status", params={"language": language}).json()


@both_directions
@pytest.mark.parametrize("question", [None, "Why?"])
def test_translation_equals_a_scan_in_that_language(
    api: Api, original: Language, wanted: Language, question: str | None
) -> None:
    items = {item.rule: Recognition(item.rule, item.id) for item in ITEMS.values()}
    categories = [Recognition(rule, None, guesses) for rule in (*RULES, UNKNOWN, None) for guesses in ((), GUESSES)]
    for seen in (*items.values(), *categories):
        stored, expected = (run_builtin_scan(seen, language, question) for language in (original, wanted))
        api.scans.vision_outputs[TASK] = stored.vision_output
        status = read_status(api, wanted, partial_result=stored.partial_result, result=stored.result)
        assert status["result"] == expected.result | {"untranslated": []}
        assert status["partial_result"] == expected.partial_result | {"untranslated": []}


def test_translation_works_after_the_vision_output_has_expired(api: Api) -> None:
    seen = Recognition(ITEMS["glass-jar"].rule, None, GUESSES[:2])
    status = read_status(api, "en", result=run_builtin_scan(seen, "ko").result)
    assert status["result"] == run_builtin_scan(seen, "en").result | {"untranslated": []}


def test_translation_finds_the_warning_of_a_guess_without_its_condition(api: Api) -> None:
    gas = WARNINGS["gas"].text
    stored = run_builtin_scan(Recognition(None, None, GUESSES[:2]), "ko").result | {"warnings": [gas.ko]}
    assert read_status(api, "en", result=stored)["result"]["warnings"] == [gas.en]


def test_translation_keeps_and_lists_texts_that_the_rules_do_not_have(api: Api) -> None:
    korean, english = (run_builtin_scan(CAN, language).result for language in ("ko", "en"))
    own = {"answer": "네, 떼 주세요.", "insufficiencies": ["빨대를 빼요."], "warnings": ["날카로워요."]}
    result = read_status(api, "en", result=korean | own)["result"]
    assert sorted(result.pop("untranslated")) == ["날카로워요.", "네, 떼 주세요.", "빨대를 빼요."]
    assert result == english | own


def test_translation_accepts_a_result_of_the_first_releases(api: Api) -> None:
    seen = {
        "classification": {"major_category": "재활용폐기물", "middle_category": "금속류", "minor_category": "캔"},
        "situation_tags": [],
    }
    stored = seen | {"answer": "캔이에요.", "disposal_steps": ["헹궈서 내놓습니다."], "insufficiencies": []}
    status = read_status(api, "en", partial_result=seen, result=stored)
    assert status["result"] == stored | {"language": "en", "untranslated": ["캔이에요.", "헹궈서 내놓습니다."]}


@both_directions
def test_translation_covers_error_waiting_and_character(api: Api, original: Language, wanted: Language) -> None:
    rewards = {
        language: {"status": "granted", "character": {"code": "char-metal", "name": name, "dialog": "Hello"}}
        for language, name in (("ko", "메탈리"), ("en", "Metally"))
    }
    status = read_status(
        api,
        wanted,
        error=encode_error_field(Reason.CANCELLED, original),
        waiting=encode_waiting_notice(original, WaitCause.UNREACHABLE),
        result=run_builtin_scan(CAN, original).result | {"reward": rewards[original]},
    )
    assert status["error"] == encode_error_field(Reason.CANCELLED, wanted)
    assert status["waiting"] == encode_waiting_notice(wanted, WaitCause.UNREACHABLE)
    assert status["result"]["reward"] == rewards[wanted]


def test_status_is_unchanged_in_its_own_language_and_ignores_the_header(api: Api) -> None:
    stored = run_builtin_scan(CAN, "ko").result
    assert read_status(api, "ko", result=stored)["result"] == stored
    assert api.client.get(f"/task/{TASK}/status", headers={"Accept-Language": "en"}).json()["result"] == stored


def test_status_refuses_an_unsupported_language(api: Api) -> None:
    assert read_status(api, "fr")["status"] == 422
