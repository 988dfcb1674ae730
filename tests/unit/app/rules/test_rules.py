import re
from collections import Counter
from pathlib import Path

import pytest

from app import rules
from app.domain.languages import LANGUAGES, Text
from app.rules import MAJOR_CATEGORIES, RECYCLABLE_MIDDLE_CATEGORIES, SITUATION_TAGS, catalogue
from app.rules.catalogue import CASES, ITEMS, METHODS, RULES, SOURCES, WARNINGS
from app.rules.conditions import CONDITIONS
from app.rules.item_search.effects import EFFECTS

HANGUL = re.compile("[가-힣]")


def texts_of(entry):
    for _, value in entry:
        values = [value] if isinstance(value, Text) or not isinstance(value, tuple) else value
        yield from (element for element in values if isinstance(element, Text))


def test_rule_files_match_eighteen_rules():
    assert len(RULES) == 18
    assert {path.stem for path in (Path(rules.__file__).parent / "categories").iterdir()} == set(RULES)


def test_categories_and_tags_are_complete_and_unique():
    assert (len(MAJOR_CATEGORIES), len(RECYCLABLE_MIDDLE_CATEGORIES)) == (8, 12)
    assert len(SITUATION_TAGS) == len(set(SITUATION_TAGS)) == 80
    assert {tag for warning in WARNINGS.values() for tag in warning.tags} <= set(SITUATION_TAGS)


def test_items_cover_every_rule():
    assert len(ITEMS) >= 600
    assert {item.rule for item in ITEMS.values()} == set(RULES)


def test_catalogue_has_no_dangling_or_unused_references():
    users = [*METHODS.values(), *ITEMS.values()]
    defaults = {rule.default_method for rule in RULES.values()}
    replacements = {entry.method for entry in (*CASES.values(), *CONDITIONS.insufficiencies) if entry.method}
    assert {item.method for item in ITEMS.values()} | defaults | replacements == set(METHODS)
    assert {case for user in users for case in user.cases} | set(EFFECTS.notices) == set(CASES)
    assert {warning for user in users for warning in user.warnings} == set(WARNINGS)
    assert {source for rule in RULES.values() for source in rule.sources} == set(SOURCES)


@pytest.mark.parametrize("rule", RULES.values(), ids=RULES)
def test_rule_default_method_and_exclusions_are_consistent(rule):
    assert METHODS[rule.default_method].rule == rule.id
    assert [item for item in rule.not_these if ITEMS[item].rule == rule.id] == []


def test_label_agrees_with_the_bin_in_the_steps():
    bins = {"used-oil bin": "used-oil", "as bulky waste": "bulky", "in any bin": "not for any bin"}
    for method in METHODS.values():
        last_step = (method.hand_in or RULES[method.rule].hand_in)[0].en.casefold()
        assert [label for text, label in bins.items() if text in last_step and label not in method.category.en] == []


def test_korean_texts_use_the_same_speech_level_as_the_page():
    entries = (entry for table in (RULES, METHODS, CASES, WARNINGS) for entry in table.values())
    assert [text.ko for entry in entries for text in texts_of(entry) if "니다" in text.ko] == []


def test_no_item_repeats_a_case_of_its_method():
    assert [item.id for item in ITEMS.values() if set(item.cases) & set(METHODS[item.method].cases)] == []


@pytest.mark.parametrize("language", LANGUAGES)
def test_no_two_items_have_the_same_name(language):
    counts = Counter(item.label(language) for item in ITEMS.values())
    assert [name for name, count in counts.items() if count > 1] == []


def test_every_text_is_korean_first_and_english_second():
    tables = (RULES, METHODS, CASES, WARNINGS, SOURCES, ITEMS)
    texts = [text for table in tables for entry in table.values() for text in texts_of(entry)]
    assert len(texts) > len(ITEMS) + 2 * len(CASES)
    # English texts quote the Korean words that users have to look for or write.
    unquoted = re.compile(r"\(.*?\)|‘.*?’")
    assert [text for text in texts if HANGUL.search(unquoted.sub("", text.en))] == []
    assert [text.ko for text in texts if not HANGUL.search(text.ko)] == []


def test_every_case_states_a_condition():
    conditions = [case.when for case in CASES.values()]
    assert [when for when in conditions if not (when.ko.endswith("경우") and when.en.startswith("If "))] == []


def test_duplicate_id_is_rejected():
    with pytest.raises(ValueError, match="Item 'lighter' is defined twice"):
        catalogue.index_by_id([ITEMS["lighter"], ITEMS["lighter"].model_copy()])
