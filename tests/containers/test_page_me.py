"""The page shows the user's scans and characters, and handles none, many, and an API that does not respond."""

from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import expect

from tests.common.accessibility import assert_accessible
from tests.common.clients import ModelControl
from tests.common.pages import ME, FailingRoute, ScanPage

pytestmark = pytest.mark.long

MARKUP = "<img src=x onerror=alert(1)><b>굵게</b>"
MANY = 300


def character(name: str) -> dict[str, str]:
    return {"name": name, "type": "금속류", "dialog": "찌그러뜨려 줘요", "granted_at": "2026-03-03T09:41:07Z"}


def user(*names: str) -> dict[str, Any]:
    """Returns a response body for ``GET /me``."""
    scans = [
        {"major_category": "재활용폐기물", "middle_category": "금속류", "count": 7},
        {"major_category": "대형폐기물", "middle_category": None, "count": 1},
    ]
    return {"scans": scans, "characters": [character(name) for name in names], "last_visit": "2026-03-03T09:41:07Z"}


def open_me(page: ScanPage) -> None:
    page.find("#me-title").click()


def test_new_character_is_shown_as_soon_as_it_is_granted(page: ScanPage, photo: Path, model: ModelControl) -> None:
    requests: list[str] = []
    page.tab.on("request", lambda request: requests.append(request.url) if ME.search(request.url) else None)
    page.ask(photo)
    page.expect_answer()
    expect(page.find("#reward")).to_contain_text("새 캐릭터를 만났어요: ")
    earned = page.find("#reward").inner_text().partition(": ")[2]
    assert requests == [], "the page requested /me before the user opened it"
    open_me(page)
    expect(page.find("#me-characters strong")).to_have_text([earned])
    expect(page.find("#me-summary")).to_have_text("1번 물어봤어요. 캐릭터 1개를 만났어요.")
    assert page.errors == []


def test_open_history_panel_updates_after_scans(page: ScanPage, photo: Path, model: ModelControl) -> None:
    open_me(page)
    expect(page.find("#me-summary")).to_contain_text("아직 기록이 없어요")
    page.ask(photo)
    expect(page.find("#me-characters li")).to_have_count(1)
    page.find("#again").click()
    page.ask(photo)
    expect(page.find("#me-summary")).to_have_text("2번 물어봤어요. 캐릭터 1개를 만났어요.")


def test_page_waits_for_delayed_character(page: ScanPage, photo: Path, model: ModelControl) -> None:
    page.ask(photo)
    expect(page.find("#reward")).to_contain_text("새 캐릭터를 만났어요: ")
    earned = page.find("#reward").inner_text().partition(": ")[2]
    answers = iter([user(), user(), user(earned)])
    page.tab.route(ME, lambda route: route.fulfill(json=next(answers)))
    open_me(page)
    expect(page.find("#me-characters strong")).to_have_text([earned])


def test_history_works_without_local_storage(page: ScanPage, photo: Path, model: ModelControl) -> None:
    page.tab.add_init_script("delete window.localStorage; Object.defineProperty(window, 'localStorage', {value: null})")
    page.open()
    page.ask(photo)
    expect(page.find("#reward")).to_contain_text("새 캐릭터를 만났어요: ")
    open_me(page)
    expect(page.find("#me-characters li")).to_have_count(1)


@pytest.mark.parametrize(
    ("status", "title"),
    [(401, "로그인이 필요해요"), (503, "서버에 문제가 생겼어요"), (None, "연결할 수 없어요")],
    ids=["signed out", "server down", "offline"],
)
def test_history_error_shows_reason_and_retry(page: ScanPage, status: int | None, title: str) -> None:
    if status is None:
        page.context.set_offline(True)
    else:
        page.tab.route(ME, FailingRoute(status, {}))
    open_me(page)
    expect(page.find("#me-summary")).to_have_text(title)
    assert_accessible(page)
    page.context.set_offline(False)
    page.tab.evaluate("sessionStorage.setItem('eco2.token', 'a.b.c')")
    assert page.retry("#me-retry", ME).headers["authorization"] == "Bearer a.b.c"
    expect(page.find("#me-summary")).to_contain_text("아직 기록이 없어요")
    expect(page.find("#me-retry")).to_be_hidden()
    expect(page.find("#me-title")).to_be_focused()


@pytest.mark.parametrize(
    "names",
    [["캐니"], [f"캐릭터 {n}" for n in range(MANY)], ["긴이름" * 60, "x" * 200, MARKUP]],
    ids=["one", "many", "odd"],
)
def test_character_list_is_accessible(page: ScanPage, names: list[str]) -> None:
    page.tab.route(ME, lambda route: route.fulfill(json=user(*names)))
    page.press_until("#me-title")
    page.tab.keyboard.press("Enter")
    expect(page.find("#me-characters strong")).to_have_text(names)
    expect(page.find("#me-scans li")).to_have_text(["금속류 7번", "대형폐기물 1번"])
    expect(page.find("#me-visit")).to_have_text("마지막 방문: 2026년 3월 3일")
    assert_accessible(page)
    assert page.errors == []
