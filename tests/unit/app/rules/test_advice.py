import unicodedata

import pytest

from app.domain.languages import LANGUAGES
from app.rules import advice
from app.rules.advice import Guess, advice_for_scan, describe_rule, list_items, search_items
from app.rules.catalogue import ITEMS, RULES, WARNINGS
from tests.common.advice import advice_for_item

METAL = "재활용폐기물_금속류"
CLOTHES = "재활용폐기물_의류및원단"


def guesses(**probabilities):
    return [Guess(item=item.replace("_", "-"), probability=value) for item, value in probabilities.items()]


def steps(item):
    return " ".join(advice_for_item(item, "en").disposal_steps)


def warning(name):
    return WARNINGS[name].text.ko


def test_every_item_has_advice_in_both_languages():
    for item in ITEMS:
        korean, english = (advice_for_item(item, language) for language in LANGUAGES)
        assert (korean.item, korean.rule) == (english.item, english.rule) == (item, ITEMS[item].rule)
        assert len(korean.disposal_steps) == len(english.disposal_steps) > 0
        assert not set(korean.disposal_steps) & set(english.disposal_steps)


def test_default_language_is_korean():
    assert advice_for_item("drink-can").name == "음료캔"
    assert advice_for_item("drink-can", "en").name == "drink can"


def test_notice_states_region_and_authorship():
    notice = advice_for_item("drink-can", "en").notice
    assert "South Korea" in notice
    assert "language model" in notice


@pytest.mark.parametrize(
    ("item", "own", "foreign"),
    [
        ("drink-can", "Crush", "gas"),
        ("butane-canister", "nozzle", "Crush"),
        ("shirt", "Wash", "pair"),
        ("shoes", "pair", "pockets"),
        ("car-battery", "repair shop", "battery bin"),
        ("soju-bottle", "deposit", "bin"),
        ("broken-glass", "small amount in the standard garbage bag", "bottle"),
        ("onion-net", "plastic film", "garbage bag"),
        ("spray-paint", "where to hand it in", "nozzle"),
        ("swollen-battery", "fireproof", "battery bin"),
        ("towel", "garbage bag", "clothing bin"),
        ("electric-heater", "small appliances", "lamp"),
        ("gas-heater", "gas dealer", "Remove all fuel"),
        ("building-bricks", "plastics bin", "garbage bag"),
        ("fermented-paste", "food waste bag", "Roll"),
        ("animal-fat", "garbage bag", "Pour it into"),
        ("treadmill", "free appliance pickup", "pay the fee"),
    ],
)
def test_disposal_steps_are_item_specific(item, own, foreign):
    assert own in steps(item)
    assert foreign not in steps(item)


def test_special_cases_are_separate_from_steps():
    cases = {case.when: case.then for case in advice_for_item("wine-bottle", "en").cases}
    assert "newspaper" in cases["If it is broken"]
    assert "newspaper" not in steps("wine-bottle")


def test_mug_has_no_case_for_bulky_things():
    assert "too big" not in advice_for_item("mug", "en").model_dump_json()


def test_guesses_that_share_their_steps_give_those_steps():
    advice = advice_for_scan(METAL, None, guesses=guesses(drink_can=0.45, beer_can=0.4, frying_pan=0.02))
    can = advice_for_item("drink-can")
    assert (advice.item, advice.disposal_steps, advice.cases, advice.warnings) == (
        None,
        can.disposal_steps,
        can.cases,
        [],
    )


def test_guesses_with_different_steps_become_cases():
    likely = guesses(butane_canister=0.4, drink_can=0.2, beer_can=0.2, frying_pan=0.02)
    advice = advice_for_scan(METAL, None, guesses=likely, language="en")
    assert advice.disposal_steps == advice_for_scan(METAL, None, language="en").disposal_steps
    assert "Crush" not in " ".join(advice.disposal_steps)
    assert [(case.when, case.then) for case in advice.cases[:2]] == [
        ("If it is a butane canister", steps("butane-canister")),
        ("If it is a drink can or a beer can", steps("drink-can")),
    ]
    assert "frying pan" not in advice.model_dump_json()


def test_generic_clothes_advice_omits_shoe_steps():
    assert "pair" not in " ".join(advice_for_scan(CLOTHES, None, language="en").disposal_steps)


@pytest.mark.parametrize(
    ("item", "danger"),
    [("lighter", "gas"), ("power-bank", "battery"), ("syringe", "needle"), ("bleach-bottle", "chemical")],
)
@pytest.mark.parametrize(("rule", "name"), [(None, None), (METAL, None), (METAL, "음료캔")])
def test_dangerous_item_gets_warning_even_as_guess(item, danger, rule, name):
    assert advice_for_item(item).warnings == [warning(danger)]
    likely = advice_for_scan(rule, name, guesses=[Guess(item=item, probability=0.15)])
    assert likely.warnings == [f"{ITEMS[item].name.ko}인 경우: {warning(danger)}"]
    assert advice_for_scan(rule, name, guesses=[Guess(item=item, probability=0.01)]).warnings == []


def test_hazard_probabilities_are_summed_across_guesses():
    advice = advice_for_scan(None, None, guesses=guesses(lighter=0.06, aerosol_can=0.07))
    assert advice.warnings == [f"{ITEMS['aerosol-can'].name.ko}인 경우: {warning('gas')}"]


def test_warning_of_the_item_itself_has_no_condition():
    advice = advice_for_scan(METAL, "부탄가스", guesses=guesses(butane_canister=0.6, aerosol_can=0.3))
    assert advice.warnings == [warning("gas")]


@pytest.mark.parametrize(
    ("rule", "name", "tags", "danger"),
    [
        ("재활용폐기물_플라스틱류", "라이터", [], "gas"),
        (METAL, "처음 보는 통", ["가스_남음"], "gas"),
        ("재활용폐기물_전지", None, [], "battery"),
    ],
)
def test_warning_matches_by_name_tag_or_rule(rule, name, tags, danger):
    advice = advice_for_scan(rule, name, tags=tags)
    assert (advice.item, advice.warnings) == (None, [warning(danger)])


@pytest.mark.parametrize("name", ["음료캔", "알루미늄 캔", "Drink cans"])
def test_item_is_identified_by_model_supplied_name(name):
    assert advice_for_scan(METAL, name).item == "drink-can"


def test_guess_of_an_unknown_item_is_ignored():
    assert advice_for_scan(METAL, None, guesses=guesses(from_another_release=0.9)) == advice_for_scan(METAL, None)


@pytest.mark.parametrize("language", LANGUAGES)
def test_items_are_listed_and_searchable_by_name(language):
    listed = list_items(language)
    assert sorted(item.item for item in listed) == sorted(ITEMS)
    assert listed == sorted(listed, key=lambda item: item.name.casefold())
    assert [item.name for item in listed[::10] if search_items(item.name, language)[0] != item] == []


@pytest.mark.parametrize(
    ("query", "item"),
    [
        ("can", "drink-can"),
        ("  BATTERIES ", "alkaline-battery"),
        ("spectacles", "eyeglasses"),
        ("toothp", "toothpaste-tube"),
        ("umbrela", "umbrella"),
        ("how do I throw away a broken umbrella?", "umbrella"),
        ("teddy bear", "stuffed-toy"),
        ("햇반", "instant-rice-bowl"),
        ("보조 배터리", "power-bank"),
        ("고장난 우산은 어떻게 버려요", "umbrella"),
        ("프라이펜", "frying-pan"),
        (unicodedata.normalize("NFD", "라이터"), "lighter"),
    ],
)
def test_search_matches_common_queries(query, item):
    assert search_items(query)[0].item == item


def test_search_respects_language_and_limit():
    assert search_items("라이터", "en")[0].name == "lighter"
    assert len(search_items("bottle", limit=3)) == 3


@pytest.mark.parametrize("query", ["", "  ", "?!", "the", "qzxqzx", "\x00", "x" * 100_000], ids=len)
def test_search_finds_nothing_for_nonsense(query):
    assert search_items(query) == []


@pytest.mark.parametrize("function", [advice_for_item, advice.summarize_item, describe_rule])
def test_unknown_id_raises_key_error(function):
    with pytest.raises(KeyError):
        function("../x", "ko")


def test_rule_lists_sources_or_is_marked_unverified(monkeypatch):
    checked = describe_rule(METAL, "en")
    assert all(source.url.startswith("http") and source.checked for source in checked.sources)
    assert "were compared" in checked.verification
    monkeypatch.setitem(RULES, METAL, RULES[METAL].model_copy(update={"sources": ()}))
    assert "has not been checked" in describe_rule(METAL, "en").verification
