"""An opened match keeps its warnings, and a guess says that it is one. Slow and failed searches stay usable."""

import re

import pytest
from playwright.sync_api import expect

from app.rules.advice import advice_for_match, search_items
from tests.common.accessibility import assert_accessible
from tests.common.advice import advice_for_item
from tests.common.pages import FailingRoute, ScanPage, held_requests

pytestmark = pytest.mark.long

SEARCH = re.compile(r"/items\?")
ALL_ITEMS = re.compile(r"/items\?q=&")
ITEM = re.compile("/items/")


def expect_guess(page: ScanPage, label: str, words: str) -> None:
    expect(page.find("#eyebrow")).to_have_text(label)
    expect(page.find("#guess")).to_contain_text(words)
    expect(page.find("#guess")).to_be_in_viewport(ratio=1)


@pytest.mark.parametrize("words", ["umbrela", "<img src=x> &scan=1#\"' 우산"], ids=["typo", "markup"])
def test_opened_guess_names_its_words_after_reload_back_and_language_switch(page: ScanPage, words: str) -> None:
    page.find("#browse").tap()
    page.find("#query").fill(words)
    page.find("#similar-list a[href^='#item=umbrella']").tap()
    expect_guess(page, "추측한 품목", words)
    page.reload()
    expect_guess(page, "추측한 품목", words)
    page.find("#correct").tap()
    expect(page.find("#query")).to_have_value(words)
    page.tab.go_back()
    expect_guess(page, "추측한 품목", words)
    page.find("#language").tap()
    expect_guess(page, "Only a guess", words)
    expect(page.find("#guess *")).to_have_count(0)
    expect(page.find("#item-back")).to_be_hidden()
    assert_accessible(page)

    page.find("#correct").tap()
    page.find("#query").fill("umbrella")
    page.find("#matches a").first.tap()
    expect(page.find("#eyebrow")).to_have_text("Your choice")
    expect(page.find("#guess")).to_be_hidden()


def test_slow_search_shows_progress(page: ScanPage) -> None:
    page.find("#browse").tap()
    with held_requests(page, SEARCH):
        page.find("#query").fill("우산")
        expect(page.find("#search-summary")).to_have_text("찾고 있어요…")
    expect(page.find("#search-summary")).to_contain_text("검색 결과")


def test_slow_search_result_shows_progress(page: ScanPage) -> None:
    page.open("#search=우산")
    with held_requests(page, ITEM):
        page.find("#matches a").first.tap()
        expect(page.find("#scan-title")).to_have_text("안내를 불러오고 있어요")
        expect(page.find("#waiting")).to_be_in_viewport()
    expect(page.find("#how-steps li")).to_have_text(advice_for_item("umbrella").disposal_steps)
    expect(page.find("#waiting")).to_be_hidden()


def test_failed_search_result_offers_a_retry(page: ScanPage) -> None:
    page.open("#search=umbrela")
    page.tab.route(ITEM, FailingRoute(503, {}))
    page.find("#similar-list a").first.tap()
    page.expect_failure("안내를 불러오지 못했어요")
    page.tab.get_by_role("button", name="다시 시도").tap()
    expect(page.find("#how-steps li")).to_have_text(advice_for_item("umbrella").disposal_steps)
    expect_guess(page, "추측한 품목", "umbrela")


@pytest.mark.parametrize("query", ["swollen phone smoke", "toy with button battery", "휴대폰 부풀고 연기"])
def test_opened_match_has_the_bin_warnings_and_case_of_the_list(page: ScanPage, query: str) -> None:
    match = search_items(query)[0]
    page.open(f"#search={query}")
    link = page.find("#search .items a").first
    expect(link.locator(".warning")).to_have_text(" ".join(match.warnings))
    link.tap()
    expect(page.find("#warning-list li")).to_have_text(match.warnings)
    expect(page.find("#categories")).to_have_text(match.category)
    if match.case:
        expect(page.find("#scan")).to_contain_text(match.case.then, use_inner_text=True)


def test_link_with_a_name_and_a_case_still_opens(page: ScanPage) -> None:
    match = search_items("부푼 핸드폰")[0]
    advice = advice_for_match(match.item, match.name, match.case.index)
    page.open(f"#item={match.item}&case={match.case.index}&name={match.name}")
    expect(page.find("#thing")).to_have_text(match.name)
    expect(page.find("#matched-when")).to_have_text(match.case.when)
    expect(page.find("#how-steps li")).to_have_text(advice.disposal_steps)


def test_safety_steps_do_not_wait_for_the_categories(page: ScanPage) -> None:
    with held_requests(page, ALL_ITEMS):
        page.open("#search=gas leak")
        expect(page.find("#search-emergency")).to_contain_text("119")
        expect(page.find("#materials")).to_be_hidden()
    expect(page.find("#materials")).to_be_visible()


def test_safety_steps_stay_if_the_categories_fail(page: ScanPage) -> None:
    page.tab.route(ALL_ITEMS, FailingRoute(503, {}))
    page.open("#search=gas leak")
    expect(page.find("#search-retry")).to_be_visible()
    expect(page.find("#search-emergency")).to_contain_text("119")
    page.find("#search-retry").tap()
    expect(page.find("#materials")).to_be_visible()


def test_match_shows_the_safety_steps_until_their_box_has_loaded(page: ScanPage) -> None:
    with held_requests(page, ITEM):
        page.open("#search=gas leak")
        expect(page.find("#search .items a").first).to_contain_text("119")
    expect(page.find("#search-emergency")).to_contain_text("119")


def test_slow_search_dims_the_earlier_results(page: ScanPage) -> None:
    page.open("#search=우산")
    expect(page.find("#matches a").first).to_be_visible()
    with held_requests(page, SEARCH):
        page.find("#query").fill("형광등")
        expect(page.find("#results")).to_have_css("opacity", "0.4")
    expect(page.find("#results")).to_have_css("opacity", "1")


def test_back_returns_to_the_position_in_a_list(page: ScanPage) -> None:
    page.open("#search=&category=재활용폐기물_전기전자제품")
    link = page.find("#matches a").nth(30)
    link.scroll_into_view_if_needed()
    top = page.tab.evaluate("scrollY")
    link.tap()
    expect(page.find("#how")).to_be_visible()
    page.tab.go_back()
    expect(link).to_be_focused()
    assert page.tab.evaluate("scrollY") == top > 0


def test_advice_from_a_search_leads_to_another_search(page: ScanPage) -> None:
    page.open("#search=우산")
    page.find("#matches a").first.tap()
    expect(page.find("#how")).to_be_visible()
    expect(page.find("#again")).to_be_hidden()
    page.tab.get_by_role("link", name="다른 물건 찾기").tap()
    expect(page.find("#query")).to_be_focused()
    expect(page.find("#query")).to_be_empty()
