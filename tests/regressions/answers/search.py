"""Answers a name as the search does, and as a scan does whose model has chosen this name, rule and tags."""

from app.rules import RECYCLABLE, rule_categories
from app.rules import advice as advice_module
from app.rules.advice import advice_for_match, list_disposal_steps, search_items
from app.rules.catalogue import CASES, ITEMS, METHODS, RULES, WARNINGS
from app.steps import chain

WARNING_IDS = {warning.text.en: warning.id for warning in WARNINGS.values()}
BINS = {method.label.en: method.rule for method in METHODS.values() if getattr(method, "label", None)}
BINS |= {rule.name.en: rule.id for rule in RULES.values()}
SAFER_METHODS = [METHODS[case.method] for case in CASES.values() if getattr(case, "method", "")]
SAFER_STEPS = [list_disposal_steps(method, "en") for method in SAFER_METHODS if "119" not in method.category.en]


def answer(name, rule, tags, is_harmless):
    return {
        "the search": None if tags else search(name, rule),
        "a scan": scan(name, rule, tags),
        "is_harmless": is_harmless,
    }


def search(name, rule):
    """The steps are those of the page that the best match leads to. Only newer commits pass the query to it."""
    for match in search_items(name, "en", limit=1):
        if hasattr(advice_module, "advice_for_query"):
            opened = advice_module.advice_for_query(match.item, name, "en")
        else:
            opened = advice_for_match(match.item, "", match.case and match.case.index, "en")
        return summarize(match, opened.disposal_steps, expected_bin=rule, is_rewarded=False)
    return None


def scan(name, rule, tags):
    major, middle = rule_categories(rule)
    classification = {"major_category": major, "middle_category": middle, "minor_category": name}
    seen = {"classification": classification, "situation_tags": tags}
    seen = chain.apply_rule(seen, chain.rule_for_vision_output(seen))
    advice = chain.advice_for_vision_output(seen, "en")
    if not advice.rule:
        return None
    is_rewarded = advice.rule.startswith(RECYCLABLE) and not chain.find_insufficiencies(seen, advice.rule, "en")
    return summarize(advice, advice.disposal_steps, expected_bin=rule, is_rewarded=is_rewarded)


def summarize(advice, steps, **more):
    """A text that is not in the catalogue's warnings is a notice. The warning about smoke counts as a call to 119."""
    is_emergency = getattr(advice, "emergency", False)
    calls = [text for text in advice.warnings if "119" in text and text not in WARNING_IDS]
    warnings = {WARNING_IDS.get(text, "notice") for text in advice.warnings if text not in calls}
    return {
        "bin": None if "119" in advice.category else BINS[advice.category],
        "warnings": warnings - {"smoke"},
        "is_emergency": is_emergency,
        "calls_119": is_emergency or bool(calls),
        "has_safer_steps": has_safer_steps(advice, steps[is_emergency:]),
        **more,
    }


def has_safer_steps(advice, steps):
    """The usual steps of some things are also the safer steps of others."""
    usual = METHODS[ITEMS[advice.item].method if advice.item else RULES[advice.rule].default_method]
    return steps in SAFER_STEPS and (
        steps != list_disposal_steps(usual, "en") or bool(advice.item and usual in SAFER_METHODS)
    )
