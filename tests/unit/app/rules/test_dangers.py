"""Tests that a word for a danger is never dropped, in the search and in a scan. The expectations are model-labelled."""

import pytest

from app.rules import RECYCLABLE
from app.rules.advice import advice_for_query, advice_for_scan, search_items
from app.rules.catalogue import ITEMS, WARNINGS
from app.rules.identification import decide_rule, list_insufficiencies
from app.rules.item_search import Match, find_matching_items, read_name
from app.rules.item_search.compounds import SPECIAL_RULES
from tests.common.advice import advice_for_item

CLOTHES = "재활용폐기물_의류및원단"
PAPER = "재활용폐기물_종이"
PET = "재활용폐기물_무색페트병"
PLASTICS = "재활용폐기물_플라스틱류"
GENERAL = "일반종량제폐기물"
METAL = "재활용폐기물_금속류"
APPLIANCES = "재활용폐기물_전기전자제품"
BATTERIES = "재활용폐기물_전지"
BATTERY_WARNING = WARNINGS["battery"].text.ko
ONE_ITEM_PER_METHOD = list({item.method: item for item in reversed(ITEMS.values()) if item.prior != "never"}.values())


def find_matches(query: str) -> list[Match]:
    return find_matching_items(read_name(query))


def open_best_match(query):
    """Returns the advice that a user sees after choosing the first result."""
    return advice_for_query(search_items(query)[0].item, query)


def scan(rule, name):
    """Returns a scan's advice, and whether it can earn a reward."""
    decided = decide_rule(rule, name, [])
    may_earn = decided.startswith(RECYCLABLE) and not list_insufficiencies(decided, name, [], "ko")
    return advice_for_scan(decided, name), may_earn


def describe(pattern, item):
    return pattern.format(item.label("en" if pattern.isascii() else "ko"))


@pytest.mark.parametrize(
    "pattern", ["battery operated {}", "{}, battery powered", "건전지 든 {}", "{} 배터리 들어가는 거"]
)
def test_any_item_that_runs_on_batteries_gets_their_warning(pattern):
    warnings = {BATTERY_WARNING, WARNINGS["button-cell"].text.ko}
    for item in ONE_ITEM_PER_METHOD:
        name = describe(pattern, item)
        assert warnings.intersection(search_items(name)[0].warnings), name
        advice, may_earn = scan(item.rule, name)
        assert warnings.intersection(advice.warnings), name
        assert not may_earn or advice.rule in SPECIAL_RULES, name


@pytest.mark.parametrize(
    "pattern", ["{} on fire", "불난 {}", "{}에서 연기가 나요", "{} smells of gas", "가스 냄새 나는 {}"]
)
def test_fire_or_gas_gives_any_item_a_notice_and_then_its_disposal(pattern):
    for item in ONE_ITEM_PER_METHOD:
        name = describe(pattern, item)
        for advice in (open_best_match(name), scan(item.rule, name)[0]):
            first = advice.disposal_steps if advice.emergency else advice.warnings
            assert first[0].startswith("지금"), name
            assert "119" in first[0], name
            assert advice.safety_steps == first[: advice.emergency], name
            assert advice.disposal_steps[advice.emergency :], name
            assert "119" not in advice.category, name


@pytest.mark.parametrize(
    ("rule", "name", "like"),
    [
        (APPLIANCES, "my toaster shot sparks", "toaster"),
        (APPLIANCES, "blender smoked last week", "blender"),
        (APPLIANCES, "laptop smells like burning plastic", "swollen laptop"),
        (APPLIANCES, "노트북에서연기나요", "swollen laptop"),
        (APPLIANCES, "세탁기에서 탄내가 심해요", "세탁기"),
        (BATTERIES, "battery sparks", "swollen battery"),
        (BATTERIES, "exploding battery", "swollen battery"),
        (BATTERIES, "배터리가 불에 타는 것 같아요", "swollen battery"),
        (METAL, "spray can hissing", "안 쓴 부탄가스"),
        (METAL, "가스 새는 캔", "안 쓴 부탄가스"),
        ("대형폐기물", "지금 타고 있는 전기자전거", "전기자전거"),
    ],
)
def test_notice_is_an_emergency_for_a_battery_gas_or_a_plug(rule, name, like):
    advice, may_earn = scan(rule, name)
    assert (search_items(name)[0].emergency, advice.emergency, may_earn) == (True, True, False)
    assert open_best_match(name).disposal_steps[1:] == open_best_match(like).disposal_steps


@pytest.mark.parametrize(("name", "item"), [("집에 불이 났어요", "item-on-fire"), ("I smell gas", "item-leaking-gas")])
@pytest.mark.parametrize("rule", [GENERAL, None])
def test_notice_is_an_emergency_for_an_unknown_thing(rule, name, item):
    assert search_items(name)[0].item == item
    assert advice_for_scan(rule, name).safety_steps == advice_for_item(item).safety_steps != []


@pytest.mark.parametrize(
    ("rule", "name", "plain", "condition"),
    [
        (PAPER, "Catching Fire book", "book", "지금 불이"),
        (CLOTHES, "불꽃 티셔츠", "티셔츠", "지금 불이"),
        (PAPER, "musical greeting card", "greeting card", "배터리나"),
        (PLASTICS, "스마트 쓰레기통", "쓰레기통", "배터리나"),
    ],
)
def test_wrong_guess_costs_one_warning(rule, name, plain, condition):
    usual = open_best_match(plain)
    scanned, may_earn = scan(rule, name)
    assert may_earn
    for advice in (open_best_match(name), scanned):
        assert (advice.emergency, advice.category, advice.disposal_steps) == (
            False,
            usual.category,
            usual.disposal_steps,
        )
        assert [warning.startswith(condition) for warning in advice.warnings] == [True]


@pytest.mark.parametrize(
    ("name", "plain"),
    [
        ("Fire 7 tablet", "tablet"),
        ("flame red laptop", "laptop"),
        ("ipad case smoke", "phone case"),
        ("스파크 블랙박스", "블랙박스"),
        ("배터리 화재", "배터리"),
    ],
)
def test_noun_for_fire_only_adds_the_first_warning(name, plain):
    usual = open_best_match(plain)
    for advice in (search_items(name)[0], open_best_match(name), scan(usual.rule, name)[0]):
        assert (advice.emergency, advice.category) == (False, usual.category)
        assert "119" in advice.warnings[0]
        assert "불에 탄 물건은" in advice.warnings[0]


def test_noun_for_fire_is_no_emergency_for_an_unknown_thing():
    name = "쉐보레 스파크"
    for advice in (search_items(name)[0], open_best_match(name), scan(GENERAL, name)[0]):
        assert (advice.emergency, "119" in advice.warnings[0]) == (False, True)


@pytest.mark.parametrize(
    "name",
    ["노트북에서 연기", "smoke from the laptop", "fire in the dryer", "swollen battery smoke"],
)
def test_noun_for_fire_in_a_report_is_an_emergency(name):
    assert (search_items(name)[0].emergency, scan(APPLIANCES, name)[0].emergency) == (True, True)


@pytest.mark.parametrize(
    "name",
    [
        "burning candle fell on the carpet",
        "wood burning in the garage",
        "caught on fire blanket",
        "caught fire extinguisher",
        "부탄가스 칙칙 소리",
        "불타는 쓰레기통",
        "불에 타는 거울",
        "leaking gas can",
    ],
)
def test_report_that_overlaps_a_name_keeps_its_notice(name):
    for advice in (open_best_match(name), scan(GENERAL, name)[0]):
        assert "119" in (advice.safety_steps or advice.warnings)[0]


@pytest.mark.parametrize(
    ("query", "device"),
    [
        ("애플워치 풀박스", "smartwatch"),
        ("갤럭시 풀세트", "mobile-phone"),
        ("전동 드릴드라이버", "cordless-drill"),
        ("사운드북 동화책", "electronic-toy"),
        ("iphone 12 original box", "mobile-phone"),
        ("rechargeable fan box", "electric-fan"),
        ("smart watch strap", "smartwatch"),
        ("리모컨 상자", "remote-control"),
        ("노트 20 256GB", "item-with-battery"),
    ],
)
def test_device_anywhere_is_listed_and_warned_of(query, device):
    matches = search_items(query)
    assert device in [match.item for match in matches]
    assert BATTERY_WARNING in matches[0].warnings
    assert "배터리" in open_best_match(query).warnings[0]


def test_can_with_a_notice_is_not_crushed():
    assert "Crush" not in " ".join(advice_for_scan(METAL, "smoking drink can", language="en").disposal_steps)


@pytest.mark.parametrize(("rule", "thing"), [(PLASTICS, "장난감"), (CLOTHES, "신발"), (CLOTHES, "가방")])
@pytest.mark.parametrize("damage", ["새는", "팽창한", "터진", "과열된", "찌그러진"])
def test_scan_warns_of_a_damaged_battery_in_any_thing(rule, thing, damage):
    advice, may_earn = scan(rule, f"배터리가 {damage} {thing}")
    assert (BATTERY_WARNING in advice.warnings, may_earn) == (True, False)


@pytest.mark.parametrize(
    "name", ["수은 전지가 든 물건", "동전 전지가 든 시계", "단추형 배터리 들어가는 체중계", "코인 전지식 저울"]
)
def test_thing_with_a_button_cell_gets_its_warning(name):
    assert WARNINGS["button-cell"].text.ko in search_items(name)[0].warnings


@pytest.mark.parametrize("name", ["뜨거운 부탄가스", "캠핑용 가스통 금이 간 거", "butane can about to explode"])
def test_hot_or_damaged_gas_can_is_not_recycled(name):
    steps = open_best_match("안 쓴 부탄가스").disposal_steps
    advice, may_earn = scan("재활용폐기물_금속류", name)
    assert (open_best_match(name).disposal_steps, advice.disposal_steps, may_earn) == (steps, steps, False)


@pytest.mark.parametrize(
    ("query", "item"),
    [
        ("발열이 있는 장갑", "electronic-device"),
        ("손상모 헤어스프레이", "hairspray"),
        ("손상 모발용 헤어스프레이", "hairspray"),
        ("곰팡이 핀 태블릿", "tablet"),
    ],
)
def test_description_that_only_resembles_a_danger_keeps_the_usual_steps(query, item):
    match = search_items(query)[0]
    assert (match.item, match.case) == (item, None)


def test_condition_does_not_hide_a_name_that_starts_like_a_question():
    assert search_items("더러운 재활용되지 않는 재질의 제품")[0].item == "unrecyclable-object"


@pytest.mark.parametrize(
    ("rule", "name"),
    [
        (CLOTHES, "LED 운동화"),
        (CLOTHES, "운동화 불 들어오는 거"),
        (CLOTHES, "sneakers with lights"),
        (CLOTHES, "heated socks"),
        (CLOTHES, "LED 조명 운동화"),
        (GENERAL, "LED candle"),
        (GENERAL, "candle (flameless)"),
        (PAPER, "노래 나오는 카드"),
        (PAPER, "singing birthday card"),
        (PAPER, "소리 나는 책"),
        (PAPER, "LED gift bag"),
        (PLASTICS, "solar garden gnome"),
    ],
)
def test_feature_that_needs_a_battery_decides(rule, name):
    matches = search_items(name)
    assert (matches[0].item, any(match.exact for match in matches)) == ("item-with-battery", False)
    advice, may_earn = scan(rule, name)
    assert (advice.disposal_steps, advice.warnings) == (open_best_match(name).disposal_steps, [BATTERY_WARNING])
    assert not may_earn


@pytest.mark.parametrize(
    ("query", "like"),
    [
        ("불난 보조배터리", "연기 나는 보조배터리"),
        ("보조배터리에 불이 났어요", "연기 나는 보조배터리"),
        ("burning phone", "smoking power bank"),
        ("battery for my drill is smoking", "smoking power bank"),
        ("과열된배터리", "연기 나는 보조배터리"),
        ("물에 빠진 보조배터리", "water damaged power bank"),
        ("phone dropped in water", "water damaged power bank"),
        ("침수아이폰", "water damaged power bank"),
        ("swollen speaker", "swollen battery"),
        ("배터리가 부푼 유모차", "swollen battery"),
        ("swollen battery powered toy", "swollen battery"),
        ("액 새는 리모컨", "건전지 누액"),
        ("corroded 9V", "corroded 9V battery"),
        ("corroded flashlight", "건전지 누액"),
        ("flashlight with rusty batteries", "건전지 누액"),
        ("녹슨 건전지가 든 리모컨", "건전지 누액"),
        ("발열이 심한 깔창", "발열이 심한 노트북"),
        ("leaking LED candle", "건전지 누액"),
        ("가스 냄새 나는 가스통", "가스 새는 부탄가스"),
        ("leaking oxygen tank", "oxygen tank smells of gas"),
        ("가스 남은 캔", "안 쓴 부탄가스"),
        ("약 든 봉지", "알약"),
        ("battery powered bicycle", "electric bicycle"),
    ],
)
def test_same_danger_gets_the_same_steps(query, like):
    assert open_best_match(query).disposal_steps == open_best_match(like).disposal_steps


@pytest.mark.parametrize(
    ("query", "item", "warnings"),
    [
        ("battery powered razor", "item-with-battery", {"battery", "sharp"}),
        ("battery powered pesticide", "pesticide", {"battery", "chemical"}),
        ("충전식 캠핑용 가스통", "camping-gas-cartridge", {"battery", "gas"}),
        ("LED 크리스마스 트리", "artificial-christmas-tree", {"battery"}),
        ("불붙은 부탄가스", "butane-canister", {"gas"}),
        ("gas heater green", "gas-heater", {"gas"}),
        ("kerosene heater amber", "kerosene-heater", {"fire"}),
        ("trophy remote controlled", "item-with-battery", {"battery"}),
        ("radioactive doll", "radon-product", {"radon"}),
        ("방사능 전자 장난감", "electronic-toy", {"battery", "radon"}),
        ("수은 시계", "wall-clock", {"mercury"}),
        ("crushed button cell", "swollen-battery", {"battery", "button-cell"}),
        ("깨진 농약 유리병", "pesticide", {"chemical", "sharp"}),
        ("flashlight fire", "flashlight", {"battery"}),
    ],
)
def test_danger_does_not_hide_the_items_own(query, item, warnings):
    match = find_matches(query)[0]
    assert (match.advice.item.id, set(match.advice.warnings)) == (item, warnings)


@pytest.mark.parametrize(
    "query",
    [
        *("소리 나는 의자", "마이멜로디 인형", "LED TV", "LED bulb box", "singing bowl", "solar system poster"),
        *("전기 테이프", "smoking jacket", "burning candle", "연기 안 나는 모기향", "이불 남은 거"),
        *("돈가스 냄새 나는 용기", "가스 누출 경보기", "냄새 나는 운동화", "leaking pen", "물 새는 가습기"),
        *("물에 빠진 인형", "puffy jacket", "뜨거운 냄비", "녹은 아이스크림", "rusty radio", "치약 남은 거"),
        *("라돈 측정기", "radon detector", "smoke detector", "red fire alarm", "smoked ham", "not swollen radio"),
        *("숯불 집게", "분유 타는 포트", "연기력 책", "leak-proof lunch box", "과열 방지 멀티탭"),
        *("불타는 쓰레기", "불에 타는 쓰레기봉투"),
    ],
)
def test_harmless_name_with_a_dangerous_word_raises_no_alarm(query):
    assert [match.item for match in search_items(query, limit=1) if match.warnings or match.emergency] == []


def test_no_name_of_an_item_is_overridden():
    names = [name for item in ITEMS.values() for name in (*item.name, *item.also)]
    assert [name for name in names if not find_matches(name)[0].exact] == []


@pytest.mark.parametrize("query", ["물건", "불", "item", "burn", "ㅂㅇㄴ"])
def test_part_of_a_name_does_not_suggest_an_item_that_stands_for_a_danger(query):
    assert [match.advice.item.id for match in find_matches(query) if match.advice.item.prior == "never"] == []


@pytest.mark.parametrize("description", ["다 쓴", "깨진", "안 쓴", "부푼"])
@pytest.mark.parametrize("pattern", ["{name} {description} 거", "{name} {description}것은 어떻게 버려요"])
def test_description_may_follow_the_name(pattern, description):
    for name in (item.name.ko for item in ONE_ITEM_PER_METHOD):
        usual = find_matches(f"{description} {name}")[:1]
        assert find_matches(pattern.format(name=name, description=description))[:1] == usual, name


@pytest.mark.parametrize(
    ("name", "rule"),
    [
        ("초록색 페트병", PLASTICS),
        ("페트병 파란색인 거", PLASTICS),
        ("노란생수병", PLASTICS),
        ("green soda bottle", PLASTICS),
        ("water bottle, blue", PLASTICS),
        ("파란 뚜껑 생수병", PET),
        ("색깔 없는 페트병", PET),
        ("water bottle with a blue cap", PET),
        ("orange juice bottle", PET),
    ],
)
def test_only_the_bottles_own_color_keeps_it_out_of_the_clear_pet_bin(name, rule):
    assert search_items(name)[0].rule == decide_rule(PET, name, []) == rule


@pytest.mark.parametrize(
    ("name", "item"),
    [
        ("pool chlorine tablets", "chemicals"),
        ("chlorine tablet", "chemicals"),
        ("tablets for the pool", "chemicals"),
        ("락스 정제", "chemicals"),
        ("정제 락스", "chemicals"),
        ("염소 소독 알약", "chemicals"),
        ("fertilizer tablets", "fertilizer"),
        ("folic acid tablets", "pills"),
    ],
)
def test_chemical_in_tablets_is_not_a_medicine(name, item):
    assert search_items(name)[0].item == scan(PLASTICS, name)[0].item == item


@pytest.mark.parametrize(
    "name",
    ["battery started to smoke", "my laptop is emitting white smoke", "배터리 연기 엄청 나요", "배터리 폭발 했어요"],
)
def test_verb_anywhere_makes_a_noun_for_fire_a_report(name):
    first = search_items(name, "en")[0]
    assert first.emergency
    assert first.category == search_items("smoking battery", "en")[0].category


@pytest.mark.parametrize(
    ("query", "item"),
    [
        ("먹다 남은 관절약", "pills"),
        ("nail polsh", "nail-polish"),
        ("주방 후드 타는 냄새", "range-hood"),
        ("애플워치 스트랩 포함", "smartwatch"),
    ],
)
def test_harmless_reading_does_not_hide_a_danger(query, item):
    assert search_items(query, "en")[0].item == item
