"""Tests the item search. The expected items are model-labelled."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from app.rules.advice import advice_for_match, search_items
from app.rules.catalogue import CASES, ITEMS
from app.rules.item_search import Match, find_matching_items, names, read_name
from app.rules.item_search.compounds import APPLIANCES
from app.rules.item_search.text import normalize_text
from tests.common.advice import advice_for_item


def find_matches(query: str) -> list[Match]:
    return find_matching_items(read_name(query))


def best(query):
    match = find_matches(query)[0]
    return match.advice.item.id, match.exact


@pytest.mark.parametrize(
    ("query", "item"),
    [
        ("주사바늘", "syringe"),
        ("used needles", "syringe"),
        ("인슐린 바늘", "injection-pen"),
        ("리튬전지", "rechargeable-battery"),
        ("lithium AA battery", "rechargeable-battery"),
        ("Batteries - car", "car-battery"),
        ("기계 기름", "motor-oil"),
        ("기름(기계)", "motor-oil"),
        ("감기약", "pills"),
        ("무좀약", "pills"),
        ("알레르기약", "pills"),
        ("ibuprofen", "pills"),
        ("amoxicillin", "pills"),
        ("tablets", "pills"),
        ("부탄캔", "butane-canister"),
        ("부탄가스 캔", "butane-canister"),
        ("스프레이 깡통", "aerosol-can"),
        ("hairspray tin", "hairspray"),
        ("butane can", "butane-canister"),
        ("농약병", "pesticide"),
        ("농약용기", "pesticide"),
        ("a jar of paint thinner", "paint-thinner"),
        ("부푼 배터리", "swollen-battery"),
        ("보조배터리가 부풀었어요", "swollen-battery"),
        ("my laptop battery is bulging", "swollen-battery"),
        ("leaking car battery", "swollen-battery"),
        ("형광등이 깨졌어요", "broken-fluorescent-lamp"),
        ("깨진소주병", "broken-glass"),
        ("cracked mug", "broken-crockery"),
        ("가스난로", "gas-heater"),
        ("propane heater", "gas-heater"),
        ("부탄 랜턴", "gas-heater"),
        ("가스 호스", "gas-fitting"),
        ("양배추 채칼", "mandoline"),
        ("라돈이 검출된 베개", "radon-product"),
        ("발열팩", "food-heating-pack"),
        ("배터리가 부푼 장난감", "swollen-battery"),
        ("무선 고데기", "rechargeable-appliance"),
        ("USB 라이터", "electric-lighter"),
        ("electric tricycle", "electric-ride"),
    ],
)
def test_dangerous_item_comes_first_with_a_warning(query, item):
    match = search_items(query)[0]
    assert match.item == item
    assert match.warnings == advice_for_item(item).warnings != []


@pytest.mark.parametrize("container", [" 병", "통", " 용기", " 봉지", " bottle", " can", " jar", " tube"])
def test_container_of_a_hazardous_chemical_keeps_the_warning(container):
    chemicals = [item for item in ITEMS.values() if item.method in ("hazardous", "paint", "car-fluid", "insecticide")]
    queries = [name + container for item in chemicals for name in (*item.name, *item.also)]
    unwarned = {query for query in queries if not find_matches(query)[0].advice.item.all_warnings}
    assert unwarned - {"oil bottle"} == set()


@pytest.mark.parametrize(
    ("query", "case"),
    [
        ("swollen phone", "swollen-battery"),
        ("액이 새는 건전지", "leaking-battery"),
        ("broken thermometer", "spilled-mercury"),
        ("가스 남은 부탄캔", "gas-left"),
        ("greasy cardboard", "soiled-paper"),
    ],
)
def test_condition_selects_its_case(query, case):
    match = search_items(query)[0]
    assert match.case.then == advice_for_item(match.item).cases[match.case.index].then == CASES[case].then.ko


@pytest.mark.parametrize(
    ("query", "safe", "unsafe"),
    [
        ("부푼 휴대폰", "fireproof", "reset"),
        ("swollen remote", "fireproof", "Take out"),
        ("toy with swollen battery", "fireproof", "small appliances"),
        ("smoking power bank", "fireproof", "battery bin"),
        ("안 쓴 부탄가스", "Do not release", "nozzle"),
        ("leaking butane canister", "Do not release", "nozzle"),
        ("broken thermometer", "vacuum cleaner", "pad it"),
        ("leftover bleach", "Seal it", "rinse"),
        ("약이 든 약통", "medicine bin", "plastics bin"),
        ("battery operated toy car", "small appliances", "plastics bin"),
    ],
)
def test_dangerous_case_replaces_the_steps(query, safe, unsafe):
    match = search_items(query, "en")[0]
    advice = advice_for_match(match.item, match.name, match.case.index, "en")
    assert match.case.replaces_steps
    assert (advice.case, advice.category, advice.warnings) == (match.case, match.category, match.warnings)
    assert safe in " ".join(advice.disposal_steps)
    assert unsafe not in " ".join(advice.disposal_steps)
    assert "donating" not in advice.model_dump_json()


@pytest.mark.parametrize("query", ["rusty drill", "hot pack", "shampoo bottle for oily hair", "full-length mirror"])
def test_word_that_describes_no_condition_selects_no_case(query):
    assert search_items(query)[0].case is None


@pytest.mark.parametrize(
    ("query", "language", "name"),
    [
        ("펜타닐", "ko", "펜타닐"),
        ("전동 휠체어", "ko", "전동 휠체어"),
        ("빈 헬륨통", "ko", "헬륨 통"),
        ("old vending machines", "en", "vending machine"),
        ("자판기", "en", "photocopier"),
        ("bottle", "en", "clear water bottle"),
        ("전구", "ko", "LED 전구"),
    ],
)
def test_exact_match_keeps_the_users_name_unless_it_is_vague(query, language, name):
    match = search_items(query, language)[0]
    assert match.name == advice_for_match(match.item, match.name, None, language).name == name


@pytest.mark.parametrize(
    ("query", "item"),
    [
        ("피자박스", "pizza-box"),
        ("의류건조대", "drying-rack"),
        ("egg box", "paper-egg-carton"),
        ("굴 껍질", "shellfish-shells"),
        ("덤벨", "dumbbell"),
        ("머그컵", "mug"),
        ("계란 껍데기", "eggshells"),
        ("밧데리", "alkaline-battery"),
        ("도자기류", "ceramic-dish"),
        ("폐형광등", "fluorescent-tube"),
        ("컵(유리)", "drinking-glass"),
        ("랩의 심", "toilet-paper-tube"),
        ("knives", "kitchen-knife"),
        ("baking trays", "baking-pan"),
        ("crisp packets", "snack-bag"),
        ("tooth brushes", "toothbrush"),
        ("glasses", "eyeglasses"),
        ("glass", "drinking-glass"),
        ("송곳", "awl"),
        ("바퀴 달린 신발", "skates"),
    ],
)
def test_variant_of_a_name_is_an_exact_match(query, item):
    assert best(query) == (item, True)


@pytest.mark.parametrize(
    ("query", "item"),
    [
        ("사과박스", "cardboard-box"),
        ("banana box", "cardboard-box"),
        ("charger for a toothbrush", "charger"),
        ("medicine cabinet", "cabinet"),
        ("돈가스 용기", "plastic-tub"),
        ("전자레인지 용기", "plastic-tub"),
        ("삼다수병", "clear-water-bottle"),
        ("바지락 껍데기", "shellfish-shells"),
        ("carrot peelings", "root-vegetables"),
        ("glass milk bottle", "glass-drink-bottle"),
        ("스텐 빨대", "scrap-metal"),
        ("plastic toothbrush", "toothbrush"),
        ("plastic comb", "plastic-object"),
        ("플라스틱 위생도마", "plastic-cutting-board"),
        ("비닐 감기 약봉지", "empty-medicine-sachet"),
        ("플라스틱 커터칼", "utility-knife"),
        ("acrylic box", "unrecyclable-object"),
        ("acrylic sweater", "sweater"),
        ("gas range hood", "range-hood"),
        ("wooden chair", "chair"),
        ("electric pepper mill", "small-appliance"),
        ("umbrela", "umbrella"),
        ("우산 망가진 거", "umbrella"),
        ("성인용기저귀", "diaper"),
        ("연습용기타", "guitar"),
        ("가스텐트", "tent"),
        ("스텐트레이", "scrap-metal"),
    ],
)
def test_unknown_name_gives_a_marked_guess(query, item):
    assert best(query) == (item, False)


@pytest.mark.parametrize("query", ["과학자", "과학자 세이버", "인버터", "심파텍스", "프로 판촉", "목욕탕"])
def test_fragment_of_an_unknown_name_finds_nothing(query):
    assert find_matches(query) == []


@pytest.mark.parametrize(
    ("query", "item"),
    [
        ("에어팟 프로 2세대", "wireless-earbuds"),
        ("우산이 망가져서요", "umbrella"),
        ("mattress queen size", "mattress"),
        ("iPhone 13 Pro Max 128GB Blue", "mobile-phone"),
    ],
)
def test_name_without_its_last_words_gives_a_marked_guess(query, item):
    assert best(query) == (item, False)


@pytest.mark.parametrize(
    ("query", "item"),
    [
        ("고어텍스 자켓", "jacket-or-coat"),
        ("자켓 고어텍스", "jacket-or-coat"),
        ("아이폰 13 프로 판매자", "mobile-phone"),
        ("아이폰 15 플러스", "mobile-phone"),
        ("의자 직접제공", "chair"),
        ("car batery", "car-battery"),
        ("선풍기 휴대용", "handheld-fan"),
        ("커피 맥주잔", "drinking-glass"),
        ("강화 유리 물잔", "drinking-glass"),
        ("clothes iron philips", "clothes-iron"),
    ],
)
def test_whole_word_beats_a_typo_or_a_fragment(query, item):
    assert best(query)[0] == item


@pytest.mark.parametrize("query", ["혼합 색상", "tomatoz"])
def test_typo_suggests_no_food(query):
    assert find_matches(query) == []


@pytest.mark.parametrize("query", ["제초농약", "접이칼", "강아지 구충약", "목공본드", "캠핑버너", "자동차 왁스통"])
def test_distinct_fragment_keeps_its_warning(query):
    assert search_items(query)[0].warnings != []


@pytest.mark.parametrize(("query", "item"), [("플라스틱 액상전담", "e-cigarette"), ("현미밥솥", "rice-cooker")])
def test_compound_keeps_its_device(query, item):
    assert best(query)[0] == item


def test_syllables_of_a_device_inside_another_word_add_no_warning():
    assert search_items("안전담요")[0].warnings == []


@pytest.mark.parametrize("query", ["apple airtag", "raspberry pi", "salmon package", "사과 깎이", "장난감과일"])
def test_thing_that_is_named_after_a_food_is_not_food_waste(query):
    assert "음식물류폐기물" not in [match.advice.item.rule for match in find_matches(query)]


@pytest.mark.parametrize("query", ["smart lock", "smart key", "smart ring", "스마트 반지", "멜로디 카드"])
def test_thing_that_always_has_a_battery_is_an_appliance(query):
    item, is_exact = best(query)
    assert (ITEMS[item].rule, is_exact) == (APPLIANCES, True)


DETAILS = [
    "28cm",
    "1.5 L",
    "10 x 15 cm",
    "3개입",
    "(약 40 g)",
    "[2P]",
    "(set of 4)",
    "XL",
    "화이트",
    "black",
    "오렌지",
    "두 개",
]


@settings(derandomize=True, deadline=None, max_examples=300)
@given(
    st.sampled_from([name for item in ITEMS.values() if item.method != "pet-bottle" for name in item.name]),
    st.lists(st.sampled_from(DETAILS), min_size=1, max_size=3, unique=True),
)
def test_size_count_color_or_bracket_does_not_change_the_item(name, details):
    assert best(" ".join((name, *details)))[0] == best(name)[0]


@pytest.mark.parametrize("size", ["2개", "28cm", "1.5L", "27인치", "500ml6개", "10x15cm", "3pcs"])
def test_size_or_count_needs_no_space(size):
    names = [name for item in list(ITEMS.values())[::10] for name in item.name]
    assert [name for name in names if best(name + size) != best(f"{name} {size}")] == []


@pytest.mark.parametrize(
    ("query", "item"),
    [
        ("CR2032 2개", "button-cell"),
        ("비타500 10병", "tonic-drink-bottle"),
        ("감기 약 30개", "pills"),
        ("9V 건전지 2개", "nine-volt-battery"),
        ("생수병 2L 파란색", "colored-pet-bottle"),
        ("화이트 2개", "correction-tape"),
        ("black foam tray 10 pcs", "colored-foam-tray"),
        ("오렌지 3개", "citrus-fruit"),
        ("약 30개", "pills"),
        ("정체불명 500mg", "pills"),
        ("zorbex 2.5 mg", "pills"),
    ],
)
def test_size_or_color_counts_where_the_item_depends_on_it(query, item):
    assert best(query)[0] == item


@pytest.mark.parametrize(
    ("query", "item"),
    [
        ("iphone13", "mobile-phone"),
        ("3통수박", "melon"),
        ("생수500mlx6개", "clear-water-bottle"),
        ("two bags of clothes", "clothes"),
        ("500 sheets of paper", "office-paper"),
        ("2 bottles of water", "clear-water-bottle"),
        ("맥주 3병", "beer-bottle"),
        ("3 boxes", "cardboard-box"),
        ("2 bottle brushes", "scrub-brush"),
        ("자두박스", "cardboard-box"),
        ("투명한 컵", "mug"),
        ("연두 냄비", "cooking-pot"),
        ("비타500 병", "tonic-drink-bottle"),
        ("zorbex 30 tablets", "pills"),
    ],
)
def test_counter_is_told_from_the_thing(query, item):
    assert best(query)[0] == item


@pytest.mark.parametrize(
    ("item", "states"),
    [
        ("fluorescent-tube", "혀 형 형ㄱ 형고 형과 형광 형광ㄷ 형광드 형광등 ㅎㄱㄷ"),
        ("alkaline-battery", "걵 건저 건전 건젅 건전지 ㄱㅈㅈ"),
        ("umbrella", "웃 우사 우산"),
    ],
)
def test_korean_name_is_found_while_it_is_composed(item, states):
    assert [
        state for state in states.split() if item not in [match.advice.item.id for match in find_matches(state)[:20]]
    ] == []


def test_every_own_name_finds_its_item_first():
    own = [(name, item) for item in ITEMS.values() for name in item.name]
    assert [name for name, item in own if names.find_exact_matches(normalize_text(name))[0] is not item] == []


FRAGMENTS = [
    "깨진",
    "불",
    "연기",
    "fire",
    "2개",
    "[",
    "led",
    "폐",
    "류",
    "껍질",
    "약",
    "병",
    "유리",
    "ㄳ",
    " of ",
    "old",
    "can",
    "s",
    "(",
    ")",
    " - ",
    " ",
]


@settings(derandomize=True, deadline=None, max_examples=200)
@given(st.lists(st.sampled_from(FRAGMENTS) | st.text(max_size=3), max_size=6).map("".join))
def test_any_query_lists_distinct_items_with_exact_matches_first(query):
    matches = find_matches(query)
    assert len({match.advice.item.id for match in matches}) == len(matches)
    assert matches == sorted(matches, key=lambda match: not match.exact)
