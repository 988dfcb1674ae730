"""The page sends the photo that the user chose last, however long each one takes to prepare."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import expect

from tests.common.pages import ScanPage

pytestmark = pytest.mark.usefixtures("model")

_HOLD_DECODING = """name => {
    const decode = createImageBitmap;
    const released = new Promise((resolve) => (window.release = resolve));
    window.createImageBitmap = (file) => (file.name === name ? released.then(() => decode(file)) : decode(file));
}"""
_FINISH_PREPARING = """() => new Promise((resolve) => {
    const read = FileReader.prototype.readAsDataURL;
    FileReader.prototype.readAsDataURL = function (blob) {
        this.addEventListener("loadend", () => setTimeout(resolve));
        read.call(this, blob);
    };
    window.release();
})"""
"""Reading the scaled copy is the last step of a preparation."""


@contextmanager
def slow_preparation(page: ScanPage, photo: Path) -> Iterator[None]:
    """Chooses a photo that is ready only after the block, like a large one on a slow phone."""
    page.tab.evaluate(_HOLD_DECODING, photo.name)
    page.tab.set_input_files("#photo", photo)
    yield
    page.tab.evaluate(_FINISH_PREPARING)


def expect_scan_of_the_can(page: ScanPage) -> None:
    page.expect_answer()
    assert page.status()["result"]["item"] == "drink-can"
    assert (len(page.submissions), page.errors) == (1, [])


def test_submission_waits_for_the_photo_that_was_chosen_last(page: ScanPage, photos: list[Path]) -> None:
    can, other = photos[:2]
    page.choose(other)
    with slow_preparation(page, can):
        page.find("#submit").tap()
    expect_scan_of_the_can(page)


def test_slow_photo_does_not_replace_a_later_choice(page: ScanPage, photos: list[Path]) -> None:
    can, other = photos[:2]
    with slow_preparation(page, other):
        page.choose(can)
    expect(page.find("#preview-name")).to_have_text(can.name)
    page.find("#submit").tap()
    expect_scan_of_the_can(page)


@pytest.mark.long
def test_refused_file_replaces_the_earlier_photo_and_its_error_is_translated(page: ScanPage, photo: Path) -> None:
    page.choose(photo)
    page.tab.set_input_files("#photo", __file__)
    expect(page.find("#photo-error")).not_to_be_empty()
    page.find("#language").tap()
    expect(page.find("#photo-error")).to_contain_text("Only photos")
    expect(page.find("#submit")).to_be_disabled()
