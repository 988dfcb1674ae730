"""Tests properties of the search on seeded inputs that cover the whole catalogue."""

import re
import unicodedata
from itertools import cycle, product
from random import Random
from string import ascii_lowercase

import pytest

from app.domain.languages import LANGUAGES
from app.rules.advice import ItemMatch, advice_for_query, advice_for_scan, search_items
from app.rules.catalogue import CASES, ITEMS, WARNINGS, Item
from app.rules.item_search import find_matching_items, read_name
from app.rules.item_search.compounds import FOOD, GENERAL, SPECIAL_RULES, find_head, look_up_items, split_known
from app.rules.item_search.description import describe
from app.rules.item_search.names import find_literally
from app.rules.item_search.text import normalize_text, split_units
from app.rules.item_search.typos import is_known
from app.rules.item_search.vocabulary import VOCABULARY
from app.rules.item_search.words import WORDS

HAZARDS = [item for item in ITEMS.values() if item.all_warnings and item.prior != "never"]
JAMO = [[chr(code) for code in range(*codes)] for codes in ((0x1100, 0x1113), (0x1161, 0x1176), (0x11A8, 0x11C3))]
"""The initial consonants, the vowels and the final consonants."""

AMOUNTS = {
    "ko": (
        ["1", "3", "12", "500", "한", "두", "세", "다섯", "열두", "여러"],
        ["개", "봉지", "통", "박스", "상자", "팩", "채", "포기", "장", "병", "캔", "컵", "판", "마리", "묶음", "그릇"],
    ),
    "en": (
        ["2", "6", "500", " two "],
        ["sheets", "cup", "liters", "seater", "boxes", "bags", "bottles", "cans", "rolls", "pounds", "drawer"],
    ),
}
"""The numerals and the counters of each language."""
CONTAINER_NAME = re.compile(r"(?P<product>\D+?) ?(?P<container>병|캔|봉지|상자|\b(bottle|can|jar|bag|box))")

FAILING_LIGHTS = [
    "불이 안 들어와요",
    "불 안들어옴",
    "불이 잘 안 켜져요",
    "불이 들어오지 않아요",
    "불이안붙어요",
    "불 나감",
    "불이 하나 나갔어요",
    "불 나간 건 어떻게 버리나요",
    "불이 자꾸 꺼져요",
    "불이 들어왔다 나갔다 해요",
    "불 깜박임",
    "불이 깜빡이고 소리가 나요",
]
WEAK_LIGHTS = ["불이 너무 약해요", "불이 약하게 나와요", "불이 작아졌어요", "불이 반짝거려요", "불이 금방 꺼졌어요"]
WEAK_FIRES = [*WEAK_LIGHTS, "불 붙었다 꺼짐"]
"""These report a fire, unless the thing is a lamp or a burner."""
FIRE_CONDITIONS = {"fire", "fire-noun"}
OTHER_REPORTS = ["연기가 나요", "타는 냄새", "불꽃이 튀어요", "불이 났어요", "스파크"]
FIRES = [
    "불이 안 꺼져요",
    "불이 꺼지질 않아요",
    "불이 꺼졌다가 다시 붙었어요",
    "불이 붙었다가 꺼졌어요",
    "불이 꺼진 줄 알았는데",
    "불이 약하게 붙었어요",
    "불이 약간 났어요",
    "불이 약했는데 커졌어요",
    "불이 깜빡이다 커튼에 번졌어요",
    "불이 약해졌는데 아직 타요",
    "불이 반짝 튀었어요",
    "안에서 불이 반짝거려요",
    "불나가지고",
    "불꽃이 깜빡여요",
]


def list_names(item: Item) -> list[str]:
    return [*map(item.label, LANGUAGES), *item.also]


def sample_names(item: Item, count: int, random: Random) -> list[str]:
    names = [normalize_text(name) for name in list_names(item) if not name.isdigit()]
    return random.sample(names, min(count, len(names)))


def find_first(query: str) -> str | None:
    return next((match.item for match in search_items(query, limit=1)), None)


def is_dangerous(name: str) -> bool:
    return any(item.all_warnings or item.rule in SPECIAL_RULES for item in look_up_items(*split_known(name)))


def has_notice(query: str, rule: str) -> tuple[bool, bool]:
    """Returns whether the first match, and a scan, say when to call 119 for a fire."""
    answers = (search_items(query, "en")[0], advice_for_scan(rule, query, language="en"))
    return tuple(answer.emergency or "If it is burning" in " ".join(answer.warnings) for answer in answers)


def mistype(name: str, random: Random) -> str:
    """Replaces a Korean letter, or replaces, adds, omits or swaps an English one."""
    letters = unicodedata.normalize("NFD", name)
    at = random.choice([at for at, letter in enumerate(letters) if letter.isalpha()])
    before, letter, after = letters[:at], letters[at], letters[at + 1 :]
    other = random.choice(next((kind for kind in JAMO if letter in kind), ascii_lowercase))
    edits = [other + after, letter + other + after, after, after[:1].strip() + letter + after[1:]]
    return unicodedata.normalize("NFC", before + random.choice(edits if name.isascii() else edits[:1]))


def test_opening_a_match_loses_nothing() -> None:
    random = Random(1)
    for item, language in zip(ITEMS.values(), cycle(LANGUAGES), strict=False):
        name = random.choice(list_names(item))
        lists = random.sample(list(WORDS.words.values()), 2)
        words = [[word.rstrip("*") for word in words if word.isascii() == name.isascii()] or [""] for words in lists]
        query = f"{random.choice(words[0])} {name} {random.choice(words[1])}"
        found = zip(search_items(query, language, 3), find_matching_items(read_name(query)), strict=False)
        for match, (assessed, _) in found:
            advice = advice_for_query(match.item, query, language)
            assert ItemMatch(**dict(advice), exact=match.exact) == match, query
            assert advice.category == assessed.method.category.to(language), query
            assert {WARNINGS[id].text.to(language) for id in assessed.warnings} <= set(advice.warnings), query
            text = advice.model_dump_json()
            replaces_steps = [assessed.case] if assessed.has_other_steps else []
            cases = {assessed.case, assessed.alarm, assessed.caution} - {None, *replaces_steps}
            assert all(CASES[case].when.to(language) in text for case in cases), query
            if replaces_steps:
                assert {step.to(language) for step in assessed.method.steps} <= set(advice.disposal_steps), query


def test_typo_never_hides_a_hazard() -> None:
    random = Random(2)
    for item in HAZARDS:
        for name in sample_names(item, 5, random):
            typo = mistype(name, random)
            patterns = ["{}", "old {}", "{} bottle"] if name.isascii() else ["{}", "다 쓴 {}", "{} 봉지"]
            query = random.choice(patterns).format(typo)
            is_word = len(typo) < (3 if name.isascii() else 2) or all(map(is_known, typo.split()))
            matches = {match.item: match for match in search_items(query, limit=3)}
            if not is_word and not any(match.exact for match in matches.values()):
                assert item.id in matches, query
                assert matches[item.id].warnings, query


@pytest.mark.parametrize(
    ("query", "items"),
    [
        ("butan can", ["food-can", "butane-canister"]),
        ("insuline pen", ["ballpoint-pen", "injection-pen"]),
        ("락쓰병", ["glass-drink-bottle", "bleach-bottle"]),
        ("syrnges", ["syringe"]),
        ("체온게", ["mercury-thermometer"]),
        ("sliced bread", ["bread"]),
    ],
)
def test_typo_adds_a_guess_after_the_match_of_a_known_word(query: str, items: list[str]) -> None:
    assert [match.item for match in search_items(query, limit=2)] == items
    assert advice_for_scan("재활용폐기물_금속류", query).warnings == []


def test_amount_changes_the_first_match_only_by_completing_a_name() -> None:
    random = Random(4)
    for item in ITEMS.values():
        for name in sample_names(item, 2, random):
            numerals, counters = AMOUNTS["en" if name.isascii() else "ko"]
            before = " " if name[-1].isdigit() else random.choice(["", " "])
            numeral, counter = random.choice(numerals), random.choice(counters)
            query = name + before + numeral + random.choice(["", " "]) + counter
            plain, found = ITEMS[find_first(name)], ITEMS[find_first(query)]
            # A numeral can also complete a name: 자 (ruler) and 두 (two) spell 자두 (plum).
            if found is not plain and not find_literally(name + numeral):
                assert find_head(f"{name} {counter}")[0] < len(split_units(name)), query
                assert found.id == find_first(f"{name} {counter}"), query
                assert plain.rule not in SPECIAL_RULES, query
                assert found.all_warnings or not plain.all_warnings, query


def test_container_that_completes_a_name_is_the_thing_with_any_numeral() -> None:
    random = Random(7)
    for item in ITEMS.values():
        for name in map(normalize_text, list_names(item)):
            if (parts := CONTAINER_NAME.fullmatch(name)) and not is_dangerous(parts["product"]):
                numerals, _ = AMOUNTS["en" if name.isascii() else "ko"]
                gap = " " if name.isascii() else random.choice(["", " "])
                query = gap.join((parts["product"], random.choice(numerals), parts["container"]))
                assert find_first(query) == find_first(name), query


def test_counted_container_of_food_is_the_thing_if_it_is_broken_or_empty() -> None:
    random = Random(8)
    for item in (item for item in ITEMS.values() if item.rule == FOOD):
        amount = item.name.ko + random.choice([" 한 ", " 2", "3", " 두"])
        broken = f"{amount}{random.choice(['병', '잔', '그릇'])} {random.choice(['깨짐', '깨졌어요'])}"
        assert "sharp" in ITEMS[find_first(broken)].all_warnings, broken
        empty = f"{random.choice(['빈', '다 먹은'])} {amount}{random.choice(['박스', '봉지', '통'])}"
        assert ITEMS[find_first(empty)].rule != FOOD, empty
        assert ITEMS[find_first(f"상한 {amount}박스")].rule == FOOD, amount


@pytest.mark.parametrize(
    ("query", "item"),
    [
        ("gas 2 bottles", "propane-cylinder"),
        ("gas 1 can", "fuel"),
        ("butane 1 burner", "portable-gas-stove"),
        ("laundry 10 pods", "leftover-detergent"),
        ("약3봉지", "pills"),
        ("2 bowls of soup broken", "broken-crockery"),
        ("broken rice cooker 6 cup", "rice-cooker"),
        ("빈 소주병 1박스", "soju-bottle"),
        ("2 bags of chips", "snack-bag"),
        ("책 2장", "book"),
        ("5 pint glasses", "drinking-glass"),
        ("천장 등", "ceiling-light-fixture"),
        ("half and half carton", "milk-carton"),
    ],
)
def test_amount_hides_neither_a_danger_nor_a_name(query: str, item: str) -> None:
    assert find_first(query) == item


def test_no_name_is_read_as_an_amount() -> None:
    for name in (normalize_text(name) for item in ITEMS.values() for name in list_names(item)):
        if VOCABULARY.counts.search(name):
            assert set(name.split()) <= set(describe(f"zorbex {name}").name.split()), name


def test_number_hides_no_word_for_a_condition() -> None:
    for word in (word.rstrip("*") for words in WORDS.words.values() for word in words):
        name = "iphone" if word.isascii() else "아이폰"
        assert read_name(f"{name} 13 {word}").conditions >= read_name(f"{name} {word}").conditions, word


def test_light_that_fails_is_no_fire() -> None:
    random = Random(5)
    for item in (item for item in ITEMS.values() if item.id != "item-on-fire"):
        # Without a space, a final 이 and 불 spell 이불 (duvet).
        gap = random.choice([" ", "에 ", " " if item.name.ko.endswith("이") else ""])
        query = item.name.ko + gap + random.choice(FAILING_LIGHTS)
        assert not describe(query).conditions & FIRE_CONDITIONS, query


@pytest.mark.parametrize("name", ["형광등", "스탠드", "가스레인지", "라이터", "충전기 표시등", "노트북 전원"])
def test_lamp_burner_or_indicator_that_is_weak_has_no_notice(name: str) -> None:
    for phrase in WEAK_LIGHTS:
        assert has_notice(f"{name} {phrase}", GENERAL) == (False, False), phrase


def test_flame_that_catches_and_goes_out_is_harmless_only_for_a_burner() -> None:
    assert has_notice("가스레인지 불 붙었다 꺼짐", GENERAL) == (False, False)
    assert has_notice("형광등 불 붙었다 꺼짐", GENERAL) == (True, True)


def test_fire_keeps_its_notice_beside_the_words_for_a_failing_light() -> None:
    """Every item reports the fire, and a sample shows that the report becomes a notice, which is slow."""
    random = Random(6)
    reports = [" ".join(pair) for pair in product(FAILING_LIGHTS + WEAK_LIGHTS, OTHER_REPORTS)]
    for index, item in enumerate(ITEMS.values()):
        is_source = item.id in VOCABULARY.light_sources["weak"]
        phrase = random.choice(random.choice([FIRES, reports, FIRES if is_source else WEAK_FIRES]))
        query = f"{item.name.ko} {phrase}"
        assert describe(query).conditions & FIRE_CONDITIONS, query
        assert index % 20 or all(has_notice(query, item.rule)), query
