"""Events, as CloudEvents 1.0 in their structured JSON form (https://github.com/cloudevents/spec).

An event's type includes its version. A published version never changes, because events stay in queues, topics and the
store for weeks or years. Each version has a JSON Schema in ``schemas/``. To change an event, add a version:

- Derive a class with the new fields from the previous version's class, and add its form to ``FORMS``. All consumers can
  then read both versions.
- Print its schema with ``python -m app.events schema TYPE``, and commit it.
- Start writing the new version one release later, because older consumers dead-letter unknown types.
"""

import json
from dataclasses import asdict, dataclass, fields, is_dataclass, replace
from datetime import datetime
from enum import StrEnum
from typing import Annotated, Any, ClassVar, Literal, Self, TypeVar, cast

from pydantic import AwareDatetime, BaseModel, ConfigDict, Field, ValidationError, model_validator
from pydantic.json_schema import SkipJsonSchema

from app.domain.rewards import Character, Classification, TaskId, describe_validation_errors
from app.domain.users import UserId
from app.tracing.traceparent import KEY, read_traceparent

CONTENT_TYPE = "application/cloudevents+json"

BYTES_MAX = 16 * 1024
"""The application's own events are about 700 bytes."""


class UnreadableReason(StrEnum):
    """Why an event cannot be read."""

    TOO_LARGE = "too_large"
    CONTENT_TYPE = "content_type"
    NO_EVENT = "no_event"
    """The body is not JSON or not a CloudEvent."""
    UNKNOWN_TYPE = "unknown_type"
    """The type is not the expected one, or its version is newer than this release."""
    BAD_DATA = "bad_data"


class UnreadableEvent(Exception):
    """The event is permanently unreadable. The detail describes the problem without quoting the event's data."""

    def __init__(self, reason: UnreadableReason, detail: str) -> None:
        super().__init__(f"{reason}: {detail}")
        self.reason = reason


@dataclass(frozen=True, kw_only=True)
class Event:
    """An event caused by a scan. The event's id is the scan's id, and is unique together with ``source``."""

    type: ClassVar[str]
    source: ClassVar[str]

    user_id: UserId
    task_id: TaskId
    traceparent: Annotated[str | None, SkipJsonSchema()] = None
    """The trace context of the publisher. It is serialised in the envelope."""

    @property
    def time(self) -> datetime:
        raise NotImplementedError


@dataclass(frozen=True, kw_only=True)
class ScanCompleted(Event):
    """A user has received the answer to a scan."""

    type = "scan.completed.v1"
    source = "/scan"

    classification: Classification
    has_rules: bool
    insufficient: bool
    """The item needs preparation before it can be thrown away."""
    completed_at: AwareDatetime

    @property
    def time(self) -> datetime:
        return self.completed_at


@dataclass(frozen=True, kw_only=True)
class RewardGranted(Event):
    """A user has earned a character with a scan."""

    type = "reward.granted.v1"
    source = "/scan/reward"

    character: Character
    granted_at: AwareDatetime

    @property
    def time(self) -> datetime:
        return self.granted_at


_Word = Annotated[str, Field(min_length=1, max_length=255)]


class Envelope(BaseModel):
    """The CloudEvents envelope. Known attributes are validated. Unknown ones are ignored, as the standard requires."""

    model_config = ConfigDict(strict=True)

    specversion: Literal["1.0"]
    id: _Word
    source: _Word
    type: _Word
    subject: _Word
    time: AwareDatetime
    traceparent: Any = None
    """From the distributed tracing extension. An invalid value does not make the event unreadable."""


class Form(Envelope):
    """An envelope with its data. Each version of an event type has its own subclass."""

    data: Event

    @model_validator(mode="after")
    def _check_envelope_matches_data(self) -> Self:
        if (self.id, self.subject) != (self.data.task_id, self.data.user_id):
            raise ValueError("the envelope's id and subject do not match the data")
        return self


class ScanCompletedV1(Form):
    type: Literal["scan.completed.v1"]
    data: ScanCompleted


class RewardGrantedV1(Form):
    type: Literal["reward.granted.v1"]
    data: RewardGranted


FORMS: dict[str, type[Form]] = {"scan.completed.v1": ScanCompletedV1, "reward.granted.v1": RewardGrantedV1}
"""The model of each readable event type."""

E = TypeVar("E", bound=Event)


def write_event(event: Event) -> bytes:
    """Serialises the event as a CloudEvent."""
    data = {field.name: getattr(event, field.name) for field in fields(event)}
    traceparent = data.pop("traceparent")
    envelope = {
        "specversion": "1.0",
        "id": event.task_id,
        "source": event.source,
        "type": event.type,
        "subject": event.user_id,
        "time": event.time,
        "datacontenttype": "application/json",
        "data": data,
    }
    if traceparent is not None:
        envelope[KEY] = traceparent
    return json.dumps(envelope, ensure_ascii=False, default=_as_json).encode()


def _as_json(value: Any) -> Any:
    if isinstance(value, datetime):
        return value.isoformat()
    return asdict(value) if is_dataclass(value) and not isinstance(value, type) else value.model_dump()


def _get_event_class(form: type[Form]) -> type[Event]:
    """Returns the event class of the form's ``data`` field."""
    return cast(type[Event], form.model_fields["data"].annotation)


def read_event(body: bytes, content_type: str | None, kind: type[E]) -> E:
    """Parses a message as an event of ``kind``. Pass ``Event`` to accept any kind. Raises ``UnreadableEvent``."""
    if (content_type or "").partition(";")[0].strip().lower() != CONTENT_TYPE:
        raise UnreadableEvent(UnreadableReason.CONTENT_TYPE, f"not {CONTENT_TYPE}")
    if len(body) > BYTES_MAX:
        raise UnreadableEvent(UnreadableReason.TOO_LARGE, f"{len(body)} bytes")
    try:
        name = Envelope.model_validate_json(body).type
    except ValidationError as error:
        raise UnreadableEvent(UnreadableReason.NO_EVENT, describe_validation_errors(error)) from error
    form = FORMS.get(name)
    if form is None or not issubclass(_get_event_class(form), kind):
        raise UnreadableEvent(UnreadableReason.UNKNOWN_TYPE, repr(name[:50]))
    try:
        event = form.model_validate_json(body)
    except ValidationError as error:
        raise UnreadableEvent(UnreadableReason.BAD_DATA, describe_validation_errors(error)) from error
    return replace(cast(E, event.data), traceparent=read_traceparent(event.traceparent))
