"""An erasure that has started finishes, and leaves no photo, answer, search or user ID in the browser."""

import base64
import json
from pathlib import Path

import pytest
from playwright.sync_api import Route, expect

from tests.common.accessibility import assert_accessible
from tests.common.clients import Scans, wait_for
from tests.common.pages import ME, SUBMIT, FailingRoute, ScanPage, write_large_heic

pytestmark = pytest.mark.usefixtures("model")

USER_ID = "localStorage.getItem('eco2.user')"
_SHOWN = "[location.href, document.documentElement.outerHTML, document.getElementById('query').value].join()"


def erase(page: ScanPage) -> None:
    page.tab.once("dialog", lambda dialog: dialog.accept())
    # A tap could miss the button, which moves when the history has loaded.
    page.find("#erase").press("Enter")


def erase_without_response(page: ScanPage, *, reaches_server: bool) -> None:
    """Starts an erasure whose response never arrives. Later requests are not affected."""

    def withhold_response(route: Route) -> None:
        if route.request.method != "DELETE":
            route.continue_()
            return
        if reaches_server:
            route.fetch()
        page.tab.route(ME, lambda later: later.continue_())
        page.tab.evaluate("window.isWithheld = true")

    page.tab.route(ME, withhold_response)
    page.find("#me-title").tap()
    erase(page)
    page.tab.wait_for_function("() => window.isWithheld")


def sign_in(page: ScanPage, subject: str) -> None:
    claims = base64.urlsafe_b64encode(json.dumps({"sub": subject}).encode()).decode().rstrip("=")
    page.tab.evaluate("token => sessionStorage.setItem('eco2.token', token)", f"header.{claims}.signature")


def find_traces(page: ScanPage, *traces: str) -> list[str]:
    """Returns the traces that the page's elements or its storage have after an erasure."""
    page.expect_after_reload(page.find("#erased"))
    expect(page.find("#erased")).to_be_in_viewport()
    everything = page.tab.evaluate(_SHOWN) + page.read_storage()
    return [trace for trace in (";base64,", *traces) if trace in everything]


@pytest.mark.long
def test_erasure_leaves_nothing_in_any_tab(page: ScanPage, photo: Path, scans: Scans) -> None:
    page.ask(photo)
    page.expect_answer()
    user, status = page.tab.evaluate(USER_ID), page.status()
    traces = (user, photo.name, status["task_id"], status["result"]["answer"], status["result"]["name"])
    other = ScanPage(page.context.new_page(), page.address)
    other.open(f"#scan={status['task_id']}")
    other.expect_answer()
    page.find("#again").tap()
    page.find("#me-title").tap()
    erase(page)
    assert find_traces(page, *traces) == []
    assert find_traces(other, *traces) == []
    assert scans.http.get(f"/task/{status['task_id']}/status").status_code == 404
    assert_accessible(page)

    page.tab.go_back()
    assert find_traces(page, *traces) == []
    page.open(f"#scan={status['task_id']}")
    page.expect_failure("기록을 모두 지웠어요")
    page.find("#restart").tap()
    with page.tab.expect_request(SUBMIT) as sent:
        page.ask(photo)
    assert sent.value.headers["x-user-id"] != user


@pytest.mark.long
def test_erasure_includes_a_photo_that_is_being_sent(page: ScanPage, photo: Path, scans: Scans) -> None:
    accepted: list[str] = []
    page.tab.on("response", lambda sent: accepted.append(sent.headers["location"]) if SUBMIT.search(sent.url) else None)
    page.find("#me-title").tap()
    with page.slow_upload():
        page.ask(photo)
        erase(page)
        expect(page.find("#erasure-status")).to_have_text("기록을 지우고 있어요…")
        expect(page.find("#scan")).to_be_hidden()
    assert find_traces(page) == []
    assert [scans.http.get(status_url).status_code for status_url in accepted] == [404]


@pytest.mark.long
def test_erasure_needs_a_confirmation_and_keeps_the_user_if_it_fails(page: ScanPage, photo: Path) -> None:
    page.find("#me-title").tap()
    page.ask(photo)
    expect(page.find("#me-characters img")).to_have_count(1)
    user = page.tab.evaluate(USER_ID)
    page.tab.once("dialog", lambda dialog: dialog.dismiss())
    page.find("#erase").tap()
    assert page.status()["status"] == "completed"

    page.tab.route(ME, FailingRoute(503, {}))
    erase(page)
    expect(page.tab.get_by_text("다시 지워 주세요")).to_be_in_viewport()
    page.find("#language").tap()
    expect(page.find("#me-summary")).to_contain_text("1 scan")
    expect(page.tab.get_by_text("erase it again")).to_be_in_viewport()
    page.find("#language").click()
    assert page.tab.evaluate(USER_ID) == user
    page.find("#again").tap()
    erase(page)
    assert find_traces(page, user) == []


@pytest.mark.parametrize("reaches_server", [True, pytest.param(False, marks=pytest.mark.long)])
def test_erasure_finishes_after_a_reload_and_back_shows_nothing(
    page: ScanPage, photo: Path, scans: Scans, reaches_server: bool
) -> None:
    page.ask(photo)
    page.expect_answer()
    user, scan = page.tab.evaluate(USER_ID), page.status()["task_id"]
    page.find("#correct").tap()
    page.find("#query").fill("umbrella")
    page.find("#matches a").first.tap()
    expect(page.find("#thing")).to_have_text("우산")
    erase_without_response(page, reaches_server=reaches_server)
    page.tab.reload(wait_until="commit")
    traces = (user, scan, "umbrella", "우산")
    assert find_traces(page, *traces) == []
    assert scans.http.get(f"/task/{scan}/status").status_code == 404
    for move in (page.tab.go_back, page.tab.go_back, page.tab.go_forward):
        move()
        expect(page.tab).to_have_url(f"{page.address}/")
        assert find_traces(page, *traces) == []


@pytest.mark.long
def test_back_shows_no_search_from_before_an_erasure_in_another_tab(page: ScanPage) -> None:
    page.open("#search=umbrella")
    expect(page.find("#matches a").first).to_be_visible()
    page.tab.goto(f"{page.address}/features")
    other = ScanPage(page.context.new_page(), page.address)
    other.open()
    other.find("#me-title").tap()
    erase(other)
    assert find_traces(other) == []
    page.tab.go_back()
    assert find_traces(page, "umbrella", "우산") == []


@pytest.mark.long
def test_open_tab_finishes_the_erasure_of_a_tab_that_gets_no_response(page: ScanPage, photo: Path) -> None:
    page.ask(photo)
    page.expect_answer()
    user, scan = page.tab.evaluate(USER_ID), page.status()["task_id"]
    other = ScanPage(page.context.new_page(), page.address)
    other.open()
    erase_without_response(other, reaches_server=False)
    other.tab.close()
    assert find_traces(page, user, scan) == []


@pytest.mark.long
def test_erasure_deletes_a_large_unsent_photo(page: ScanPage, photo: Path, tmp_path: Path) -> None:
    page.tab.route(SUBMIT, lambda route: route.abort())
    page.ask(write_large_heic(photo, tmp_path))
    page.expect_failure("연결할 수 없어요")
    wait_for("the large photo is stored", page.read_large_photos)
    page.find("#me-title").tap()
    erase(page)
    assert find_traces(page) == []
    assert page.read_large_photos() == []


@pytest.mark.long
def test_unfinished_erasure_is_resumed_only_for_the_user_who_asked(page: ScanPage) -> None:
    sign_in(page, "minji")
    erase_without_response(page, reaches_server=False)
    sign_in(page, "junho")
    page.reload()
    expect(page.find("#start")).to_be_visible()
    expect(page.find("#erased")).to_be_hidden()
    sign_in(page, "minji")
    page.tab.reload(wait_until="commit")
    assert find_traces(page, "minji") == []
