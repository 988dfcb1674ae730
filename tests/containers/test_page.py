"""The web page in a real browser: choose a photo, watch the bar, read the answer."""

import time
from pathlib import Path

import pillow_heif
import pytest
from PIL import Image
from playwright.sync_api import Route, expect

from app.steps.chain import ANSWER_FORM
from tests.common.clients import ROOT, ModelControl, Scans
from tests.common.pages import SUBMIT, ScanPage, is_korean

LABELS = ["확인", "분석", "배출방법", "완료"]
_RECORD_BAR = """() => {
    window.bar = [];
    const look = () => {
        const fill = new DOMMatrix(getComputedStyle(document.getElementById("fill")).transform).a;
        window.bar.push([Number(document.getElementById("bar").ariaValueNow), fill]);
        requestAnimationFrame(look);
    };
    document.getElementById("submit").addEventListener("click", () => setTimeout(look));
}"""
"""Records, for each frame, the bar's reported percentage and its visible fraction of the width."""

_LISTEN = """path => new Promise((resolve) => {
    const told = [];
    const source = new EventSource(path);
    source.addEventListener("progress", (event) => told.push(JSON.parse(event.data)));
    source.addEventListener("error", () => source.readyState === EventSource.CLOSED && resolve(told));
})"""
"""Collects all events that a browser receives, until it stops reconnecting."""


def delay_request(route: Route) -> None:
    """Delays the request, like a phone with poor reception."""
    time.sleep(1.5)
    route.continue_()


def test_page_shows_answer_for_photo(page: ScanPage, photo: Path, model: ModelControl, tmp_path: Path) -> None:
    page.tab.evaluate(_RECORD_BAR)
    page.tab.route(SUBMIT, delay_request)
    with model.set(vision_seconds=1.5, answer_seconds=6.0):
        page.ask(photo)
        for label in LABELS:
            expect(page.find("#stages").get_by_text(label, exact=True)).to_be_visible()
        page.expect_item()
        assert page.find("#answer").is_hidden(), "the recognized item did not appear before the answer"
        steps = page.status()["partial_result"]["disposal_steps"]
        expect(page.find("#early-steps li:visible")).to_have_text(steps)
        page.expect_answer()
    expect(page.find("#how-steps li")).to_have_text(steps)
    expect(page.find("#early-advice")).to_be_hidden()
    page.tab.screenshot(path=tmp_path / "page.png", full_page=True)
    labels, shown = zip(*page.tab.evaluate("window.bar"), strict=True)
    assert list(labels) == sorted(labels), "progress went backwards"
    assert list(shown) == sorted(shown), "the bar went backwards"
    assert page.errors == []


def test_page_keeps_the_steps_if_the_answer_fails(page: ScanPage, photo: Path, model: ModelControl) -> None:
    with model.set(fault="content_filter", fault_schema=ANSWER_FORM):
        page.ask(photo)
        expect(page.find("#failure")).to_be_visible(timeout=60_000)
    steps = page.status()["partial_result"]["disposal_steps"]
    expect(page.find("#failure #early-steps li:visible")).to_have_text(steps)
    page.reload()
    expect(page.find("#failure #early-steps li:visible")).to_have_text(steps)
    assert page.errors == []


def test_event_source_gets_reward_and_stops_reconnecting(
    page: ScanPage, photo: Path, scans: Scans, model: ModelControl
) -> None:
    received = page.tab.evaluate(_LISTEN, f"/task/{scans.submit(photo)}/events")
    assert received[-1]["result"]["reward"]["status"] != "pending"


def test_page_resumes_scan_after_reload(page: ScanPage, photo: Path, model: ModelControl) -> None:
    with model.set(answer_seconds=10.0):
        page.ask(photo)
        page.expect_item()
        page.reload()
        expect(page.find("#scan-photo")).to_be_visible()
        page.expect_answer()


def test_page_uploads_undecodable_photo_unchanged(page: ScanPage, photo: Path, tmp_path: Path) -> None:
    heic = tmp_path / "IMG_0001.HEIC"
    with Image.open(photo) as picture:
        pillow_heif.from_pillow(picture).save(heic)
    page.choose(heic)
    expect(page.find("#preview-image")).to_be_hidden()  # the browser cannot display it
    page.find("#submit").click()
    page.expect_answer()


@pytest.mark.parametrize(
    ("name", "title", "cause"),
    [
        ("drawing.svg", "사진을 읽을 수 없어요", "지원하지 않는 형식"),
        ("start-only.jpg", "사진을 읽을 수 없어요", "손상"),
        ("empty.jpg", "사진을 읽을 수 없어요", "비어"),
        ("bomb.png", "사진이 너무 커요", "픽셀"),
    ],
)
def test_page_explains_invalid_photo(page: ScanPage, name: str, title: str, cause: str) -> None:
    page.ask(ROOT / "tests" / "data" / "bad" / name)
    assert cause in page.expect_failure(title)


def test_document_with_jpg_extension_is_rejected_in_korean(page: ScanPage, tmp_path: Path) -> None:
    letter = tmp_path / "letter.jpg"
    letter.write_text("not a photo")
    page.ask(letter)
    page.expect_failure("사진을 읽을 수 없어요")
    assert page.find("#retry").is_hidden(), "a retry is offered for an invalid file"


def test_page_does_not_upload_non_image_file(page: ScanPage, tmp_path: Path) -> None:
    text = tmp_path / "notes.txt"
    text.write_text("not a photo")
    page.tab.set_input_files("#photo", text)
    expect(page.find("#photo-error")).not_to_be_empty()
    assert is_korean(page.find("#photo-error").inner_text().replace("JPEG, PNG, WebP, HEIC", ""))
    expect(page.find("#submit")).to_be_disabled()
    assert page.submissions == []
