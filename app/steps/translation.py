"""Translates a stored result or partial result, without a model.

The rules' texts for the scan are composed again in both languages, and each stored text is looked up among them. A
translation therefore never changes the advice. A text that is not found, such as a language model's reply, stays.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from app.domain.builtin_reply import write_builtin_reply
from app.domain.languages import Language, get_stored_language
from app.rules.advice import Advice, summarize_item
from app.rules.catalogue import ITEMS, RULES, WARNINGS
from app.steps.result import (
    advice_for_vision_output,
    answer_in_emergency,
    answer_without_rule,
    find_insufficiencies,
    other_guesses,
)


def translate_result(
    result: Mapping[str, Any], guesses: Sequence[Mapping[str, Any]], language: Language
) -> dict[str, Any]:
    """Returns the result in ``language``, with the texts that have no translation listed in ``untranslated``.

    ``guesses`` are those of the vision step, on which the advice was based.
    """
    seen = {"classification": result["classification"], "situation_tags": result["situation_tags"], "guesses": guesses}
    originals = _compose_texts(seen, get_stored_language(result.get("language")))
    translations = _compose_texts(seen, language)
    translated = dict(result)
    untranslated: list[str] = []
    for field, texts in originals.items():
        if field in result:
            is_aligned = len(texts) == len(translations[field])
            dictionary = dict(zip(texts, translations[field], strict=True)) if is_aligned else {}
            translated[field] = _replace_texts(result[field], dictionary, untranslated)
    if "guesses" in result:
        translated["guesses"] = [_translate_guess(guess, language) for guess in result["guesses"]]
    return translated | {"language": language, "untranslated": list(dict.fromkeys(untranslated))}


def _compose_texts(seen: Mapping[str, Any], language: Language) -> dict[str, list[str]]:
    """Returns the texts that each field of a result can have, in the same order for every language."""
    advice = advice_for_vision_output(seen, language)
    if advice.rule is None:
        wording = answer_without_rule(seen, other_guesses(seen, advice, language), language)
        answers, insufficiencies = [wording["answer"]], wording["insufficiencies"]
    elif advice.emergency:
        wording = answer_in_emergency(seen, advice.rule, language)
        answers, insufficiencies = [wording["answer"]], wording["insufficiencies"]
    else:
        answers = _list_builtin_replies(advice, advice.rule, language)
        insufficiencies = find_insufficiencies(seen, advice.rule, language)
    return {
        "name": [advice.name] if advice.name else [],
        "category": [advice.category] if advice.category else [],
        "answer": answers,
        "safety_steps": advice.safety_steps,
        "disposal_steps": advice.disposal_steps,
        "cases": [text for case in advice.cases for text in (case.when, case.then)],
        # A stored result may have the warning of a guess without its condition.
        "warnings": [*advice.warnings, *(warning.text.to(language) for warning in WARNINGS.values())],
        "insufficiencies": insufficiencies,
        "notice": [advice.notice],
    }


def _list_builtin_replies(advice: Advice, rule: str, language: Language) -> list[str]:
    """Returns the replies with and without a question, because a completed scan no longer has its question."""
    name = ITEMS[advice.item].name if advice.item else RULES[rule].name
    return [
        write_builtin_reply(name, language, is_item=bool(advice.item), has_question=has_question)
        for has_question in (False, True)
    ]


def _replace_texts(value: Any, dictionary: Mapping[str, str], missing: list[str]) -> Any:
    """Returns a JSON value with its texts replaced. Appends the texts that the dictionary lacks to ``missing``."""
    if isinstance(value, list):
        return [_replace_texts(entry, dictionary, missing) for entry in value]
    if isinstance(value, dict):
        return {key: _replace_texts(entry, dictionary, missing) for key, entry in value.items()}
    if isinstance(value, str) and value not in dictionary:
        missing.append(value)
    return dictionary.get(value, value)


def _translate_guess(guess: Mapping[str, Any], language: Language) -> dict[str, Any]:
    """A stored guess may name an item of another release."""
    summary = summarize_item(guess["item"], language).model_dump() if guess["item"] in ITEMS else {}
    return {**guess, **summary}
