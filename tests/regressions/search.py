"""Combines the items of both commits with their words for conditions and materials, and with situation tags."""

import re
import tomllib
from itertools import product
from re import _parser

from tests.regressions.comparison import Input, is_sampled

_SAFETY = {"생활계유해폐기물": 2, "재활용폐기물_전지": 1, "재활용폐기물_조명제품": 1, "재활용폐기물_전기전자제품": 1}
"""The bins that expect dangerous things."""


def generate_inputs(roots, is_long):
    items = {}
    for root in reversed(roots):
        items |= _read_items(root)
    words, tags = _read_modifiers(roots)
    for rule, names, aliases in items.values():
        for name in (*names, *(alias for alias in aliases if is_long or is_sampled(alias, 4))):
            yield Input(name, (name, rule, []), "an item's own name")
        for name, (word, group) in product(names, words.items()):
            if name.isascii() == word.isascii():
                for text in (f"{word} {name}", f"{name} {word}"):
                    if is_long or is_sampled(text, 100):
                        yield Input(text, (text, rule, []), f"words like {group}", name)
        for tag in tags:
            title = f"{names[0]}, tagged {tag}"
            if is_long or is_sampled(title, 20):
                yield Input(title, (names[0], rule, [tag]), f"the tag {tag}", names[0])


def _read_toml(root, pattern):
    return {file: tomllib.loads(file.read_text()) for file in sorted((root / "app/rules").glob(pattern))}


def _read_items(root):
    """Returns each item's rule, its two names and its aliases. A scan's model is assumed to choose that rule."""
    rules = {name: file.stem for file, it in _read_toml(root, "categories/*.toml").items() for name in it["methods"]}
    return {
        key: (rules[method], [re.sub("^an? ", "", name) for name in item["name"]], item.get("also", []))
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
            phrases = [" ".join(phrase.split()) for phrase in phrases if phrase.strip()]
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
            yield from (f"{way} loses the warning {name}" for name in before["warnings"] - after["warnings"])
            if _SAFETY.get(after["bin"], 0) < _SAFETY.get(before["bin"], 0):
                yield f"{way} has a less safe bin"
            if before["has_safer_steps"] and not after["has_safer_steps"]:
                yield f"{way} loses the steps for a dangerous condition"
            if after["is_rewarded"] and not before["is_rewarded"] and before["warnings"]:
                yield f"{way} rewards a dangerous thing"
