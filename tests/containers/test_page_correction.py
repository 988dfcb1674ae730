"""The page in both languages: correcting a wrong answer, searching, and going back."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from app.rules.advice import Advice, advice_for_match, advice_for_scan, describe_rule, search_items
from app.rules.catalogue import RULES, WARNINGS
from app.steps.chain import ANSWER_FORM
from tests.common.accessibility import assert_accessible
from tests.common.advice import advice_for_item
from tests.common.clients import ModelControl, Scans
from tests.common.pages import PHONE, FailingRoute, ScanPage, amend_status, describe_guesses

pytestmark = pytest.mark.long

HANGUL = re.compile("[가-힣]")
RIGHT_ITEM = "butane-canister"


@contextmanager
def open_page(browser: Browser, scans: Scans, locale: str) -> Iterator[ScanPage]:
    with browser.new_context(locale=locale, viewport=PHONE) as context:
        page = ScanPage(context.new_page(), str(scans.http.base_url).rstrip("/"))
        page.open()
        yield page
        # A status request may still be in a route's handler, whose error would fail the next test.
        page.tab.unroute_all(behavior="wait")


@pytest.mark.parametrize(("locale", "query"), [("ko-KR", "부탄가스"), ("en-US", "butane")])
def test_user_can_correct_wrong_answer(
    browser: Browser, scans: Scans, photo: Path, model: ModelControl, locale: str, query: str
) -> None:
    language = locale[:2]
    right = advice_for_item(RIGHT_ITEM, language)
    with open_page(browser, scans, locale) as page:
        page.ask(photo)
        page.expect_answer()
        expect(page.find("#reward-picture img")).to_have_attribute("src", re.compile("/characters/char-"))
        expect(page.find("#how-steps li").first).to_be_in_viewport(ratio=1)
        expect(page.find("#source")).to_be_visible()
        assert bool(HANGUL.search(page.find("main").inner_text())) == (language == "ko")
        wrong = page.find("#thing").inner_text()

        page.find("#correct").click()
        expect(page.find("#query")).to_be_focused()
        expect(page.find("#search-photo")).to_be_visible()
        page.tab.keyboard.type(query)
        expect(page.tab).to_have_url(re.compile("#search=[^&]"))
        page.find(f"#matches a[href^='#item={RIGHT_ITEM}&']").click()
        expect(page.find("#how-steps li")).to_have_text(right.disposal_steps)
        expect(page.find("#warning-list li")).to_have_text(right.warnings)
        expect(page.find("#case-list strong")).to_have_text([case.when for case in right.cases])
        expect(page.find("#advice-notice")).to_have_text(right.notice)
        expect(page.find("#reward-box")).to_be_hidden()
        page.find("#source").click()
        expect(page.find("#source-list a")).to_have_count(len(describe_rule(right.rule).sources))
        assert len(page.submissions) == 1, "choosing an item submitted another scan"
        assert_accessible(page)

        page.tab.go_back()
        expect(page.find("#query")).to_have_value(query)
        expect(page.find("#matches a").first).to_be_visible()
        page.tab.go_back()
        expect(page.find("#thing")).to_have_text(wrong)
        expect(page.find("#reward-box")).to_be_visible()
        page.tab.go_back()
        expect(page.find("#start-title")).to_be_focused()


@pytest.mark.parametrize("locale", ["ko-KR", "en-US"])
def test_alternative_on_the_first_screen_corrects_the_scan(
    browser: Browser, scans: Scans, photo: Path, model: ModelControl, locale: str
) -> None:
    language = locale[:2]
    with open_page(browser, scans, locale) as page:
        amend_status(page, "result", guesses=describe_guesses(language, {"food-can": 0.2, RIGHT_ITEM: 0.1}))
        page.ask(photo)
        expect(page.find("#guesses a")).to_have_count(2)
        expect(page.find("#correction")).to_be_in_viewport(ratio=1)
        expect(page.find("#how-steps li").first).to_be_in_viewport(ratio=1)
        wrong = page.find("#thing").inner_text()
        page.find("#guesses a").last.click()
        expect(page.find("#how-steps li")).to_have_text(advice_for_item(RIGHT_ITEM, language).disposal_steps)
        expect(page.find("#scan-photo")).to_be_in_viewport()
        page.find("#item-back").click()
        expect(page.find("#thing")).to_have_text(wrong)


def test_unsure_scan_asks_which_item_it_is(page: ScanPage, photo: Path, model: ModelControl) -> None:
    amend_status(page, "result", rule=None, guesses=describe_guesses("ko", {"mug": 0.5, "paper-cup": 0.4}))
    page.ask(photo)
    expect(page.find("#correction-title")).to_have_text("이 중 어느 것인가요?")
    expect(page.find("#guesses span").last).to_be_in_viewport()
    expect(page.find("#guesses span")).to_have_text(["타지 않는 쓰레기", "종이류"])


@pytest.mark.parametrize("is_unsure", [False, True], ids=["wrong", "unsure"])
def test_correction_is_remembered_until_it_is_undone(
    page: ScanPage, photo: Path, model: ModelControl, is_unsure: bool
) -> None:
    right = advice_for_item(RIGHT_ITEM)
    guesses = describe_guesses("ko", {"mug": 0.5, RIGHT_ITEM: 0.4})
    amend_status(page, "result", guesses=guesses, **({"rule": None} if is_unsure else {}))
    page.ask(photo)
    page.find("#guesses a").first.tap()
    page.find("#correct").click()
    page.find("#query").fill("부탄가스")
    page.find(f"#matches a[href^='#item={RIGHT_ITEM}&']").click()
    expect(page.find("#how-steps li")).to_have_text(right.disposal_steps)
    # Back passes the item that the user chose first.
    for view in ("#query", "#item-back", "#guesses", "#start"):
        page.tab.go_back()
        expect(page.find(view)).to_be_visible()
    page.reload()
    page.find("#recent a").tap()
    expect(page.find("#how-steps li")).to_have_text(right.disposal_steps)

    page.find("#item-back").tap()
    expect(page.find("#corrected-link")).to_have_text(f"직접 고른 품목: {right.name}")
    expect(page.find("#correction-title")).to_have_text("다른 물건인가요?")
    assert_accessible(page)
    page.find("#undo").tap()
    expect(page.find("#corrected")).to_be_hidden()
    expect(page.find("#correction-title")).to_have_text("이 중 어느 것인가요?" if is_unsure else "다른 물건인가요?")
    page.find("#again").tap()
    expect(page.find("#recent a")).to_have_attribute("href", re.compile("^#scan="))
    assert len(page.submissions) == 1


def test_search_follows_korean_composition_key_by_key(page: ScanPage) -> None:
    page.find("#browse").click()
    expect(page.find("#material-list a").first).to_be_visible()
    keyboard = page.tab.context.new_cdp_session(page.tab)
    for states in ("ㅎ혀형", "ㄱ고과광", "ㄷ드등"):
        for state in states:
            page.find("#similar-list").evaluate("list => list.replaceChildren()")
            keyboard.send("Input.imeSetComposition", {"text": state, "selectionStart": 1, "selectionEnd": 1})
            expect(page.find("#search a[href^='#item=fluorescent-tube']")).to_be_visible()
        keyboard.send("Input.insertText", {"text": states[-1]})
    expect(page.find("#query")).to_have_value("형광등")
    expect(page.find("#matches .warning")).to_contain_text("수은")


def test_search_separates_guesses_and_leads_to_a_case(page: ScanPage) -> None:
    page.open("#search=umbrela")
    expect(page.find("#similar-list a")).to_contain_text("우산")
    expect(page.find("#matches a")).to_have_count(0)
    page.find("#query").fill("swollen phone")
    page.find("#matches a").click()
    expect(page.find("#matched-when")).to_contain_text("부풀")
    expect(page.find("#matched-case")).to_be_in_viewport()
    expect(page.find("#how-steps li")).to_have_text(advice_for_item("swollen-battery").disposal_steps)


def expect_emergency_first(page: ScanPage, box: str, advice: Advice, steps: str) -> None:
    """Checks that the safety steps are in the red box, and that the list ``steps`` has the others."""
    expect(page.find(f"{box} li")).to_have_text(advice.safety_steps)
    expect(page.find(box)).to_contain_text("119")
    expect(page.find(box)).to_be_in_viewport(ratio=1)
    expect(page.find(box)).to_have_css("background-color", "rgb(179, 38, 30)")
    expect(page.find(f"{steps} li:visible")).to_have_text(advice.disposal_steps[len(advice.safety_steps) :])


@pytest.mark.parametrize(("locale", "query"), [("ko-KR", "연기 나는 보조배터리"), ("en-US", "oven smells of gas")])
def test_search_shows_an_emergency_first_and_then_the_disposal(
    browser: Browser, scans: Scans, locale: str, query: str
) -> None:
    match = search_items(query)[0]
    advice = advice_for_match(match.item, match.name, match.case.index, locale[:2])
    with open_page(browser, scans, locale) as page:
        page.open(f"#search={query}")
        expect(page.find("#search-emergency li")).to_have_text(advice.safety_steps)
        expect(page.find("#search-emergency")).to_be_in_viewport(ratio=1)
        page.find("#search .items a").first.click()
        expect_emergency_first(page, "#emergency", advice, "#how-steps")
        assert page.find("#emergency").bounding_box()["y"] < page.find("#thing").bounding_box()["y"]
        assert_accessible(page)
        page.open("#item=umbrella")
        expect(page.find("#how")).to_be_visible()
        expect(page.find("#emergency")).to_be_hidden()


def test_notice_for_a_harmless_thing_is_one_warning(page: ScanPage) -> None:
    page.open("#search=불난 책")
    expect(page.find("#matches p").filter(has_text="119")).to_have_count(1)
    expect(page.find("#search-emergency")).to_be_hidden()
    page.find("#search .items a").first.click()
    expect(page.find("#how-steps li")).to_have_text(advice_for_item("book").disposal_steps)
    expect(page.find("#scan").get_by_text("119").filter(visible=True)).to_have_count(1)
    expect(page.find("#warning-list")).to_contain_text("119")


def test_emergency_of_an_earlier_release_has_all_its_steps_in_the_box(page: ScanPage, photo: Path) -> None:
    steps = ["자리를 피해요.", "119에 신고해요."]
    amend_status(page, "result", emergency=True, safety_steps=None, disposal_steps=steps)
    page.ask(photo)
    expect(page.find("#emergency li")).to_have_text(steps, timeout=60_000)
    expect(page.find("#how")).to_be_hidden()


@pytest.mark.parametrize(
    ("part", "box", "steps", "fault"),
    [
        ("result", "#emergency", "#how-steps", {}),
        (
            "partial_result",
            "#failure-emergency",
            "#early-steps",
            {"fault": "content_filter", "fault_schema": ANSWER_FORM},
        ),
    ],
)
def test_scan_shows_an_emergency_first_even_if_it_fails(
    page: ScanPage, photo: Path, model: ModelControl, part: str, box: str, steps: str, fault: dict[str, str]
) -> None:
    advice = advice_for_scan("재활용폐기물_전기전자제품", "연기 나는 토스터")
    amend_status(page, part, **advice.model_dump(include={"emergency", "safety_steps", "category", "disposal_steps"}))
    with model.set(**fault):
        page.ask(photo)
        expect(page.find(box)).to_be_visible(timeout=60_000)
    expect_emergency_first(page, box, advice, steps)


def test_search_keeps_the_users_name_and_shows_each_warning_once(page: ScanPage) -> None:
    page.open("#search=battery")
    expect(page.find("#similar-list a").nth(3)).to_be_attached()
    expect(page.find("#search .warning").filter(has_text=WARNINGS["battery"].text.ko)).to_have_count(1)
    page.find("#query").fill("헬륨 통")
    page.find("#matches a").filter(has_text="헬륨 통").click()
    expect(page.find("#thing")).to_have_text("헬륨 통")


def test_page_has_its_text_without_scripts(browser: Browser, scans: Scans) -> None:
    with open_page(browser, scans, "en-US") as page:
        page.tab.route("**/web/*.js", lambda route: route.abort())
        page.reload()
        expect(page.find("#start-title")).to_have_text("How do I throw this away?")


def test_page_works_without_the_functions_that_safari_15_lacks(page: ScanPage) -> None:
    page.tab.add_init_script("delete AbortSignal.timeout; delete Object.hasOwn;")
    page.open("#search=우산")
    expect(page.find("#matches a").first).to_contain_text("우산")


def test_overlong_search_without_a_match_offers_the_categories(page: ScanPage) -> None:
    page.open("#search=" + "z" * 1000)
    page.find("#material-list a").filter(has_text="스티로폼").click()
    expect(page.find("#category-steps li")).to_have_text(describe_rule("재활용폐기물_발포합성수지").disposal_steps)
    expect(page.find("#matches a[href='#item=styrofoam-box']")).to_be_visible()


@pytest.mark.parametrize(
    ("tag", "heading"), [("쓰레기_아님", "버릴 물건이 보이지 않아요"), ("판단_어려움", "무엇인지 잘 모르겠어요")]
)
def test_non_waste_and_unsure_results_have_different_headings(
    page: ScanPage, photo: Path, model: ModelControl, tag: str, heading: str
) -> None:
    unknown = {"major_category": "미분류", "middle_category": None, "minor_category": None}
    amend_status(
        page, "result", classification=unknown, situation_tags=[tag], rule=None, warnings=["가스가 샐 수 있어요."]
    )
    page.ask(photo)
    expect(page.find("#warning-list li")).to_be_visible()
    expect(page.find("#thing")).to_have_text(heading)


def test_search_reports_failures(page: ScanPage) -> None:
    page.tab.route("**/items?*", FailingRoute(503, {}))
    page.find("#browse").click()
    page.find("#search-retry").click()
    expect(page.find("#material-list a")).to_have_count(len(RULES))
    page.find("#query").fill("zzzzzz")
    expect(page.find("#search-summary")).to_contain_text("찾는 품목이 없어요")
    page.find("#query").fill("우산")
    expect(page.find("#matches a").first).to_contain_text("우산")
    assert_accessible(page)
    page.open("#item=nothing")
    page.expect_failure("찾을 수 없는 품목이에요")


def test_unsupported_locale_falls_back_to_english(browser: Browser, scans: Scans) -> None:
    with open_page(browser, scans, "fr-FR") as page:
        expect(page.find("html")).to_have_attribute("lang", "en")
