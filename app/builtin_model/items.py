"""The items that the model recognises (items.toml), and what their rules say about them."""

import tomllib
from pathlib import Path

from pydantic import BaseModel, ConfigDict

from app import rules


class Item(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True)

    rule: str
    """The name of its rule; ``rules.UNKNOWN`` for what is no waste."""
    name: str
    prompts: tuple[str, ...]
    rare: bool = False
    notes: tuple[str, ...] = ()
    only: tuple[str, str] | None = None


def categories(rule: str) -> tuple[str, str | None]:
    """The major and the middle category of a rule's name."""
    major, _, middle = rule.partition("_")
    return major, middle or None


RULES = {name: rules.Rule.model_validate(rules.find(*categories(name))) for name in rules.RULE_NAMES}
ITEMS = {
    (rule, name): Item(rule=rule, name=name, **fields)
    for rule, items in tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8")).items()
    for name, fields in items.items()
}
PROMPTS = {prompt: item for item in ITEMS.values() for prompt in item.prompts}


def steps(rule: str, item: Item | None) -> list[str]:
    """How to throw it away, in the rule's own words. Without an item all details are told, for any of them may hold."""
    if item and item.only:
        return _note(*item.only)
    keys = item.notes if item else RULES[rule].steps_by_item
    return [*RULES[rule].steps, *(f"{key}: {' '.join(_note(rule, key))}" for key in keys)]


def _note(rule: str, key: str) -> list[str]:
    return RULES[rule].steps_by_item.get(key) or [RULES[rule].not_these[key]]
