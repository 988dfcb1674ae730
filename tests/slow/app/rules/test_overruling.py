"""Checks when a name overrules the model, for every item, category and tag that reports a danger."""

from itertools import product

import pytest

from app.rules.catalogue import ITEMS, RULES, WARNINGS
from app.rules.conditions import CONDITIONS
from app.rules.identification import decide_rule, identify

HAZARDOUS = "생활계유해폐기물"
BATTERIES = "재활용폐기물_전지"
LAMPS = "재활용폐기물_조명제품"
APPLIANCES = "재활용폐기물_전기전자제품"
SPECIAL = {HAZARDOUS, BATTERIES, LAMPS, APPLIANCES}
AS_SAFE = dict.fromkeys(SPECIAL, SPECIAL) | {HAZARDOUS: SPECIAL - {APPLIANCES}}
BROKEN_LAMPS = {"broken-fluorescent-lamp", "broken-glass"}
DANGERS = {tag: warning.id for warning in WARNINGS.values() for tag in warning.tags}
QUICK_TAGS = (None, "수은_함유", "조명_깨짐")


@pytest.mark.parametrize("language", ["ko", pytest.param("en", marks=pytest.mark.long)])
@pytest.mark.parametrize(
    "tag", [*QUICK_TAGS, *(pytest.param(tag, marks=pytest.mark.long) for tag in DANGERS if tag not in QUICK_TAGS)]
)
def test_name_only_makes_the_advice_safer(tag, language):
    tags = [tag] if tag else []
    for name, rule in product((item.label(language) for item in ITEMS.values()), RULES):
        decided = decide_rule(rule, name, tags)
        if decided == rule:
            continue
        move = f"{name} moves from {rule} to {decided}"
        assert decide_rule(decided, name, tags) == decided, f"{move}, and then again"
        item = identify(decided, name, tags).item
        if rule == LAMPS and item.id in BROKEN_LAMPS:
            continue  # The lamp bin refuses shards.
        assert decided in AS_SAFE.get(rule, RULES), f"{move}, which is less safe"

        is_safer = decided == HAZARDOUS or (decided in SPECIAL and rule not in SPECIAL)
        is_mistake = item.id in RULES[rule].not_these or decided in CONDITIONS.mistakes.get(rule, ())
        assert item.all_warnings or is_safer or is_mistake, f"{move} without a reason"

        if tag and not is_safer:
            takes_battery = DANGERS[tag] == "battery" and decided in (BATTERIES, APPLIANCES)
            is_shards = tag == "조명_깨짐" and item.method == "broken-glass"
            assert DANGERS[tag] in item.all_warnings or takes_battery or is_shards, f"{move} despite {tag}"
