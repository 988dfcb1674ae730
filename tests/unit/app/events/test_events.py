import json
from datetime import UTC, datetime
from typing import Any

import pytest

from app.domain.rewards import Character
from app.events import (
    BYTES_MAX,
    CONTENT_TYPE,
    RewardGranted,
    UnreadableEvent,
    UnreadableReason,
    read_event,
    write_event,
)

TASK = "3f2b8f9e-8f0a-4a53-9f4e-0d6b6c1a2b3c"
EVENT = RewardGranted(
    task_id=TASK,
    user_id="user-1",
    character=Character(code="char-pet", name="페티", type="무색페트병", dialog='"비우고" 만나요'),
    granted_at=datetime(2026, 1, 2, 3, 4, 5, 678901, tzinfo=UTC),
)
DOCUMENT: dict[str, Any] = json.loads(write_event(EVENT))


def body_with(**fields: Any) -> bytes:
    """Returns the event's body with fields overridden. Use ``data__<field>`` for a field of ``data``."""
    document: dict[str, Any] = json.loads(write_event(EVENT))
    for name, value in fields.items():
        first, _, rest = name.partition("__")
        if rest:
            document[first][rest] = value
        else:
            document[name] = value
    return json.dumps(document).encode()


def test_event_round_trips() -> None:
    assert read_event(write_event(EVENT), CONTENT_TYPE, RewardGranted) == EVENT


def test_event_has_cloudevents_attributes() -> None:
    required = {"specversion": "1.0", "id": TASK, "source": "/scan/reward", "type": "reward.granted.v1"}
    assert DOCUMENT.items() >= required.items()
    assert DOCUMENT["time"] == "2026-01-02T03:04:05.678901+00:00"


def test_unknown_event_fields_are_ignored() -> None:
    assert read_event(body_with(traceparent="00-1", data__campaign="spring"), CONTENT_TYPE, RewardGranted) == EVENT


UNREADABLE: dict[str, tuple[bytes, str | None, UnreadableReason]] = {
    "no content type": (write_event(EVENT), None, UnreadableReason.CONTENT_TYPE),
    "a Celery message": (write_event(EVENT), "application/json", UnreadableReason.CONTENT_TYPE),
    "a megabyte": (b'{"a": "' + b"x" * 1024 * 1024 + b'"}', CONTENT_TYPE, UnreadableReason.TOO_LARGE),
    "a little too large": (body_with(extra="x" * BYTES_MAX), CONTENT_TYPE, UnreadableReason.TOO_LARGE),
    "nothing": (b"", CONTENT_TYPE, UnreadableReason.NO_EVENT),
    "not JSON": (b"\x80\x04}{", CONTENT_TYPE, UnreadableReason.NO_EVENT),
    "another encoding": (write_event(EVENT).decode().encode("utf-16"), CONTENT_TYPE, UnreadableReason.NO_EVENT),
    "a list": (b"[]", CONTENT_TYPE, UnreadableReason.NO_EVENT),
    "deep": (b"[" * 8000, CONTENT_TYPE, UnreadableReason.NO_EVENT),
    "CloudEvents of another version": (body_with(specversion="2.0"), CONTENT_TYPE, UnreadableReason.NO_EVENT),
    "an id that is a number": (body_with(id=1), CONTENT_TYPE, UnreadableReason.NO_EVENT),
    "a time without a zone": (body_with(time="2026-01-01T00:00:00"), CONTENT_TYPE, UnreadableReason.NO_EVENT),
    "a future version": (body_with(type="reward.granted.v2"), CONTENT_TYPE, UnreadableReason.UNKNOWN_TYPE),
    "another event": (body_with(type="scan.completed.v1"), CONTENT_TYPE, UnreadableReason.UNKNOWN_TYPE),
    "no data": (body_with(data=None), CONTENT_TYPE, UnreadableReason.BAD_DATA),
    "data of another form": (body_with(data={"x": 1}), CONTENT_TYPE, UnreadableReason.BAD_DATA),
    "a user that is a number": (body_with(data__user_id=1), CONTENT_TYPE, UnreadableReason.BAD_DATA),
    "a user of a line and more": (
        body_with(data__user_id="u\n", subject="u\n"),
        CONTENT_TYPE,
        UnreadableReason.BAD_DATA,
    ),
    "a task that is no UUID": (body_with(data__task_id="1", id="1"), CONTENT_TYPE, UnreadableReason.BAD_DATA),
    "a character that is a name": (body_with(data__character="페티"), CONTENT_TYPE, UnreadableReason.BAD_DATA),
    "a time that is a number": (body_with(data__granted_at=1), CONTENT_TYPE, UnreadableReason.BAD_DATA),
    "a NUL": (
        body_with(data__character={"code": "a\x00", "name": "n", "type": "t", "dialog": "d"}),
        CONTENT_TYPE,
        UnreadableReason.BAD_DATA,
    ),
    "a long name": (
        body_with(data__character={"code": "a", "name": "n" * 1001, "type": "t", "dialog": "d"}),
        CONTENT_TYPE,
        UnreadableReason.BAD_DATA,
    ),
    "an envelope of another event": (body_with(subject="user-2"), CONTENT_TYPE, UnreadableReason.BAD_DATA),
}


@pytest.mark.parametrize("fault", UNREADABLE)
def test_unreadable_event_has_reason_code(fault: str) -> None:
    body, content_type, reason = UNREADABLE[fault]
    with pytest.raises(UnreadableEvent) as unreadable:
        read_event(body, content_type, RewardGranted)
    assert unreadable.value.reason is reason


def test_lone_surrogate_is_rejected() -> None:
    body = write_event(EVENT).replace("페티".encode(), rb"\ud800")
    with pytest.raises(UnreadableEvent):
        read_event(body, CONTENT_TYPE, RewardGranted)


def test_event_error_omits_field_values() -> None:
    with pytest.raises(UnreadableEvent) as unreadable:
        read_event(body_with(data__user_id="secret user"), CONTENT_TYPE, RewardGranted)
    assert "secret" not in str(unreadable.value), "the error contains a field's value"
    assert "user_id" in str(unreadable.value)
