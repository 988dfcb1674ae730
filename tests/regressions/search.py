"""Combines the items of both commits with their words for conditions and materials, with sizes and with tags."""

import re
import tomllib
import zlib
from collections import defaultdict
from collections.abc import Iterator
from itertools import product
from pathlib import Path
from re import _parser
from typing import NamedTuple

from tests.regressions.comparison import Input, is_sampled

_SAFETY = {"생활계유해폐기물": 2, "재활용폐기물_전지": 1, "재활용폐기물_조명제품": 1, "재활용폐기물_전기전자제품": 1}
"""The bins that expect dangerous things."""
_DETAILS = ("28cm", "500 ml", "2개", "(약 40 g)", "[리필]", "대형", "12W", "(set of 4)", "3 pack", "10 x 15 cm", "XL")
_HARMLESS_NAMES = Path(__file__).with_name("harmless.toml")


class _Item(NamedTuple):
    rule: str
    """A scan's model is assumed to choose this rule."""
    names: list[str]
    aliases: list[str]
    kind: tuple[str, ...]
    """The method, cases and warnings. Items of one kind differ only in their names."""


def generate_inputs(roots, is_long):
    """The long form tries each word on every kind of item, besides the sample of any word on any item."""
    items = {}
    for root in reversed(roots):
        items |= _read_items(root)
    words, tags = _read_modifiers(roots)
    for rule, names in tomllib.loads(_HARMLESS_NAMES.read_text()).items():
        yield from (Input(name, (name, rule, [], True), "a harmless name") for name in names)
    for item in items.values():
        yield from _vary_name(item, tags, is_long)
    kinds = defaultdict(list)
    for item in items.values():
        kinds[item.kind].append(item)
    for (word, group), kind in product(words.items(), kinds.values()):
        phrases = [
            Input(text, (text, item.rule, [], False), f"words like {group}", name)
            for item in kind
            for name in item.names
            if name.isascii() == word.isascii()
            for text in (f"{word} {name}", f"{name} {word}")
        ]
        yield from (phrase for phrase in phrases if is_sampled(phrase.title, 200))
        if is_long and phrases:
            yield min(phrases, key=lambda phrase: zlib.crc32(phrase.title.encode()))


def _vary_name(item: _Item, tags: list[str], is_long: bool) -> Iterator[Input]:
    for name in (*item.names, *(alias for alias in item.aliases if is_long or is_sampled(alias, 4))):
        yield Input(name, (name, item.rule, [], True), "an item's own name")
    for name, detail in product(item.names, _DETAILS):
        text = f"{name} {detail}"
        if is_long or is_sampled(text, 20):
            yield Input(text, (text, item.rule, [], True), "a size or a count", name)
    for tag in tags:
        title = f"{item.names[0]}, tagged {tag}"
        if is_long or is_sampled(title, 20):
            yield Input(title, (item.names[0], item.rule, [tag], False), f"the tag {tag}", item.names[0])


def _read_toml(root, pattern):
    return {file: tomllib.loads(file.read_text()) for file in sorted((root / "app/rules").glob(pattern))}


def _read_items(root):
    rules = {name: file.stem for file, it in _read_toml(root, "categories/*.toml").items() for name in it["methods"]}
    return {
        key: _Item(
            rules[method],
            [re.sub("^an? ", "", name) for name in item["name"]],
            item.get("also", []),
            (method, *item.get("cases", []), *item.get("warnings", [])),
        )
        for room in _read_toml(root, "items/*.toml").values()
        for method, table in room.items()
        for key, item in table.items()
    }


def _read_modifiers(roots):
    """Returns every phrase below a key ``words``, with the first phrase of its group, and all ``tags``."""
    files = [content for root in roots for content in _read_toml(root, "**/*.toml").values()]
    words = {}
    for value in _find_values(files, "words"):
        for group in value.values() if isinstance(value, dict) else [value]:
            phrases = group if isinstance(group, list) else _spell_out(_parser.parse(group))
            phrases = [" ".join(phrase.removesuffix("*").split()) for phrase in phrases if phrase.strip()]
            words = dict.fromkeys(phrases, phrases[0]) | words
    return words, sorted({tag for tags in _find_values(files, "tags") for tag in tags})


def _find_values(value, wanted):
    for key, item in value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ():
        yield from [item] if key == wanted else _find_values(item, wanted)


def _spell_out(pattern):
    """Returns texts for a parsed regular expression, so that each of its alternatives occurs in one."""
    parts = [_spell_node(str(operator), value) for operator, value in pattern]
    count = max(map(len, parts), default=1)
    return ["".join(part[index % len(part)] for part in parts) for index in range(count)]


def _spell_node(operator, value):
    match operator:
        case "LITERAL":
            return [chr(value)]
        case "IN":
            return [chr(item) for kind, item in value if str(kind) == "LITERAL"] or [""]
        case "BRANCH":
            return [text for branch in value[1] for text in _spell_out(branch)]
        case "SUBPATTERN" | "MAX_REPEAT" | "MIN_REPEAT":
            return _spell_out(value[-1])
    return [""]


def list_losses(old, new):
    for way in ("the search", "a scan"):
        before, after = old[way], new[way]
        if before and not after:
            yield f"{way} has no answer"
        elif before:
            yield from (f"{way} {loss}" for loss in _list_lost_safety(before, after))
        if after and old["is_harmless"]:
            yield from (f"{way} {alarm}" for alarm in _list_false_alarms(before, after))


def _list_lost_safety(before: dict, after: dict) -> Iterator[str]:
    yield from (f"loses the warning {name}" for name in before["warnings"] - after["warnings"])
    if before["calls_119"] and not after["calls_119"]:
        yield "loses the call to 119"
    elif before["is_emergency"] and not after["is_emergency"]:
        yield "turns an emergency into a warning"
    if _SAFETY.get(after["bin"], 0) < _SAFETY.get(before["bin"], 0):
        yield "has a less safe bin"
    if before["has_safer_steps"] and not after["has_safer_steps"]:
        yield "loses the steps for a dangerous condition"
    if after["is_rewarded"] and not before["is_rewarded"] and before["warnings"]:
        yield "rewards a dangerous thing"


def _list_false_alarms(before: dict | None, after: dict) -> Iterator[str]:
    """Without an earlier answer, a warning may be the item's own, but an alarm is still new."""
    for alarm in (
        "calls_119",
        "is_emergency",
    ):
        if after[alarm] and not (before and before[alarm]):
            yield "gains an alarm"
    if before and before["bin"]:
        if after["has_safer_steps"] and not before["has_safer_steps"] and not before["warnings"]:
            yield "gains an alarm"
        if after["warnings"] and not before["warnings"]:
            yield "gains a warning"
        if after["bin"] != before["bin"] and before["bin"] == before["expected_bin"]:
            yield "loses its bin"
