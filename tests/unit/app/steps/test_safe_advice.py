"""Tests the advice that a scan gives for what a language model reports. The expectations are model-labelled."""

import json
import re
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from app import rules
from app.domain.languages import LANGUAGES
from app.domain.rewards import RewardRequest
from app.rules.advice import Guess, advice_for_scan
from app.rules.catalogue import CASES, ITEMS, METHODS, RULES, WARNINGS
from app.rules.conditions import CONDITIONS
from app.rules.identification import decide_rule, list_insufficiencies
from app.rules.item_search import read_name
from app.rules.item_search.phrases import PHRASES
from app.state.record import Step
from app.steps.chain import classify_photo, look_up_rule, write_answer
from app.steps.forms import DisposalAnswer, WasteClassification
from app.steps.translation import translate_result
from tests.common.advice import advice_for_item
from tests.common.app.fakes import STEP_INPUT, FakeModel, run_with_model

TASK = "3f2b8f9e-8f0a-4a53-9f4e-0d6b6c1a2b3c"
PLASTICS = "재활용폐기물_플라스틱류"
PET = "재활용폐기물_무색페트병"
PAPER = "재활용폐기물_종이"
METAL = "재활용폐기물_금속류"
GLASS = "재활용폐기물_유리병"
CLOTHES = "재활용폐기물_의류및원단"
BATTERIES = "재활용폐기물_전지"
APPLIANCES = "재활용폐기물_전기전자제품"
GENERAL = "일반종량제폐기물"
FOOD = "음식물류폐기물"
BULKY = "대형폐기물"
HAZARDOUS = "생활계유해폐기물"
DANGEROUS = [item for item in ITEMS.values() if item.all_warnings]
REPLY = {"insufficiencies": [], "user_answer": "Here is the answer."}


class Scan:
    """Runs the three steps for a model that reports a category, a name and tags."""

    def __init__(self, rule, name, *tags, reply=REPLY, language="ko"):
        major, middle = rules.rule_categories(rule or rules.UNKNOWN)
        seen = {"major_category": major, "middle_category": middle, "minor_category": name, "situation_tags": tags}
        self.model = FakeModel(seen, reply)
        inputs = replace(STEP_INPUT, photo=b"jpeg", language=language)
        vision = run_with_model(classify_photo, self.model, inputs, TASK)
        inputs = replace(inputs, outputs={Step.VISION: vision.output})
        inputs = replace(inputs, outputs={**inputs.outputs, Step.RULE: look_up_rule(TASK, inputs).output})
        answer = run_with_model(write_answer, self.model, inputs, TASK)
        self.partial_result = vision.partial_result
        self.result = answer.result
        self.reward = RewardRequest.model_validate(answer.output)


def advise(rule, name, *tags):
    return advice_for_scan(decide_rule(rule, name, tags), name, tags=tags)


def warning(name):
    return WARNINGS[name].text.ko


@pytest.mark.parametrize(
    ("name", "item"),
    [
        ("일회용 라이터", "lighter"),
        ("주방용 식칼", "kitchen-knife"),
        ("농약병", "pesticide"),
        ("butane gas canister", "butane-canister"),
        ("샤오미 보조배터리 10000mAh", "power-bank"),
        ("자동차용 배터리", "car-battery"),
        ("미니 휴대용 선풍기", "handheld-fan"),
        ("pesticide spray", "pesticide"),
        ("Samsung tablet", "tablet"),
        ("aspirin tablets", "pills"),
        ("페인트가 남은 통", "paint"),
        ("knife with plastic handle", "kitchen-knife"),
        ("파란색 칫솔", "toothbrush"),
        ("sharp knife", "kitchen-knife"),
        ("paint knife", "kitchen-knife"),
        ("gas lighter", "lighter"),
        ("sharps", "syringe"),
        ("electronic cigarette", "e-cigarette"),
        ("나무 도마", "cutting-board"),
    ],
)
def test_name_overrules_a_wrong_category(name, item):
    scan = Scan(PLASTICS, name)
    expected = advice_for_item(item).model_dump()
    assert expected.items() <= scan.result.items()
    seen = scan.reward.classification
    assert rules.rule_name(seen.major_category, seen.middle_category) == ITEMS[item].rule
    assert scan.partial_result.items() <= scan.result.items(), "the early advice differs from the final advice"


def test_every_item_keeps_its_own_advice():
    for item in ITEMS.values():
        assert advise(item.rule, item.name.ko).item == item.id
        assert list_insufficiencies(item.rule, item.name.ko, [], "ko") == []


@pytest.mark.parametrize(
    "rule", [PLASTICS, METAL, PAPER, GENERAL, None], ids=["plastics", "metal", "paper", "general", "unknown"]
)
@pytest.mark.parametrize("pattern", ["{}", "일회용 {}", "빨간 {} 2개", "old disposable {}", "{} (used)"])
def test_every_dangerous_item_is_warned_of_and_not_rewarded_in_a_wrong_bin(rule, pattern):
    failures = []
    for item in DANGEROUS:
        for name in map(pattern.format, (item.label("ko"), item.label("en"))):
            advice = advise(rule, name)
            is_warned = set(map(warning, item.all_warnings)) <= set(advice.warnings)
            is_stopped = advice.rule in (item.rule, None) or list_insufficiencies(advice.rule, name, [], "ko")
            if not (is_warned and is_stopped):
                failures.append(name)
    assert failures == []


def test_every_alias_of_a_dangerous_item_is_warned_of():
    assert [name for item in DANGEROUS for name in item.also if not advise(CLOTHES, name).warnings] == []


@pytest.mark.parametrize(
    ("name", "danger"),
    [
        ("과일칼", "sharp"),
        ("knife and fork", "sharp"),
        ("깨진 유리가 든 봉투", "sharp"),
        ("iPhone 12 Pro", "battery"),
        ("lithium cell", "battery"),
        ("알레르기약", "medicine"),
        ("gear oil bottle", "chemical"),
        ("전구", "sharp"),
        ("miticide bottle", "chemical"),
        ("녹 제거제", "chemical"),
        ("살충제원액", "chemical"),
    ],
)
def test_possible_danger_gets_its_warning_and_steps_but_no_reward(name, danger):
    scan = Scan(PLASTICS, name, language="en")
    assert scan.result["rule"] == PLASTICS
    assert WARNINGS[danger].text.en in scan.result["warnings"]
    assert scan.result["cases"][0]["when"].startswith("If it is ")
    assert scan.result["insufficiencies"][0].startswith("It may be or contain")
    assert not scan.reward.may_earn


@pytest.mark.parametrize(
    ("rule", "names"),
    [
        (PLASTICS, "파스타 소스 통|칼국수 용기|치즈돈가스 용기|비타민 음료병|올리브 오일 병|하이라이터|테니스공 통"),
        (
            PLASTICS,
            "배터리 커버|라이터 케이스|knife block|칼꽂이|장난감 주사기|toy phone|spray nozzle|lighter blue cup",
        ),
        (PAPER, "gas bill|노트북 박스|약 상자|약과 상자|oil painting book"),
        (PAPER, "paper with coffee stain|bullet journal|wireless mouse box|무선 노트"),
        (PLASTICS, "makeup remover bottle|구강 세정액 병|카메라삼각대부품"),
        (METAL, "무알코올 맥주캔|olive oil tin|energy drink can"),
        (FOOD, "생선가스|곤약|초콜릿 무스|메이플 시럽"),
        (APPLIANCES, "배터리 충전기|가스레인지 후드|전자 온도계|laptop adapter"),
    ],
)
def test_harmless_name_gets_no_warning_and_keeps_its_rule(rule, names):
    advice = {name: advise(rule, name) for name in names.split("|")}
    assert [name for name, given in advice.items() if given.warnings or given.rule != rule] == []


@pytest.mark.parametrize(
    ("rule", "name", "tags"),
    [
        (GENERAL, "피자 상자", ["기름때_있음"]),
        (GENERAL, "기름 묻은 피자 상자", []),
        (GENERAL, "티셔츠", ["찢어짐"]),
        (PLASTICS, "페트병", ["색깔_있음"]),
        (PLASTICS, "파란색 페트병", []),
        (PLASTICS, "도마", []),
        (PLASTICS, "숟가락", []),
        (PLASTICS, "컵", ["깨짐"]),
        (METAL, "양동이", []),
        (PLASTICS, "맥주병", []),
        (METAL, "mug", []),
        (GENERAL, "신문지", []),
        (BULKY, "거울", []),
        ("재활용폐기물_발포합성수지", "styrofoam cooler", []),
        (GENERAL, "장난감 냄비", []),
        (BULKY, "수납함", ["봉투보다_큼"]),
        (HAZARDOUS, "락스", ["약품_남음"]),
        (None, "노트북", [rules.NO_WASTE_TAG]),
    ],
)
def test_condition_or_material_explains_the_models_category(rule, name, tags):
    assert decide_rule(rule, name, tags) == rule


@pytest.mark.parametrize(
    ("rule", "name", "tag", "item"),
    [
        (GENERAL, "보조배터리", "심하게_오염됨", "power-bank"),
        (BATTERIES, "보조배터리", "배터리_부풀음", "swollen-battery"),
        (BATTERIES, None, "배터리_부풀음", "swollen-battery"),
        (GLASS, "소주병", "깨짐", "broken-glass"),
        (GLASS, None, "깨짐", "broken-glass"),
        ("재활용폐기물_조명제품", "형광등", "조명_깨짐", "broken-fluorescent-lamp"),
    ],
)
def test_condition_never_gives_a_dangerous_thing_unsafe_steps(rule, name, tag, item):
    assert Scan(rule, name, tag).result["disposal_steps"] == advice_for_item(item).disposal_steps


@pytest.mark.parametrize(
    ("rule", "name", "tags", "item"),
    [
        (APPLIANCES, "면도기", ["배터리_내장"], "electric-shaver"),
        (APPLIANCES, "toothbrush", [], "electric-toothbrush"),
        (GENERAL, "razor", ["배터리_내장"], "electric-shaver"),
        (HAZARDOUS, "혈압계", ["수은_함유"], "mercury-blood-pressure-gauge"),
        (APPLIANCES, "혈압계", ["수은_함유"], "mercury-blood-pressure-gauge"),
        (APPLIANCES, "혈압계", [], "blood-pressure-monitor"),
    ],
)
def test_category_or_tag_completes_a_short_name(rule, name, tags, item):
    assert Scan(rule, name, *tags).result["item"] == item


@pytest.mark.parametrize(("rule", "name"), [(PAPER, "영수증"), (CLOTHES, "쿠션"), (FOOD, "복숭아 씨")])
def test_known_mistake_is_corrected(rule, name):
    assert decide_rule(rule, name, []) == GENERAL


def test_known_mistake_in_a_special_collection_becomes_a_case_without_reward():
    scan = Scan(APPLIANCES, "안마의자", language="en")
    assert (scan.result["rule"], scan.reward.may_earn) == (APPLIANCES, False)
    assert scan.result["cases"][0]["when"] == "If it is a massage chair"


def test_broken_lamp_in_hazardous_waste_keeps_its_precautions():
    result = Scan(HAZARDOUS, "깨진 형광등", language="en").result
    assert result["rule"] == HAZARDOUS
    assert "Do not use a vacuum cleaner" in result["cases"][0]["then"]


RISKY_STEP = re.compile(r"Crush|cut it open|press the nozzle|hold the lever")


@pytest.mark.parametrize(
    ("rule", "name", "tags"),
    [
        (METAL, "헤어 무스 캔", []),
        (METAL, "mystery can", []),
        (METAL, "metal can", []),
        (METAL, "wolf spray", []),
        (METAL, "산소 가스통", []),
        (METAL, "음료캔", ["가스_남음"]),
        (METAL, "음료캔", ["날카로움"]),
        (METAL, "음료캔", [rules.UNSURE_TAG]),
        (METAL, "스프레이", ["약품_남음"]),
        (PET, "락스가 든 페트병", []),
        ("재활용폐기물_종이팩", None, ["약품_남음"]),
    ],
)
def test_uncertain_match_gets_no_risky_step(rule, name, tags):
    assert not RISKY_STEP.search(" ".join(Scan(rule, name, *tags, language="en").result["disposal_steps"]))


@pytest.mark.parametrize(("probability", "is_crushed"), [(0.2, False), (0.02, True)])
def test_can_that_may_be_an_aerosol_is_not_crushed(probability, is_crushed):
    guesses = [Guess(item="aerosol-can", probability=probability)]
    steps = advice_for_scan(METAL, "음료캔", guesses=guesses, language="en").disposal_steps
    assert ("Crush it to save space." in steps) == is_crushed


@pytest.mark.parametrize(("rule", "name", "tag"), [(METAL, "부탄가스", "날카로움"), (GENERAL, "칫솔", "약품_남음")])
def test_unexpected_danger_starts_the_steps_with_a_precaution(rule, name, tag):
    assert Scan(rule, name, tag, language="en").result["disposal_steps"][0].startswith("Leave it intact.")


@pytest.mark.parametrize(
    ("rule", "name", "tags", "safe", "unsafe"),
    [
        (APPLIANCES, "부푼 휴대폰", [], "fireproof", "reset"),
        (APPLIANCES, "노트북", ["배터리_부풀음"], "fireproof", "reset"),
        (APPLIANCES, "처음 보는 기기", ["배터리_부풀음"], "fireproof", "small appliances"),
        (BULKY, "전동 킥보드", ["배터리_부풀음"], "fireproof", "bulky"),
        (METAL, "가스 남은 부탄캔", [], "Do not release", "nozzle"),
        (METAL, "음료캔", ["가스_남음"], "Do not release", "scrap metal"),
        (PLASTICS, "샴푸통", ["약품_남음"], "Seal it", "plastics bin"),
        (PLASTICS, "bluetooth tracker", [], "battery bin", "plastics bin"),
    ],
)
def test_dangerous_condition_replaces_the_steps_and_prevents_the_reward(rule, name, tags, safe, unsafe):
    scan = Scan(rule, name, *tags, language="en")
    assert safe in " ".join(scan.result["disposal_steps"])
    assert unsafe not in " ".join(scan.result["disposal_steps"])
    assert scan.partial_result["disposal_steps"] == scan.result["disposal_steps"]
    assert not scan.reward.may_earn


def test_safety_steps_come_first_in_the_early_and_the_final_advice():
    scan = Scan(APPLIANCES, "smoking toaster", language="en")
    notice, *steps = scan.result["disposal_steps"]
    assert notice.startswith("If it is burning or smoking now, ")
    assert steps == advice_for_item("toaster", "en").disposal_steps
    assert (scan.partial_result["emergency"], scan.partial_result["safety_steps"]) == (True, [notice])
    assert scan.partial_result.items() <= scan.result.items()


@pytest.mark.parametrize(("rule", "name"), [(APPLIANCES, "smoking toaster"), (BATTERIES, "연기 나는 보조배터리")])
def test_model_cannot_contradict_the_safety_steps_of_an_emergency(rule, name):
    reply = {"insufficiencies": ["Pour water on it."], "user_answer": "It is safe to carry it to the bin."}
    korean, english = (Scan(rule, name, reply=reply, language=language) for language in ("ko", "en"))
    assert "Follow the safety steps first" in english.result["answer"]
    assert "Pour water on it." not in english.result["insufficiencies"]
    assert not english.reward.may_earn
    assert translate_result(korean.result, [], "en") == english.result | {"untranslated": []}


def test_leaking_cell_gets_other_steps_but_still_goes_in_its_bin():
    scan = Scan(BATTERIES, "누액 건전지", language="en")
    assert scan.result["disposal_steps"][0].startswith("Wear gloves")
    assert scan.reward.may_earn


@pytest.mark.parametrize(
    ("rule", "name", "earns"),
    [
        (PLASTICS, "shampoo bottle for oily hair", True),
        (PLASTICS, "non-greasy lotion bottle", True),
        (PLASTICS, "음식물 안 묻은 용기", True),
        (PAPER, "bluetooth speaker box", True),
        (PAPER, "블루투스 이어폰 상자", True),
        (PLASTICS, "oily bottle for shampoo", False),
        (PAPER, "dirty bluetooth speaker box", False),
        (PAPER, "box with rechargeable batteries", False),
        (PLASTICS, "rechargeable lunch box", False),
    ],
)
def test_word_costs_the_reward_only_if_it_describes_the_thing_itself(rule, name, earns):
    assert Scan(rule, name).reward.may_earn == earns


@pytest.mark.parametrize(("tags", "rule"), [([], PLASTICS), (["심하게_오염됨"], GENERAL), (["복합재질"], GENERAL)])
def test_toy_is_moved_to_plastics_unless_a_tag_speaks_against_it(tags, rule):
    assert decide_rule(GENERAL, "레고", tags) == rule


def test_result_uses_the_models_name_for_the_item():
    assert Scan(HAZARDOUS, "펜타닐").result["name"] == "펜타닐"


def test_risky_steps_are_marked():
    for method in METHODS.values():
        steps = dict(enumerate(method.prepare, 1))
        risky = {position for position, step in steps.items() if RISKY_STEP.search(step.en)}
        assert risky <= set(method.risky_steps) <= set(steps), method.id


@pytest.mark.parametrize(
    ("name", "tags", "rule"),
    [
        ("워셔액 용기", ["내용물_비움"], PLASTICS),
        ("empty medicine bottle", [], PLASTICS),
        ("워셔액 용기", [], HAZARDOUS),
        ("빈 워셔액 용기", ["약품_남음"], HAZARDOUS),
        ("half empty antifreeze jug", [], HAZARDOUS),
        ("빈 농약병", [], HAZARDOUS),
    ],
)
def test_empty_container_is_recycled_unless_its_residue_is_dangerous(name, tags, rule):
    assert decide_rule(PLASTICS, name, tags) == rule


@pytest.mark.parametrize("tag", [rules.NO_WASTE_TAG, "물건_안보임"])
def test_tag_prevents_the_reward_in_every_category(tag):
    assert [rule for rule in RULES if Scan(rule, None, tag).reward.may_earn] == []


@pytest.mark.parametrize("tag", ["가스_남음", "약품_남음", "수은_함유", "배터리_부풀음"])
def test_appliance_with_a_danger_that_its_bin_refuses_earns_no_reward(tag):
    assert Scan(APPLIANCES, None, "배터리_내장").reward.may_earn
    assert not Scan(APPLIANCES, None, tag).reward.may_earn


def test_steps_that_the_model_writes_are_ignored():
    scan = Scan(BATTERIES, "부푼 보조배터리", reply=REPLY | {"disposal_steps": ["Crush it flat."]})
    assert scan.result["disposal_steps"] == advice_for_item("swollen-battery").disposal_steps
    assert scan.result["answer"] == REPLY["user_answer"]


@pytest.mark.parametrize("tag", ["심하게_오염됨", "음식물_묻음", "내용물_남음", "가스_남음", "배터리_내장"])
def test_tag_prevents_the_reward_even_if_the_model_lists_no_insufficiency(tag):
    assert Scan(PET, "생수병", "투명함").reward.may_earn
    scan = Scan(PET, "생수병", tag)
    assert len(scan.result["insufficiencies"]) == 1
    assert not scan.reward.may_earn


def test_rule_from_an_earlier_release_earns_no_reward_for_a_dangerous_thing():
    classification = {
        "major_category": "재활용폐기물",
        "middle_category": "플라스틱류",
        "minor_category": "일회용 라이터",
    }
    outputs = {Step.VISION: {"classification": classification, "situation_tags": []}, Step.RULE: {"rule": PLASTICS}}
    outcome = run_with_model(write_answer, FakeModel(REPLY), replace(STEP_INPUT, outputs=outputs), TASK)
    assert (outcome.result["warnings"], outcome.output["insufficient"]) == ([warning("gas")], True)


def test_instructions_name_every_field_and_allowed_value():
    vision, answer = (call["messages"][0]["content"] for call in Scan(METAL, "음료캔").model.calls)
    values = (*rules.MAJOR_CATEGORIES, *rules.RECYCLABLE_MIDDLE_CATEGORIES, *rules.SITUATION_TAGS)
    expected = ("JSON", *WasteClassification.model_json_schema()["properties"], *values)
    assert [word for word in expected if word not in vision] == []
    assert [word for word in ("JSON", *DisposalAnswer.model_fields) if word not in answer] == []


@pytest.mark.parametrize("language", LANGUAGES)
def test_answer_prompt_of_an_unknown_thing_fits_a_small_context(language):
    for rule in RULES:
        messages = Scan(rule, "처음 보는 물건", language=language).model.calls[1]["messages"]
        assert len(json.dumps(messages, ensure_ascii=False).encode()) < 2500, rule


def test_tables_refer_to_existing_entries():
    entries = (*CONDITIONS.qualifiers, *CONDITIONS.insufficiencies)
    assert {tag for entry in entries for tag in entry.tags} <= set(rules.SITUATION_TAGS)
    groups = [CONDITIONS.variants, CONDITIONS.mistakes, *CONDITIONS.mistakes.values()]
    groups += [entry.also_under for entry in CONDITIONS.insufficiencies]
    assert {entry.rule for entry in CONDITIONS.qualifiers}.union(*groups) <= set(RULES)
    assert set(CONDITIONS.variants.values()) <= set(CASES)
    emptied = (*CONDITIONS.emptied.harmless, *CONDITIONS.emptied.instead, *CONDITIONS.emptied.instead.values())
    assert all(ITEMS[item].all_warnings for item in (*PHRASES.mentions, *PHRASES.families, *emptied))
    assert [name for name in PHRASES.generic if not read_name(name).meaning.is_generic] == []


FRAGMENTS = [
    "깨진",
    "불난 ",
    "smart ",
    "약",
    "병",
    "칼",
    "용",
    "과 ",
    "유리",
    "라이터",
    " of ",
    "toy",
    "can",
    "2개",
    "(",
    ",",
    "\n",
    " ",
]


@settings(derandomize=True, deadline=None, max_examples=200)
@given(
    st.sampled_from([None, *RULES]),
    st.lists(st.sampled_from(FRAGMENTS) | st.text(max_size=3), max_size=8).map("".join),
    st.lists(st.sampled_from(rules.SITUATION_TAGS), max_size=3),
)
def test_any_name_gives_a_rule_that_later_steps_confirm(rule, name, tags):
    decided = decide_rule(rule, name, tags)
    assert decide_rule(decided, name, tags) == decided
    advice = advice_for_scan(decided, name, tags=tags)
    assert (advice.disposal_steps != advice.safety_steps) == (decided is not None)
