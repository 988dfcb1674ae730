"""Routes for a scan's status and its event stream."""

from http import HTTPStatus
from typing import Annotated, Any
from uuid import UUID

from fastapi import APIRouter, Header, Path, Query, Request
from pydantic import BaseModel, ConfigDict, Field
from redis.exceptions import RedisError
from starlette.responses import Response, StreamingResponse
from typing_extensions import TypeAliasType

from app.api.event_stream import DOCUMENTED_EVENT, EventStream
from app.api.hub import ScanChange, TooManyStreams
from app.api.language import LanguageField
from app.api.problems import RETRY_SECONDS, error_responses
from app.api.services import Services, ServicesOfApp
from app.api.shedding import ConcurrencyLimiter
from app.api.translation import translate_record
from app.domain.problem import Problem
from app.state.record import STAGES, Record, Status

router = APIRouter()

_POLLS_MAX = 8
"""The limit of concurrent status requests. When scans are delayed, clients poll hundreds of times a second, which would
take Redis connections and the event loop away from new scans."""

TaskId = Annotated[str, Path(description="The `task_id` of an accepted scan.", json_schema_extra={"format": "uuid"})]
LastEventId = Annotated[
    str | None, Header(alias="Last-Event-ID", description="The id of the last event that the client has received.")
]

# The schema lists the steps of this release. The value is not checked, because a newer worker may report another one.
Step = TypeAliasType(
    "Step", Annotated[str, Field(description="The stages of a scan, in order.", json_schema_extra={"enum": [*STAGES]})]
)


class TaskStatus(BaseModel):
    """The state of a scan."""

    model_config = ConfigDict(from_attributes=True)

    task_id: UUID = Field(description="The scan's id.")
    status: Status = Field(description="`completed` and `failed` are final.")
    step: Step = Field(description="The step that the scan has reached.")
    progress: int = Field(description="The progress in percent. It never decreases.")
    partial_result: dict[str, Any] | None = Field(
        description="What the model has recognised, with `disposal_steps` and `warnings`. It is available before the "
        "result, and stays if the scan fails."
    )
    result: dict[str, Any] | None = Field(description="The answer of a completed scan.")
    error: dict[str, Any] | None = Field(description="Why the scan failed: a `code` and a `message`.")
    waiting: dict[str, Any] | None = Field(
        description="Why the scan is waiting for the model: a `code` and a `message`."
    )


def poll_limiter() -> ConcurrencyLimiter:
    """Returns ``app.state.polls``."""
    return ConcurrencyLimiter(_POLLS_MAX, _too_many_polls_error)


def _too_many_polls_error() -> Problem:
    detail = "Too many status requests are waiting. Try again in a moment."
    return Problem(HTTPStatus.SERVICE_UNAVAILABLE, "unavailable", detail, "polls-waiting", RETRY_SECONDS)


@router.get(
    "/task/{task_id}/status",
    responses=error_responses(HTTPStatus.NOT_FOUND, HTTPStatus.UNPROCESSABLE_ENTITY, HTTPStatus.SERVICE_UNAVAILABLE),
)
async def status(
    request: Request,
    task_id: TaskId,
    services: ServicesOfApp,
    language: Annotated[
        LanguageField, Query(description="Translates the texts into `ko` or `en`. The default is the scan's language.")
    ] = None,
) -> TaskStatus:
    """Returns a scan's status, which is kept for an hour after its last change."""
    async with request.app.state.polls.acquire():
        record = await _get_record_or_404(services, task_id)
        if language:
            record = await translate_record(record, language, services.scans)
        return TaskStatus.model_validate(record)


@router.get(
    "/task/{task_id}/events",
    response_class=StreamingResponse,
    responses={
        200: DOCUMENTED_EVENT,
        204: {"description": "No event will follow the one in `Last-Event-ID`."},
        **error_responses(HTTPStatus.NOT_FOUND, HTTPStatus.SERVICE_UNAVAILABLE),
    },
)
async def events(
    request: Request, task_id: TaskId, services: ServicesOfApp, last_event_id: LastEventId = None
) -> Response:
    """Streams a scan's status as server-sent events named `progress`.

    The stream ends when the scan completes or fails. A client that reconnects, as browsers do, gets one more event when
    the reward is decided.
    """
    try:
        return await _open_stream(services, task_id, _parse_last_event_id(last_event_id))
    except (TooManyStreams, RedisError) as error:
        if request.headers.get("accept") == EventStream.media_type:
            # EventSource reconnects after a stream ends, but never after an error status.
            return Response(media_type=EventStream.media_type)
        if isinstance(error, RedisError):
            raise
        raise Problem(
            HTTPStatus.SERVICE_UNAVAILABLE,
            "too-many-streams",
            "Too many event streams are open. Poll the status instead, or try again in a moment.",
            retry_after_seconds=RETRY_SECONDS,
        ) from error


async def _open_stream(services: Services, task_id: str, seen_version: int) -> Response:
    """Streams the scan's progress after ``seen_version``. Raises ``TooManyStreams``."""
    # Watch before reading, so that no change is missed. A change in between arrives twice but is sent once.
    watch = services.hub.watch_scan(task_id)
    try:
        record = await _get_record_or_404(services, task_id)
        has_news = record.version > seen_version
        if record.is_settled and not has_news:
            services.hub.unwatch_scan(watch)
            return Response(status_code=HTTPStatus.NO_CONTENT)
        present = ScanChange(
            record.version, record.is_final and has_news, TaskStatus.model_validate(record).model_dump_json()
        )
    except BaseException:
        services.hub.unwatch_scan(watch)
        raise
    return EventStream(services.hub, watch, present, seen_version=seen_version)


async def _get_record_or_404(services: Services, task_id: str) -> Record:
    record = await services.scans.read(task_id)
    if record is None:
        raise Problem(
            HTTPStatus.NOT_FOUND,
            "unknown-task",
            "The scan does not exist or has expired. Scans are kept for an hour.",
        )
    return record


def _parse_last_event_id(last_event_id: str | None) -> int:
    """Returns the version in a Last-Event-ID header, or 0 if it is missing or invalid."""
    text = (last_event_id or "").strip()
    return int(text) if text.isascii() and text.isdigit() and len(text) < 10 else 0
