"""Tests how a request selects its language."""

from dataclasses import asdict

import pytest

from app.api.language import negotiate_language
from app.character import character_pb2
from app.character.translations import localize_character
from app.db.migrations.versions.m0001_tables import CHARACTERS
from app.domain.languages import get_stored_language
from app.domain.rewards import Character
from tests.common.app.fakes import Api
from tests.common.clients import ROOT

URL = {"image_url": "https://example.com/can.jpg"}
PHOTO = {"image": ("can.jpg", (ROOT / "tests" / "data" / "can.jpg").read_bytes())}
BUILT_IN = [Character(code=code, name=name, type=kind, dialog=dialog) for code, name, _, kind, dialog in CHARACTERS]


@pytest.mark.parametrize(
    ("header", "language"),
    [
        ("", "ko"),
        ("en", "en"),
        ("EN-us", "en"),
        ("en_GB", "en"),
        ("en-US,en;q=0.9,ko;q=0.8", "en"),
        ("ko-KR,ko;q=0.9,en-US;q=0.8,en;q=0.7", "ko"),
        ("de-DE,de;q=0.9,en;q=0.8", "en"),
        ("ko;q=0.2, en ; Q=0.7", "en"),
        ("en, ko", "en"),
        ("ko, en", "ko"),
        ("*", "ko"),
        ("fr", "ko"),
        ("fr, *;q=0.5", "ko"),
        ("en;q=0.5, *;q=0.1", "en"),
        ("en;q=0.1, *;q=0.5", "ko"),
        ("en;q=0", "ko"),
        ("ko;q=0", "en"),
        ("ko;q=0.000, *", "en"),
        ("*;q=0", "ko"),
        ("ko;q=0, en;q=0", "ko"),
        ("en;q=nan", "ko"),
        ("ko;q=7, en;q=0.1", "en"),
        ("eng, kok", "ko"),
        (",;,;q=,한국어,,en", "en"),
        pytest.param("x," * 10_000 + "en", "ko", id="endless"),
    ],
)
def test_accept_language_is_negotiated(header, language):
    assert negotiate_language([header]) == language


@pytest.mark.parametrize(
    ("header", "field", "language"),
    [("", None, "ko"), ("en-US", None, "en"), ("en", "ko", "ko"), ("ko", "en-GB", "en"), ("en", "", "en")],
)
@pytest.mark.parametrize("as_form", [False, True])
def test_language_field_overrides_header(api: Api, as_form, header, field, language):
    fields = {} if field is None else {"language": field}
    body = {"files": PHOTO, "data": fields} if as_form else {"json": URL | fields}
    task_id = api.post(headers={"Accept-Language": header}, **body).json()["task_id"]
    assert api.scans.scans[task_id].language == language


def test_multiple_accept_language_headers_are_combined(api: Api):
    response = api.client.get("/items/drink-can", headers=[("Accept-Language", "fr"), ("Accept-Language", "en;q=0.5")])
    assert (response.headers["Content-Language"], response.headers["Vary"]) == ("en", "Accept-Language")


def test_unsupported_language_error_lists_supported_ones(api: Api):
    for response in (
        api.post(files=PHOTO, data={"language": "fr"}),
        api.post(json=URL | {"language": "fr"}),
        api.post(json=URL | {"language": 1}),
        api.client.get("/items?language=fr"),
    ):
        assert response.status_code == 422
        assert "ko or en" in response.json()["detail"].replace("'", "")


def test_retry_in_another_language_gets_the_first_scan(api: Api):
    first, second = (
        api.post(json=URL, headers={"Idempotency-Key": "k", "Accept-Language": language}) for language in ("en", "")
    )
    assert first.json() == second.json()


@pytest.mark.parametrize(("stored", "language"), [(None, "ko"), (b"en", "en"), ("en", "en"), (b"ja", "ko")])
def test_stored_language_falls_back_to_korean(stored, language):
    assert get_stored_language(stored) == language


@pytest.mark.parametrize("character", BUILT_IN, ids=lambda character: character.code)
def test_every_built_in_character_has_english_texts_and_a_picture(character):
    assert localize_character(character, "ko") == asdict(character)
    assert all(text.isascii() for text in localize_character(character, "en").values())
    assert (ROOT / "app" / "web" / "characters" / f"{character.code}.svg").is_file()


def test_history_is_translated_except_for_identifiers_and_changed_texts(api: Api):
    renamed = asdict(BUILT_IN[1]) | {"name": "종이왕"}
    api.users.known["u1"] = character_pb2.GetUserResponse(
        scans=[{"major_category": "재활용폐기물", "middle_category": "금속류"}, {"major_category": "미분류"}],
        characters=[{"character": renamed}],
    )
    me = api.client.get("/me", headers={"X-User-ID": "u1", "Accept-Language": "en"}).json()
    assert [(category["major_category"], category["category"]) for category in me["scans"]] == [
        ("재활용폐기물", "cans and scrap metal"),
        ("미분류", None),
    ]
    assert [(character["name"], character["type"]) for character in me["characters"]] == [("종이왕", "Paper character")]
