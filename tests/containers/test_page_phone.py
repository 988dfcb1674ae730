"""On a phone, any warning and the next action need no scrolling. Each test leaves a screenshot in its ``tmp_path``."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from app.domain.languages import LANGUAGES, Language
from app.rules import UNKNOWN, UNSURE_TAG
from app.steps.chain import ANSWER_FORM
from app.steps.result import advice_for_vision_output, answer_without_rule, other_guesses
from tests.common.advice import advice_for_item
from tests.common.clients import ModelControl, Scans
from tests.common.pages import ScanPage, amend_status, describe_guesses

pytestmark = [pytest.mark.long, pytest.mark.parametrize("language", LANGUAGES), pytest.mark.usefixtures("model")]

VISIBLE_AREA = {"width": 390, "height": 664}
"""What a phone's browser leaves of the screen between its toolbars."""


@pytest.fixture
def page(browser: Browser, scans: Scans, language: Language, tmp_path: Path) -> Iterator[ScanPage]:
    with browser.new_context(locale=language, viewport=VISIBLE_AREA) as context:
        opened = ScanPage(context.new_page(), str(scans.http.base_url).rstrip("/"))
        opened.open()
        yield opened
        opened.tab.screenshot(path=tmp_path / f"{language}.png")
        opened.tab.unroute_all(behavior="ignoreErrors")
        assert opened.errors == []


def expect_on_first_screen(page: ScanPage, *selectors: str) -> None:
    for selector in selectors:
        expect(page.find(selector)).to_be_in_viewport(ratio=1)
    assert page.tab.evaluate("scrollY") == 0


def test_submit_button_stays_on_screen_with_a_photo(page: ScanPage, photo: Path) -> None:
    expect(page.find("#question")).to_be_visible()
    page.choose(photo)
    expect_on_first_screen(page, "#preview", "#submit")


def test_result_shows_warning_character_alternatives_and_first_step(
    page: ScanPage, photo: Path, language: Language
) -> None:
    guesses = describe_guesses(language, {"glass-drink-bottle": 0.1, "insecticide": 0.05, "food-can": 0.05})
    advice = advice_for_item("butane-canister", language).model_dump()
    amend_status(page, "result", **advice, guesses=guesses, situation_tags=[])
    page.ask(photo)
    expect_on_first_screen(page, "#reward-picture img", "#warnings", "#guesses", "#how-steps li:first-child")
    expect(page.find("#guesses span:visible")).to_have_text([guess["category"] for guess in guesses])


def test_unsure_result_warns_first_and_lists_each_choice_once(page: ScanPage, photo: Path, language: Language) -> None:
    items = ("glass-jar", "broken-glass", "clear-water-bottle", "aerosol-can", "mug", "paper-cup")
    seen = {
        "classification": {"major_category": UNKNOWN, "middle_category": None, "minor_category": None},
        "situation_tags": [UNSURE_TAG],
        "guesses": [{"item": item, "probability": 0.15} for item in items],
    }
    advice = advice_for_vision_output(seen, language)
    guesses = other_guesses(seen, advice, language)
    result = seen | advice.model_dump() | answer_without_rule(seen, guesses, language) | {"guesses": guesses}
    amend_status(page, "result", **result)
    page.ask(photo)
    expect_on_first_screen(page, "#warnings", "#guesses li:nth-child(3)")
    assert page.find("#scan").inner_text().lower().count(guesses[0]["name"]) == 1


def test_chosen_item_does_not_mention_rewards(page: ScanPage, photo: Path, language: Language) -> None:
    amend_status(page, "result", guesses=describe_guesses(language, {"insecticide": 0.05}))
    page.ask(photo)
    page.find("#guesses a").click()
    expect(page.find("#eyebrow")).to_have_text({"ko": "직접 고른 품목", "en": "Your choice"}[language])
    expect_on_first_screen(page, "#warnings", "#how-steps li:first-child")


def test_running_scan_shows_its_warning(page: ScanPage, photo: Path, model: ModelControl, language: Language) -> None:
    amend_status(page, "partial_result", **advice_for_item("lighter", language).model_dump())
    with model.set(answer_seconds=20.0):
        page.ask(photo)
        expect_on_first_screen(page, "#early-warnings", "#bar", "#early-steps li:first-child")


def test_failed_scan_shows_its_warning(page: ScanPage, photo: Path, model: ModelControl, language: Language) -> None:
    amend_status(page, "partial_result", **advice_for_item("lighter", language).model_dump())
    with model.set(fault="content_filter", fault_schema=ANSWER_FORM):
        page.ask(photo)
        expect_on_first_screen(page, "#restart", "#early-warnings")
