"""Describes the fields of a JSON object, and finds those that break a rule. No text quotes a value."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from typing import Any, NamedTuple

from .objects import is_invalid_pattern
from .pcre import Validity, judge_pattern
from .refusals import format_suggestion, suggest_upgrade
from .series import NEWEST, OLDEST, Series, format_series
from .settings import Values, find_intended

TEXT = Values("a string", lambda value: isinstance(value, str))
BOOLEAN = Values("true or false, without quotes", lambda value: isinstance(value, bool))
NUMBER = Values("a number, without quotes", lambda value: type(value) in (int, float))
INTEGER = Values("an integer, without quotes, a decimal point or an exponent", lambda value: type(value) is int)
OBJECT = Values("an object", lambda value: isinstance(value, dict))
TABLE = Values("an object", lambda value: isinstance(value, dict) or value == [])
"""Erlang writes an empty object as an empty list."""
SINCE_4_3 = (4, 3)
SINCE_4_4 = (4, 4)


def is_list(value: object) -> bool:
    return isinstance(value, list)


def always(_: object) -> bool:
    return True


@dataclass(frozen=True)
class Rule:
    """A field may have several rules. Only the first one that it breaks is reported."""

    key: str
    values: Values
    _: KW_ONLY
    is_required: bool = False
    may_load: Callable[[Any], bool] = lambda _: False
    """Recognises the wrong values that the broker may store instead of refusing them."""
    effect: str = ""
    """What such a stored value leads to."""
    doubt: str = ""
    fix: str = ""
    since: Series = OLDEST.series
    until: Series = NEWEST.series
    fields: Sequence["Rule"] = ()
    """The rules for a value that is an object."""
    allows_other_fields: bool = True


class Fault(NamedTuple):
    text: str
    is_refused: bool = True
    is_missing: bool = False
    depends_on_series: bool = False
    doubt: str = ""
    fix: str = ""


def list_pattern_rules(key: str, *, may_be_list: bool = False) -> list[Rule]:
    """The routing model reports most invalid patterns of policies, whose key is ``pattern``."""

    def is_valid(value: str) -> bool:
        return judge_pattern(value) is not Validity.INVALID or (key == "pattern" and is_invalid_pattern(value))

    portable = Values("valid in every Erlang release", lambda value: judge_pattern(value) is not Validity.UNSURE)
    return [
        Rule(key, TEXT, is_required=True, may_load=lambda value: may_be_list and is_list(value)),
        Rule(key, Values("at most 1,024 bytes long", lambda value: len(value.encode()) <= 1024), since=SINCE_4_3),
        Rule(key, Values("a regular expression", is_valid)),
        Rule(key, portable, may_load=always, effect="the import may fail", doubt="your broker accepts this pattern"),
    ]


def _has_null(value: object) -> bool:
    items = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
    return value is None or any(map(_has_null, items))


def list_argument_rules(key: str) -> list[Rule]:
    return [
        Rule(key, TABLE, may_load=is_list),
        Rule(key, Values("an object without null values", lambda value: not _has_null(value))),
    ]


def check_fields(fields: Mapping[str, Any], rules: Sequence[Rule], series: Series, path: str = "") -> Iterator[Fault]:
    """``series`` must be in the table of series. ``path`` names the object, and ends with a dot."""
    broken: set[str] = set()
    for rule in rules:
        if rule.since <= series <= rule.until and rule.key not in broken:
            for fault in _check_field(fields, rule, series, path):
                broken.add(rule.key)
                yield fault


def _check_field(fields: Mapping[str, Any], rule: Rule, series: Series, path: str) -> Iterator[Fault]:
    name = f"{path}{rule.key}"
    if rule.key not in fields:
        if rule.is_required:
            yield Fault(f"it has no field {name}", not rule.may_load(None), is_missing=True)
    elif not rule.values.accepts(value := fields[rule.key]):
        varies = (rule.since, rule.until) != (OLDEST.series, NEWEST.series)
        text = f"on {format_series(series)}, " * varies + f"{name} must be {rule.values.description}"
        is_refused = not rule.may_load(value)
        effect = f", or {rule.effect}" if rule.effect and not is_refused else ""
        yield Fault(text + effect, is_refused, depends_on_series=varies, doubt=rule.doubt, fix=rule.fix)
    elif isinstance(value, dict):
        yield from check_fields(value, rule.fields, series, f"{name}.")
        if not rule.allows_other_fields:
            yield from find_unknown_fields(value, rule.fields, series, f"{name}.")


def find_unknown_fields(fields: Mapping[str, Any], rules: Sequence[Rule], series: Series, path: str) -> Iterator[Fault]:
    known = {rule.key for rule in rules if rule.since <= series}
    later = {rule.key: format_series(rule.since) for rule in rules if rule.key not in known}
    for key in fields:
        text = f"there is no field {path}{key}"
        if needed := later.get(key):
            fix = suggest_upgrade(needed, "remove the field")
            yield Fault(f"{text} (it needs {needed})", depends_on_series=True, fix=fix)
        elif key not in known:
            yield Fault(text + format_suggestion(find_intended(key, known - fields.keys())), depends_on_series=True)
