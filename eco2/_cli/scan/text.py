"""Formats a scan's progress and result for a terminal, in English or Korean."""

import shutil
import unicodedata
from collections.abc import Iterator, Mapping
from typing import Any

from eco2._cli.scan.client import Status

_WORDS = {
    "en": {
        "pending": "waiting for a worker",
        "scan": "identifying the item",
        "analyze": "looking up the rule",
        "answer": "writing the answer",
        "complete": "deciding the reward",
        "warning": "Warning: ",
        "first": "Still to do:",
        "steps": "Steps:",
        "cases": "Special cases:",
        "guesses": "It could also be: ",
        "choices": "Where each would go:",
        "reward granted": "Reward: you earned {name}! “{dialog}”",
        "reward owned": "Reward: {name}, whom you already have.",
        "reward none": "Reward: none. Characters are earned with recyclables that are ready for the bin.",
        "reward pending": "Reward: not decided yet. It will appear in your history.",
    },
    "ko": {
        "pending": "차례를 기다리는 중",
        "scan": "물건을 살펴보는 중",
        "analyze": "규칙을 찾는 중",
        "answer": "답변을 쓰는 중",
        "complete": "보상을 정하는 중",
        "warning": "주의: ",
        "first": "먼저 할 일:",
        "steps": "버리는 방법:",
        "cases": "이런 경우에는:",
        "guesses": "다른 후보: ",
        "choices": "후보별 분류:",
        "reward granted": "보상: 새 캐릭터 {name}! “{dialog}”",
        "reward owned": "보상: 이미 가지고 있는 캐릭터 {name}",
        "reward none": "보상: 이번에는 없어요. 캐릭터는 바로 배출할 수 있는 재활용품으로 얻어요.",
        "reward pending": "보상: 아직 정해지지 않았어요. 정해지면 내 기록에 나타나요.",
    },
}
_MIN_PROBABILITY = 0.01
_GUESS = "{name} ({probability:.0%})"
_MAX_COLUMNS = 100


def format_progress(status: Status, language: str) -> str:
    """Returns what the scan is doing, or why it waits."""
    if status.get("waiting"):
        return str(status["waiting"]["message"])
    return _WORDS[language].get(status["step"], str(status["step"])) + " ..."


def format_answer(photo: str, result: Mapping[str, Any], language: str) -> str:
    """Returns the result as paragraphs."""
    paragraphs = ("\n".join(lines) for lines in _format_paragraphs(photo, result, _WORDS[language]))
    return "\n\n".join(filter(None, paragraphs))


def format_early_advice(photo: str, partial_result: Mapping[str, Any], language: str) -> str:
    """Returns the advice that a scan had found before it failed, or an empty text."""
    paragraphs = list(filter(None, _format_advice(partial_result, _WORDS[language])))
    if not paragraphs:
        return ""
    head = [_format_safety_steps(partial_result), [_format_title(photo, partial_result)]]
    paragraphs = [*head, *paragraphs, [_wrap_text(partial_result["notice"])]]
    return "\n\n".join("\n".join(lines) for lines in paragraphs if lines)


def replace_control_characters(text: str) -> str:
    """Replaces control characters, with which a language model or a file name could command the terminal."""
    return "".join(" " if unicodedata.category(character) == "Cc" else character for character in text)


def _format_paragraphs(photo: str, result: Mapping[str, Any], words: Mapping[str, str]) -> Iterator[list[str]]:
    yield _format_safety_steps(result)
    yield [_format_title(photo, result), _wrap_text(result["answer"])]
    yield from _format_advice(result, words)
    if cases := result.get("cases"):
        yield [words["cases"], *(_wrap_text(f"{case['when']}: {case['then']}", "  - ") for case in cases)]
    yield _guess_lines(result, words)
    reward = result["reward"]
    yield [_wrap_text(words[f"reward {reward['status']}"].format_map(reward.get("character") or {}))]
    if result["rule"] and result.get("notice"):
        yield [_wrap_text(result["notice"])]


def _format_title(photo: str, result: Mapping[str, Any]) -> str:
    name = result.get("name")
    category = result.get("category") or result.get("rule")
    title = f"{name} ({category})" if name and category else name or category
    return _wrap_text(f"{photo}: {title}" if title else photo)


def _format_safety_steps(result: Mapping[str, Any]) -> list[str]:
    return [_wrap_text(step, "! ") for step in result.get("safety_steps", ())]


def _format_advice(result: Mapping[str, Any], words: Mapping[str, str]) -> Iterator[list[str]]:
    yield [_wrap_text(warning, words["warning"]) for warning in result.get("warnings", ())]
    # Without a rule, the only insufficiency repeats the answer.
    if result.get("rule") and result["insufficiencies"]:
        yield [words["first"], *(_wrap_text(insufficiency, "  - ") for insufficiency in result["insufficiencies"])]
    if steps := result.get("disposal_steps", [])[len(result.get("safety_steps", ())) :]:
        yield [words["steps"], *(_wrap_text(step, f"  {number}. ") for number, step in enumerate(steps, 1))]


def _guess_lines(result: Mapping[str, Any], words: Mapping[str, str]) -> list[str]:
    """Without a rule, the user has to choose, so each guess is listed with its category."""
    guesses = [guess for guess in result.get("guesses", ()) if guess["probability"] >= _MIN_PROBABILITY]
    if not guesses:
        return []
    if result["rule"]:
        return [_wrap_text(words["guesses"] + ", ".join(map(_GUESS.format_map, guesses)))]
    return [
        words["choices"],
        *(_wrap_text(f"{_GUESS.format_map(guess)}: {guess['category']}", "  - ") for guess in guesses),
    ]


def _wrap_text(text: str, prefix: str = "") -> str:
    """Wraps text with a hanging indent. ``textwrap`` does not know that Korean syllables take two columns."""
    columns = min(shutil.get_terminal_size((_MAX_COLUMNS, 0)).columns, _MAX_COLUMNS) - _display_width(prefix)
    lines: list[str] = []
    for word in replace_control_characters(text).split():
        if lines and _display_width(f"{lines[-1]} {word}") <= columns:
            lines[-1] += f" {word}"
        else:
            lines.append(word)
    return prefix + ("\n" + " " * _display_width(prefix)).join(lines)


def _display_width(text: str) -> int:
    return sum(2 if unicodedata.east_asian_width(character) in "WF" else 1 for character in text)
