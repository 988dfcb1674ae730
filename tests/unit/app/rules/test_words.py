"""Tests the lists of words for conditions, and the table of their effects."""

from collections import Counter

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from app.rules.advice import advice_for_match
from app.rules.catalogue import ITEMS
from app.rules.item_search import read_name
from app.rules.item_search.effects import EFFECTS
from app.rules.item_search.text import normalize_text
from app.rules.item_search.words import WORDS, find_words
from tests.common.advice import advice_for_item

ENTRIES = [(entry.removesuffix("*"), condition) for condition, entries in WORDS.words.items() for entry in entries]


def list_conditions(text: str) -> set[str]:
    return {word.condition for word in find_words(text)}


def test_each_word_is_in_one_list() -> None:
    assert [entry for entry, count in Counter(entry for entry, _ in ENTRIES).items() if count > 1] == []


def test_each_word_reports_its_condition() -> None:
    assert [entry for entry, condition in ENTRIES if condition not in list_conditions(f"{entry} zzz")] == []


def test_each_harmless_phrase_reports_no_alarm() -> None:
    alarming = {condition for row in EFFECTS.alarms for condition in row.when}
    assert [phrase for phrase in WORDS.harmless_phrases if list_conditions(phrase.removesuffix("*")) & alarming] == []


@pytest.mark.parametrize(
    ("name", "conditions"),
    [
        ("가스가 계속 새는 버너", {"escaping-gas"}),
        ("gas is leaking", {"escaping-gas"}),
        ("leaking gas heater", {"leak"}),
        ("배터리누액", {"battery", "leaking-fluid"}),
        ("노란생수병", {"color"}),
        ("불이 나오는 인형", {"electric"}),
        ("runs on AA batteries", {"battery-powered"}),
        ("broken safety glass", {"breakage", "glass"}),
        ("깨진 형광등 유리", {"breakage", "glass"}),
        ("smoking smoke detector", {"fire"}),
        ("이불 난 것", set()),
        ("집에불났어요", {"fire"}),
        ("노트북이불나요", {"fire"}),
        ("살짝부푼 노트북", {"swelling"}),
        ("돈가스 냄새", set()),
        ("천장에서 화재 경보기", set()),
        ("탄 냄새 제거 스프레이", set()),
        ("kindle fire in a case", set()),
        ("불 나간 형광등", set()),
        ("smoking wood stove", {"fire"}),
        ("toy with colorful lights", {"electric"}),
        ("bluetooth speaker with case", {"rechargeable"}),
        ("재활용 불가", set()),
        ("mercury-free thermometer", set()),
        ("rechargeable fan box", set()),
        ("rechargeable lunch box", {"rechargeable"}),
    ],
)
def test_name_reports_conditions(name: str, conditions: set[str]) -> None:
    assert read_name(name).conditions == conditions


@settings(derandomize=True, deadline=None, max_examples=300)
@given(st.lists(st.sampled_from([*(entry for entry, _ in ENTRIES[::7]), " ", "가"]) | st.text(max_size=2), max_size=8))
def test_words_lie_in_the_text_and_none_covers_another(parts: list[str]) -> None:
    text = normalize_text("".join(parts))
    words = find_words(text)
    assert all(0 <= word.start < word.end <= word.ending <= len(text) for word in words)
    assert not any(word.covers(other) for word in words for other in words)


def test_every_condition_has_words() -> None:
    assert set(EFFECTS.conditions) == set(WORDS.words)


def test_own_cases_keep_the_index_that_clients_pass_back() -> None:
    for item in ITEMS.values():
        chosen = [advice_for_match(item.id, "", index).case.when for index in range(len(item.all_cases))]
        assert chosen == [case.when for case in advice_for_item(item.id).cases], item.id
