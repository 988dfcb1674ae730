"""Requests and rows of the Character service."""

from typing import Any

from app.character.catalogue.snapshot import Row
from app.domain.rewards import Classification, RewardRequest
from app.rules import RECYCLABLE

TASK = "0b7f3a52-3f5c-4c61-9a53-0d0c6d3f7a10"


def row(code: str = "char-paper", *, version: int, **values: Any) -> Row:
    """Returns a catalogue row, by default for the paper character."""
    texts = {"name": "페이피", "match_label": "종이", "type_label": "종이 캐릭터", "dialog": "안녕!"}
    return Row(code=code, version=version, **{**texts, **values})


def request(*, major: str = RECYCLABLE, middle: str | None = "종이", **values: Any) -> RewardRequest:
    """Returns a reward request, by default for a clean paper item that has rules."""
    defaults: dict[str, Any] = {"task_id": TASK, "user_id": "u1", "has_rules": True, "insufficient": False}
    classification = Classification(major_category=major, middle_category=middle)
    return RewardRequest(classification=classification, **{**defaults, **values})
