"""No tap, Back or reload loses a scan, even during a slow upload."""

import base64
import json
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import Route, expect

from tests.common.accessibility import assert_accessible
from tests.common.clients import Scans, wait_for
from tests.common.pages import SUBMIT, FailingRoute, ScanPage, write_large_heic

pytestmark = pytest.mark.usefixtures("model")

RECENT = "#recent a"
UPLOADING = "사진을 보내고 있어요"

_SCROLL_UNDER = """(control, y) => {
    document.body.style.paddingBlock = "100vh";
    const box = control.getBoundingClientRect();
    scrollBy(0, box.top + box.height / 2 - y);
}"""
"""Moves a control to a height on the screen. Which control lies under a finger depends on the phone and the fonts."""


@contextmanager
def stopped_clock(page: ScanPage) -> Iterator[None]:
    """Makes all taps of the block a quick succession for the page, however busy the machine is."""
    page.tab.clock.install()
    page.tab.clock.pause_at(page.tab.evaluate("Date.now()") / 1000 + 30)
    yield
    page.tab.clock.resume()


def double_tap(page: ScanPage, first: str, second: str) -> None:
    """Taps a control, and then nearly the same spot, when the second control has appeared there."""
    page.find(first).scroll_into_view_if_needed()
    box = page.find(first).bounding_box()
    x, y = box["x"] + box["width"] / 2, box["y"] + box["height"] / 2
    with stopped_clock(page):
        page.tab.touchscreen.tap(x, y)
        expect(page.find(second)).to_be_visible()
        page.find(second).evaluate(_SCROLL_UNDER, y)
        page.tab.touchscreen.tap(x + 10, y + 10)


def expect_one_scan(page: ScanPage) -> None:
    """Checks that the result is shown with its photo, and that the server has counted one scan."""
    page.expect_answer()
    expect(page.find("#scan-photo")).to_be_visible()
    expect(page.find("#reward")).to_contain_text("새 캐릭터를 만났어요")
    page.find("#me-title").tap()
    expect(page.find("#me-summary")).to_contain_text("1번 물어봤어요")
    assert len({submission.key for submission in page.submissions}) == 1
    assert page.errors == []


def test_double_tap_on_submit_keeps_the_scan(page: ScanPage, photo: Path) -> None:
    page.choose(photo)
    with page.slow_upload():
        double_tap(page, "#submit", "#cancel")
        expect(page.find("#scan-title")).to_be_visible()
    expect_one_scan(page)


@pytest.mark.long
def test_double_tap_on_another_control_acts_once(page: ScanPage) -> None:
    double_tap(page, "#browse", "#material-list li:first-child a")
    page.find("#query").fill("우산")
    expect(page.find("#matches a").first).to_contain_text("우산")
    page.tab.go_back()
    expect(page.find("#start")).to_be_visible()


@pytest.mark.long
@pytest.mark.parametrize("way", ["back", "#cancel", "#home"])
def test_scan_is_offered_after_leaving_its_upload(page: ScanPage, photo: Path, way: str) -> None:
    with page.slow_upload():
        page.ask(photo)
        expect(page.find("#scan-title")).to_have_text(UPLOADING)
        if way == "back":
            page.tab.go_back()
        else:
            page.find(way).tap()
        expect(page.find(RECENT)).to_contain_text(UPLOADING)
        expect(page.find(RECENT)).to_be_in_viewport(ratio=1)
        expect(page.find("#submit")).to_be_disabled()
    expect(page.find(RECENT)).to_contain_text("결과 보기")
    page.reload()
    page.find(RECENT).tap()
    expect_one_scan(page)


@pytest.mark.long
def test_forward_returns_to_the_running_upload(page: ScanPage, photo: Path) -> None:
    with page.slow_upload():
        page.ask(photo)
        page.tab.go_back()
        expect(page.find("#start")).to_be_visible()
        page.tab.go_forward()
        expect(page.find("#scan-title")).to_be_visible()
    expect_one_scan(page)
    assert len(page.submissions) == 1


def test_reload_during_an_upload_sends_the_photo_again(page: ScanPage, photo: Path) -> None:
    page.find("#question").fill("라벨도 떼야 하나요?")
    with page.slow_upload():
        page.ask(photo)
        page.reload()
        expect(page.find("#scan-title")).to_have_text(UPLOADING)
    expect_one_scan(page)
    assert page.submissions[0] == page.submissions[-1]
    assert '"photo":null' in page.tab.evaluate("sessionStorage.getItem('eco2.scan')"), "an accepted photo is stored"


@pytest.mark.long
def test_reload_before_the_response_finds_the_accepted_scan(page: ScanPage, photo: Path) -> None:
    accepted: list[str] = []

    def withhold_response(route: Route) -> None:
        accepted.append(route.fetch().json()["task_id"])
        page.tab.evaluate("window.isAccepted = true")

    page.tab.route(SUBMIT, withhold_response)
    page.ask(photo)
    page.tab.wait_for_function("() => window.isAccepted")
    page.tab.route(SUBMIT, lambda route: route.continue_())
    page.reload()
    expect_one_scan(page)
    assert [page.status()["task_id"]] == accepted


@pytest.mark.long
def test_upload_that_fails_after_back_can_be_repeated(page: ScanPage, photo: Path) -> None:
    page.tab.route(SUBMIT, FailingRoute(503, {}))
    page.ask(photo)
    page.tab.go_back()
    expect(page.find(RECENT)).to_contain_text("다 보내지 못했어요")
    assert_accessible(page)
    page.reload()
    page.find(RECENT).tap()
    expect_one_scan(page)


@pytest.mark.long
def test_second_scan_does_not_replace_an_unseen_one(page: ScanPage, photos: list[Path]) -> None:
    with page.slow_upload():
        page.ask(photos[0])
        page.tab.go_back()
        page.ask(photos[1])
    page.expect_answer()
    second = page.find("#thing").inner_text()
    page.find("#again").tap()
    expect(page.find(f"{RECENT} span")).to_have_text(["다시 보기", "결과 보기"])
    page.find(RECENT).last.tap()
    page.expect_answer()
    expect(page.find("#thing")).not_to_have_text(second)


@pytest.mark.long
def test_reload_says_so_if_the_browser_could_not_keep_the_photo(page: ScanPage, photo: Path) -> None:
    page.tab.evaluate("() => { Storage.prototype.setItem = () => { throw new DOMException('full'); }; }")
    with page.slow_upload():
        page.ask(photo)
        page.reload()
    assert "다시 골라 주세요" in page.expect_failure("사진을 보내다가 멈췄어요")


def test_reload_keeps_a_large_photo_and_the_other_unsent_ones(page: ScanPage, photo: Path, tmp_path: Path) -> None:
    page.tab.route(SUBMIT, lambda route: route.abort())
    page.ask(photo)
    page.expect_failure("연결할 수 없어요")
    page.tab.go_back()
    page.ask(write_large_heic(photo, tmp_path))
    page.expect_failure("연결할 수 없어요")
    wait_for("the large photo is stored", page.read_large_photos)
    page.tab.unroute(SUBMIT)
    page.reload()
    page.expect_answer()
    page.find("#again").tap()
    page.find(RECENT).filter(has_text="다 보내지 못했어요").tap()
    page.expect_answer()
    assert page.read_large_photos() == [], "an accepted photo is stored"


def test_closed_tab_leaves_no_readable_photo(page: ScanPage, photo: Path, tmp_path: Path) -> None:
    page.tab.route(SUBMIT, lambda route: route.abort())
    page.ask(write_large_heic(photo, tmp_path))
    wait_for("the large photo is stored", page.read_large_photos)
    secret = page.tab.evaluate("JSON.parse(sessionStorage.getItem('eco2.scan'))[0].secret")
    page.tab.close()
    later = ScanPage(page.context.new_page(), page.address)
    later.open()
    [stored] = later.read_large_photos()
    assert ";base64," not in stored
    assert secret not in stored + later.read_storage()


@pytest.mark.long
def test_browser_that_cannot_encrypt_stores_no_large_photo(page: ScanPage, photo: Path, tmp_path: Path) -> None:
    page.tab.add_init_script("delete Crypto.prototype.subtle")
    page.reload()
    page.tab.route(SUBMIT, lambda route: route.abort())
    page.ask(write_large_heic(photo, tmp_path))
    page.expect_failure("연결할 수 없어요")
    assert page.read_large_photos() == []
    page.reload()
    page.expect_failure("사진을 보내다가 멈췄어요")
    assert page.errors == []


@pytest.mark.long
def test_scans_stored_by_an_earlier_release_open(page: ScanPage, photo: Path, scans: Scans) -> None:
    picture = f"data:image/jpeg;base64,{base64.b64encode(photo.read_bytes()).decode()}"
    common = {"thumbnail": picture, "question": "", "startedAt": time.time() * 1000, "notBefore": 0, "isListed": True}
    seen = common | {"key": "1" * 32, "taskId": scans.submit(photo), "photo": None, "isSeen": True, "seconds": 3}
    unsent = common | {"key": "2" * 32, "taskId": None, "photo": picture}
    page.tab.evaluate("scans => sessionStorage.setItem('eco2.scan', scans)", json.dumps([seen, unsent]))
    page.tab.evaluate("user => localStorage.setItem('eco2.user', user)", user := f"web-{seen['taskId']}")
    page.reload()
    page.find(RECENT).last.tap()
    page.expect_answer()
    page.tab.go_back()
    with page.tab.expect_request(SUBMIT) as sent:
        page.find(RECENT).first.tap()
    assert (sent.value.headers["x-user-id"], sent.value.headers["idempotency-key"]) == (user, unsent["key"])
    page.expect_answer()


@pytest.mark.long
def test_refused_file_is_listed_as_refused_and_not_sent_again(page: ScanPage, tmp_path: Path) -> None:
    letter = tmp_path / "letter.jpg"
    letter.write_text("not a photo")
    page.ask(letter)
    reason = page.expect_failure("사진을 읽을 수 없어요")
    page.tab.go_back()
    page.reload()
    expect(page.find(RECENT)).to_contain_text("접수되지 않았어요")
    page.find(RECENT).tap()
    assert page.expect_failure("사진을 읽을 수 없어요") == reason
    assert len(page.submissions) == 1
