"""Tests the routes that give advice without a photo."""

from http import HTTPStatus

import pytest
from fastapi.testclient import TestClient

from app.api import shedding
from app.api.app import create_app
from app.domain.problem import Problem
from app.rules.catalogue import ITEMS
from app.settings import ApiSettings
from tests.common.app.fakes import Api


@pytest.mark.parametrize("query", ["", "?q=", "?q=+"])
def test_all_items_are_listed_without_a_user(api: Api, query):
    response = api.client.get(f"/items{query}")
    assert {item["item"] for item in response.json()["items"]} == set(ITEMS)
    assert (response.headers["Vary"], response.headers["Content-Language"]) == ("Accept-Language", "ko")


@pytest.mark.parametrize("query", ["drink can", "음료캔"])
def test_search_responds_in_requested_language(api: Api, query):
    response = api.client.get("/items", params={"q": query, "limit": 1, "language": "en"}).json()["items"]
    assert [(item["item"], item["name"], item["rule"]) for item in response] == [
        ("drink-can", "drink can", "재활용폐기물_금속류")
    ]


@pytest.mark.parametrize("query", ["\0", "%%%", "🥫", "(((", "z" * 100])
def test_search_for_nonsense_finds_nothing(api: Api, query):
    assert api.client.get("/items", params={"q": query}).json() == {"items": [], "total": 0}


def test_search_total_counts_matches_beyond_the_limit(api: Api):
    first, everything = (api.client.get("/items", params={"q": "bottle", "limit": limit}).json() for limit in (2, 100))
    assert first == {"items": everything["items"][:2], "total": len(everything["items"])}
    assert [match["exact"] for match in first["items"]] == [True, False]


@pytest.mark.parametrize("parameters", [{"q": "x" * 101}, {"limit": 0}, {"limit": 101}, {"limit": "all"}])
def test_search_parameters_are_bounded(api: Api, parameters):
    response = api.client.get("/items", params=parameters)
    assert (response.status_code, response.json()["errors"][0]["location"]) == (422, f"query.{next(iter(parameters))}")


def test_advice_links_to_rule_and_creates_no_scan(api: Api):
    advice = api.client.get("/items/drink-can", headers={"Accept-Language": "en"}).json()
    assert advice["disposal_steps"]
    assert "Korea" in advice["notice"]
    assert "reward" not in advice
    assert api.client.get(f"/rules/{advice['rule']}?language=en").json()["category"] == advice["category"]
    assert api.scans.scans == {}


@pytest.mark.parametrize(("path", "code"), [("/items/nothing", "unknown-item"), ("/rules/미분류", "unknown-rule")])
def test_unknown_id_is_not_found_and_not_cached(api: Api, path, code):
    response = api.client.get(path)
    assert (response.status_code, response.json()["type"]) == (404, f"urn:eco2:problem:{code}")
    assert response.headers["Cache-Control"] == "no-store", "a newer pod may know the ID"


@pytest.mark.parametrize(("kind", "questions"), [("builtin", False), ("stand-in", True), ("external", True)])
def test_only_the_built_in_model_takes_no_questions(environment, kind, questions):
    features = TestClient(create_app(ApiSettings(model_kind=kind))).get("/features").json()
    assert features == {"languages": ["ko", "en"], "questions": questions, "model_timeout_seconds": 60}


def test_advice_follows_the_name_and_the_case_of_a_match(api: Api):
    match = api.client.get("/items", params={"q": "부푼 아이패드"}).json()["items"][0]
    chosen = {"name": match["name"], "case": match["case"]["index"]}
    advice = api.client.get(f"/items/{match['item']}", params=chosen).json()
    assert (advice["name"], advice["case"]) == ("아이패드", match["case"])
    assert advice["disposal_steps"] == api.client.get("/items/swollen-battery").json()["disposal_steps"]


def test_advice_ignores_a_name_and_a_case_that_the_item_lacks(api: Api):
    advice = api.client.get("/items/tablet", params={"name": "<b>공짜</b>", "case": 99})
    assert advice.json() == api.client.get("/items/tablet").json()


@pytest.mark.parametrize("language", ["ko", "en"])
@pytest.mark.parametrize(
    "query", ["swollen phone smoke", "휴대폰 부풀고 연기", "toy with button battery", "부푼 아이패드"]
)
def test_advice_for_a_query_repeats_its_match(api: Api, query, language):
    parameters = {"q": query, "language": language}
    match = api.client.get("/items", params=parameters).json()["items"][0]
    advice = api.client.get(f"/items/{match['item']}", params=parameters).json()
    assert {field for field in match if match[field] != advice.get(field)} == {"exact"}
    assert advice != api.client.get(f"/items/{match['item']}", params={"language": language}).json()


@pytest.mark.parametrize("query", ["swollen phone", " ", "\0", "z" * 100])
def test_advice_ignores_a_query_that_does_not_match_the_item(api: Api, query):
    assert api.client.get("/items/tablet", params={"q": query}).json() == api.client.get("/items/tablet").json()


def test_advice_query_is_bounded(api: Api):
    response = api.client.get("/items/tablet", params={"q": "x" * 101})
    assert (response.status_code, response.json()["errors"][0]["location"]) == (422, "query.q")


def test_only_advice_for_a_query_waits_for_other_searches(api: Api, monkeypatch):
    monkeypatch.setattr(shedding, "WAIT_SECONDS", 0)
    refusal = Problem(HTTPStatus.SERVICE_UNAVAILABLE, "unavailable", "No search can start.")
    monkeypatch.setattr(api.client.app.state, "searches", shedding.ConcurrencyLimiter(0, lambda: refusal))
    assert [api.client.get(f"/items/tablet{query}").status_code for query in ("?q=ipad", "")] == [503, 200]
