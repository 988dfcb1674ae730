"""Tests that a pattern which takes too long ends quickly, and is reported as not checked."""

import re
from random import Random

import pytest

from eco2._routing import patterns
from tests.common.policies.topologies import analyze, policy, queue, shop

NAME = "notifications_for_customers_in_the_european_union"
SLOW = [
    r"^(\w+\.?)+\.dlq$",
    r"(.*)*x",
    r"^([a-z_]|\w|.)+!",
    r"^(\w+)+\1!",
    r"^(?=(\w+)+!)",
    r"(?i)^(\w{1,9}){1,40}!",
    f"^{'.*' * 12}!",
    f"^{'.?' * 40}{'.' * 40}!",
]


@pytest.mark.parametrize("pattern", SLOW)
def test_slow_pattern_is_one_advisory(pattern: str) -> None:
    [line] = analyze(shop(queue(NAME, x_delivery_limit=-1), policy("slow", pattern, -1, delivery_limit=-1)))
    assert line.startswith("advisory forbid-message-loss: Policy shop/slow: its routes were not checked")
    assert NAME in line


@pytest.mark.parametrize(("name", "expected"), [(f"{NAME}.dlq", True), ("orders", False), (NAME, None)])
def test_slow_pattern_is_decided_where_it_is_quick(name: str, expected: bool | None) -> None:
    assert patterns.search(re.compile(SLOW[0]), name) is expected


def test_nested_repetition_without_ambiguity_is_decided() -> None:
    assert patterns.search(re.compile(r"^(\w+\.)+dlq$"), ".".join([NAME] * 5)) is False


def generate_pattern(random: Random, depth: int) -> str:
    if not depth:
        return random.choice(["a", "b", ".", "[ab]", r"\.", r"\w", "[^a]", "a+", "b*+", "(?>a*)", "(?<=a)", "^", "$"])
    first, second = generate_pattern(random, depth - 1), generate_pattern(random, random.randrange(depth))
    repeat = random.choice(["", "*", "+", "?", "*?", "{2}", "{1,2}"])
    forms = ["{}{}", "(?:{}|{})" + repeat.replace("{", "{{").replace("}", "}}"), "({})+{}", "(?!{}){}", "(?i:{}){}"]
    return random.choice(forms).format(first, second)


def test_counting_search_agrees_with_re(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(patterns, "_is_quick", lambda *_: False)
    random = Random(1)
    for _ in range(500):
        pattern = re.compile(generate_pattern(random, 3), re.ASCII)
        for name in ("".join(random.choices("abA.", k=length)) for length in range(6)):
            assert patterns.search(pattern, name) is bool(pattern.search(name)), (pattern, name)
