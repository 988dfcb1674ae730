"""Gives the advice that a scan of a catalogue's item would get."""

from app.domain.languages import Language
from app.rules.advice import Advice, advice_for_scan
from app.rules.catalogue import ITEMS


def advice_for_item(item: str, language: Language = "ko") -> Advice:
    found = ITEMS[item]
    return advice_for_scan(found.rule, found.name.ko, language=language)
