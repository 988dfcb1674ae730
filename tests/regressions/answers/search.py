"""Answers a name as the search does, and as a scan does whose model has chosen this name, rule and tags."""

from app.rules import RECYCLABLE, rule_categories
from app.rules.advice import list_disposal_steps, search_items
from app.rules.catalogue import CASES, METHODS, RULES, WARNINGS
from app.steps import _result

WARNING_IDS = {warning.text.en: warning.id for warning in WARNINGS.values()}
BINS = {method.label.en: method.rule for method in METHODS.values() if getattr(method, "label", None)}
BINS |= {rule.name.en: rule.id for rule in RULES.values()}
SAFER_STEPS = [
    list_disposal_steps(METHODS[case.method], "en") for case in CASES.values() if getattr(case, "method", "")
]


def answer(name, rule, tags):
    return {"the search": None if tags else search(name), "a scan": scan(name, rule, tags)}


def search(name):
    for match in search_items(name, "en", limit=1):
        return summarize(match, has_safer_steps=getattr(match.case, "replaces_steps", False), is_rewarded=False)
    return None


def scan(name, rule, tags):
    major, middle = rule_categories(rule)
    classification = {"major_category": major, "middle_category": middle, "minor_category": name}
    seen = {"classification": classification, "situation_tags": tags}
    seen = _result.apply_rule(seen, _result.rule_for_vision_output(seen))
    advice = _result.advice_for_vision_output(seen, "en")
    if not advice.rule:
        return None
    is_rewarded = advice.rule.startswith(RECYCLABLE) and not _result.find_insufficiencies(seen, advice.rule, "en")
    return summarize(advice, has_safer_steps=advice.disposal_steps in SAFER_STEPS, is_rewarded=is_rewarded)


def summarize(advice, **more):
    return {"bin": BINS[advice.category], "warnings": {WARNING_IDS[text] for text in advice.warnings}, **more}
