"""When something fails, the page explains it in Korean, keeps the photo, and recovers automatically if it can."""

from itertools import count
from pathlib import Path

import pytest
from playwright.sync_api import Route, expect

from app.state.record import Reason, encode_error_field
from lab.model.answers import VISION_SCHEMA
from tests.common.advice import advice_for_item
from tests.common.clients import ModelControl, wait_for
from tests.common.pages import EVENTS, STATUS, SUBMIT, FailingRoute, ScanPage

pytestmark = pytest.mark.long

REFUSED = {
    "status": "failed",
    "step": "scan",
    "progress": 0,
    "error": {"code": "model_rejected", "message": "이 사진은 분석할 수 없어요."},
}
NOTICE_MS = 5_000
"""The longest time that the page may leave the user without feedback."""


def test_failed_scan_shows_reason_and_retries_same_photo(page: ScanPage, photo: Path, model: ModelControl) -> None:
    with model.set(fault="error500", fault_schema=VISION_SCHEMA):
        page.ask(photo)
        reason = page.expect_failure("답을 찾지 못했어요")
    assert reason == page.status()["error"]["message"], "the page does not show the server's error message"

    page.press_until("#retry")
    page.tab.keyboard.press("Enter")
    page.expect_answer()
    failed, tried_again = page.submissions
    assert tried_again.form == failed.form, "the retry sent a different form"
    assert tried_again.key != failed.key, "the retry reused the failed scan's idempotency key"


def test_photo_chosen_before_page_load_is_accepted(page: ScanPage, photo: Path) -> None:
    held: list[Route] = []
    page.tab.route("**/web/page.js", lambda route: held.append(route))
    page.tab.goto(f"{page.address}/?slow", wait_until="commit")
    page.tab.set_input_files("#photo", photo)
    wait_for("the script is asked for", lambda: held)
    held[0].continue_()
    expect(page.find("#preview")).to_be_visible()


def test_script_load_failure_offers_reload(page: ScanPage, photo: Path) -> None:
    page.tab.route("**/web/photo.js", lambda route: route.abort(), times=1)
    page.tab.reload()
    page.find("#unloaded a").click()
    expect(page.find("#unloaded")).to_have_count(0)
    page.choose(photo)


def test_photo_preparation_error_is_shown(page: ScanPage, photo: Path) -> None:
    # A browser returns null when it has no memory for another canvas.
    page.tab.evaluate("() => { HTMLCanvasElement.prototype.getContext = () => null; }")
    page.tab.set_input_files("#photo", photo)
    expect(page.find("#photo-error")).to_contain_text("준비하지 못했어요")


@pytest.mark.parametrize(
    ("limit", "seconds", "title", "when"),
    [
        ("open-scans", 5, "먼저 보낸 사진을 아직 보고 있어요", "5초 뒤에"),
        ("scans-per-day", 7500, "하루에 물어볼 수 있는 횟수를 다 썼어요", "2시간 5분 뒤에"),
    ],
)
def test_page_shows_user_limit_and_wait_time(
    page: ScanPage, photo: Path, limit: str, seconds: int, title: str, when: str
) -> None:
    problem = {"type": f"urn:eco2:problem:too-many-{limit}"}
    headers = {"retry-after": str(seconds)}
    page.tab.route(SUBMIT, lambda route: route.fulfill(status=429, headers=headers, json=problem))
    page.ask(photo)
    assert when in page.expect_failure(title)


def test_page_shows_waiting_scan_and_continues(page: ScanPage, photo: Path, model: ModelControl) -> None:
    with model.set(fault="error429", retry_after_seconds=1):
        page.ask(photo)
        expect(page.find("#notice")).to_contain_text("기다리고 있어요")
        model.call_control_api(fault=None)
        page.expect_answer()
    expect(page.find("#notice")).to_be_empty()
    assert len(page.submissions) == 1


def test_photo_refused_by_model_has_no_retry_button(page: ScanPage, photo: Path, model: ModelControl) -> None:
    page.tab.route(EVENTS, lambda route: route.abort())
    page.tab.route(STATUS, lambda route: route.fulfill(json=REFUSED))
    page.ask(photo)
    assert page.expect_failure("답을 찾지 못했어요") == "이 사진은 분석할 수 없어요."
    assert page.find("#retry").is_hidden(), "a retry is offered for a photo that the model refused"
    page.press_until("#restart")
    page.tab.keyboard.press("Space")
    expect(page.find("#start-title")).to_be_focused()


def test_interrupted_scan_can_be_retried(page: ScanPage, photo: Path) -> None:
    error = encode_error_field(Reason.MODEL_INTERRUPTED, "ko")
    page.tab.route(EVENTS, lambda route: route.abort())
    page.tab.route(STATUS, lambda route: route.fulfill(json=REFUSED | {"error": error}))
    page.ask(photo)
    assert page.expect_failure("답을 찾지 못했어요") == error["message"]
    page.tab.unroute(STATUS)
    page.find("#retry").click()
    page.expect_answer()


def test_timed_out_scan_can_be_watched_further(page: ScanPage, photo: Path, model: ModelControl) -> None:
    page.tab.clock.install()
    page.open()
    with model.set(answer_seconds=10.0):
        page.ask(photo)
        page.expect_item()
        page.tab.clock.fast_forward("04:50")
        expect(page.find("#notice")).to_contain_text("평소보다 오래")
        assert page.find("#failure").is_hidden(), "the page timed out too early"
        reached = page.find("#bar").get_attribute("aria-valuenow")
        page.tab.clock.fast_forward("00:15")
        page.expect_failure("아직 답이 나오지 않았어요")
        expect(page.find("#retry")).to_be_visible()
        page.context.set_offline(True)
        page.press_until("#look")
        page.tab.keyboard.press("Enter")
        expect(page.find("#bar")).to_have_attribute("aria-valuenow", reached or "")
        expect(page.find("#thing")).to_be_visible()
        page.context.set_offline(False)
        page.expect_answer()
    assert len(page.submissions) == 1, "resuming submitted another scan"


def test_timed_out_scan_can_be_resubmitted(page: ScanPage, photo: Path, model: ModelControl) -> None:
    page.tab.clock.install()
    page.open()
    with model.set(vision_seconds=8.0):
        page.ask(photo)
        expect(page.find("#scan-title")).to_contain_text("확인하고")
        page.tab.clock.fast_forward("05:01")
        page.expect_failure("아직 답이 나오지 않았어요")
    page.find("#retry").click()
    page.expect_answer()
    given_up, anew = page.submissions
    assert (anew.form, anew.key == given_up.key) == (given_up.form, False)


def test_page_reports_lost_connection_and_reconnects(page: ScanPage, photo: Path, model: ModelControl) -> None:
    with model.set(answer_seconds=10.0):
        page.ask(photo)
        page.expect_item()
        before = page.find("#bar").get_attribute("aria-valuenow")
        page.context.set_offline(True)
        expect(page.find("#notice")).to_contain_text("연결이 끊겼어요", timeout=NOTICE_MS)
        expect(page.find("#bar")).to_have_attribute("aria-valuenow", before or "")
        page.context.set_offline(False)
        expect(page.find("#notice")).to_be_empty(timeout=NOTICE_MS)
        assert page.find("#answer").is_hidden(), "the scan finished before the page reconnected"
        page.expect_answer()
    assert len(page.submissions) == 1


def test_missed_result_is_shown_after_reconnect(page: ScanPage, photo: Path, model: ModelControl) -> None:
    with model.set(answer_seconds=10.0):
        page.ask(photo)
        page.expect_item()
        # The stream stays open but silent, as behind a proxy that has lost its upstream.
        page.tab.route(STATUS, lambda route: route.abort("connectionrefused"))
        expect(page.find("#notice")).to_contain_text("연결이 끊겼어요", timeout=NOTICE_MS)
        page.tab.route(EVENTS, lambda route: route.abort("connectionrefused"))
        page.reload()  # the open stream would still deliver events
        wait_for("the scan's end", lambda: page.status()["status"] == "completed")
        assert page.find("#answer").is_hidden(), "the answer arrived although the page was disconnected"
        page.tab.unroute(STATUS)
        expect(page.find("#answer")).to_be_visible(timeout=2 * NOTICE_MS)
    expect(page.find("#notice")).to_be_empty()


def test_broken_stream_is_reopened(page: ScanPage, photo: Path, model: ModelControl) -> None:
    tries = count(1)

    def break_at_first(route: Route) -> None:
        if next(tries) <= 2:
            route.abort("connectionreset")
        else:
            route.continue_()

    page.tab.route(EVENTS, break_at_first)
    with model.set(answer_seconds=8.0):
        page.ask(photo)
        page.expect_answer()
    assert next(tries) > 3, "the page did not reopen the stream"


def test_page_polls_status_when_stream_is_unavailable(page: ScanPage, photo: Path, model: ModelControl) -> None:
    page.tab.route(EVENTS, FailingRoute(503, {"retry-after": "2"}, times=100))
    # The answer takes longer than the page keeps trying to open a stream.
    with model.set(answer_seconds=4.5):
        page.ask(photo)
        page.expect_answer()


def test_expired_scan_returns_to_start_page(page: ScanPage) -> None:
    for scan in ("00000000-0000-4000-8000-000000000000", "garbage", "../x?y#z"):
        page.open(f"#scan={scan}")
        page.expect_failure("결과를 볼 수 있는 시간이 지났어요", NOTICE_MS)
        assert page.find("#retry").is_hidden(), "a retry is offered without a photo"
        page.press_until("#restart")
        page.tab.keyboard.press("Enter")
        expect(page.find("#start-title")).to_be_focused()
        assert "#" not in page.tab.url, "a reload would show the expired scan again"


@pytest.mark.parametrize(
    ("status", "headers", "title"),
    [
        (429, {"retry-after": "2"}, "지금은 이용하는 사람이 많아요"),
        (503, {}, "서버에 문제가 생겼어요"),
    ],
    ids=["429 with a time", "503 without one"],
)
def test_busy_server_retry_resends_same_submission(
    page: ScanPage, photo: Path, model: ModelControl, status: int, headers: dict[str, str], title: str
) -> None:
    page.tab.route(SUBMIT, FailingRoute(status, headers))
    page.ask(photo)
    text = page.expect_failure(title)
    assert ("2초 뒤에" in text) == ("retry-after" in headers)
    expect(page.find("#failure-photo")).to_be_visible()
    page.tab.evaluate("window.refused = Date.now()")
    with page.tab.expect_request(SUBMIT):
        page.find("#retry").click()
    waited = page.tab.evaluate("Date.now() - window.refused")
    if "retry-after" in headers:
        assert waited > 1_000, "the page ignored Retry-After"
    page.expect_answer()
    first, second = page.submissions
    assert first == second, "the retry differs from the first submission"


def test_network_error_retry_resends_same_submission(page: ScanPage, photo: Path, model: ModelControl) -> None:
    page.choose(photo)
    page.context.set_offline(True)
    page.find("#submit").click()
    page.expect_failure("연결할 수 없어요")
    page.context.set_offline(False)
    page.find("#retry").click()
    page.expect_answer()
    first, second = page.submissions
    assert first == second


def test_page_asks_for_login_and_retries_with_token(page: ScanPage, photo: Path, model: ModelControl) -> None:
    page.tab.route(SUBMIT, FailingRoute(401, {"www-authenticate": "Bearer"}))
    page.ask(photo)
    page.expect_failure("로그인이 필요해요")
    page.tab.evaluate("sessionStorage.setItem('eco2.token', 'a.b.c')")
    with page.tab.expect_request(SUBMIT) as sent:
        page.find("#retry").click()
    assert sent.value.headers["authorization"] == "Bearer a.b.c"
    page.expect_answer()


def test_slow_upload_asks_to_keep_the_tab_open_and_reports_its_timeout(page: ScanPage, photo: Path) -> None:
    page.tab.clock.install()
    page.open()
    page.tab.route(SUBMIT, lambda _: None)
    with page.tab.expect_request(SUBMIT):
        page.ask(photo)
    page.tab.clock.fast_forward("00:31")
    expect(page.find("#notice")).to_contain_text("이 탭을 열어 두세요")
    page.tab.clock.fast_forward("00:30")
    page.expect_failure("사진을 보내는 데 너무 오래 걸렸어요")
    page.tab.route(SUBMIT, FailingRoute(408, {}))
    page.retry("#retry", SUBMIT)
    page.expect_failure("사진을 보내는 데 너무 오래 걸렸어요")


def test_language_switch_keeps_a_timeout_and_translates_its_steps(
    page: ScanPage, photo: Path, model: ModelControl
) -> None:
    page.tab.clock.install()
    page.open()
    with model.set(answer_seconds=15.0):
        page.ask(photo)
        page.expect_item()
        page.tab.clock.fast_forward("05:01")
        page.expect_failure("아직 답이 나오지 않았어요")
    page.find("#language").tap()
    expect(page.find("#failure #early-steps li")).to_have_text(advice_for_item("drink-can", "en").disposal_steps)
    expect(page.tab.get_by_text("There is no answer yet")).to_be_visible()
