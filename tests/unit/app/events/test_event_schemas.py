"""Tests event compatibility: a published event type never changes, and every consumer can read every version.

To add a type, run ``python -m app.events schema TYPE > app/events/schemas/TYPE.json``, and add the file's SHA-256
to ``PUBLISHED``.
"""

import hashlib
import json
import uuid
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Literal

import pytest
from jsonschema_rs import validator_for

from app import events
from app.domain.rewards import Character, Classification
from app.events import CONTENT_TYPE, FORMS, Event, Form, RewardGranted, ScanCompleted, read_event, write_event
from app.events.__main__ import build_event_schema

SCHEMAS = Path(events.__file__).parent / "schemas"
PUBLISHED = {
    "reward.granted.v1": "4e84f1d54835607d51d9e0b0f97f0b6c9ec522dd853e409996be1e46bf40dcb8",
    "scan.completed.v1": "4f92840e5cce257d5822f17253c05660ebf40ffc7ae1f485578425761a7e0219",
}
NOW = datetime(2026, 1, 2, 3, 4, 5, 678901, tzinfo=UTC)
TASK = "3f2b8f9e-8f0a-4a53-9f4e-0d6b6c1a2b3c"
CAN = Classification(major_category="재활용폐기물", middle_category="금속류", minor_category="알루미늄캔")
SCAN = ScanCompleted(
    task_id=TASK, user_id="u1", classification=CAN, has_rules=True, insufficient=False, completed_at=NOW
)
CANNY = Character(code="char-can", name="캐니", type="금속류", dialog="찌그러뜨려 줘요")
GRANT = RewardGranted(task_id=TASK, user_id="u1", character=CANNY, granted_at=NOW, traceparent=None)


@pytest.mark.parametrize("name", sorted({*FORMS, *(path.stem for path in SCHEMAS.iterdir())}))
def test_event_types_match_published_schemas(name: str) -> None:
    published = json.loads((SCHEMAS / f"{name}.json").read_text())
    assert published == build_event_schema(name), "a published schema changed; add a new version instead"


def test_no_published_schema_was_ever_changed() -> None:
    """Without this check, an event class and its schema file could change together unnoticed."""
    checksums = {file.stem: hashlib.sha256(file.read_bytes()).hexdigest() for file in SCHEMAS.glob("*.json")}
    assert checksums == PUBLISHED, "never change a published schema; add a new version, and its checksum to PUBLISHED"


@pytest.mark.parametrize("event", [SCAN, GRANT], ids=lambda event: event.type)
def test_written_event_matches_schema(event: Event) -> None:
    document = json.loads(write_event(event))
    checker = validator_for(build_event_schema(event.type), validate_formats=True)
    checker.validate(document)
    assert read_event(write_event(event), CONTENT_TYPE, Event) == event
    del document["data"]["user_id"]
    assert not checker.is_valid(document)


def test_v1_serialisation_is_byte_stable() -> None:
    """The bytes must match exactly, because old consumers read them from queues, archives and topics."""
    assert write_event(GRANT).decode() == (
        f'{{"specversion": "1.0", "id": "{TASK}", "source": "/scan/reward", "type": "reward.granted.v1", '
        '"subject": "u1", "time": "2026-01-02T03:04:05.678901+00:00", "datacontenttype": "application/json", '
        f'"data": {{"user_id": "u1", "task_id": "{TASK}", "character": {{"code": "char-can", "name": "캐니", '
        '"type": "금속류", "dialog": "찌그러뜨려 줘요"}, "granted_at": "2026-01-02T03:04:05.678901+00:00"}}'
    )


@dataclass(frozen=True, kw_only=True)
class ScanCompletedInTown(ScanCompleted):
    """The next version of the event, with one more field."""

    type = "scan.completed.v2"
    town: str


class ScanCompletedV2(Form):
    type: Literal["scan.completed.v2"]
    data: ScanCompletedInTown


def categories(bodies: list[bytes]) -> list[str | None]:
    """Reads events like a consumer that was written for the first version."""
    read = (read_event(body, CONTENT_TYPE, ScanCompleted) for body in bodies)
    return [event.classification.middle_category for event in read]


def towns(bodies: list[bytes]) -> list[str]:
    """Reads events like a consumer that was written for the second version."""
    read = (read_event(body, CONTENT_TYPE, ScanCompleted) for body in bodies)
    return [event.town if isinstance(event, ScanCompletedInTown) else "somewhere" for event in read]


def test_old_and_new_consumers_read_both_versions(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(FORMS, "scan.completed.v2", ScanCompletedV2)
    later = ScanCompletedInTown(
        task_id=str(uuid.uuid4()),
        user_id="u1",
        classification=CAN,
        has_rules=True,
        insufficient=False,
        completed_at=NOW,
        town="수원시",
    )
    bodies = [write_event(SCAN), write_event(later)]
    assert categories(bodies) == ["금속류", "금속류"]
    assert towns(bodies) == ["somewhere", "수원시"]
