"""What has become of a scan: its status, and its events as they happen."""

from http import HTTPStatus
from typing import Annotated, Any
from uuid import UUID

from fastapi import APIRouter, Header, Path, Request
from pydantic import BaseModel, ConfigDict, Field
from redis.exceptions import RedisError
from starlette.responses import Response, StreamingResponse

from app.api.event_stream import DOCUMENTED_EVENT, EventStream
from app.api.hub import Change, TooManyStreams
from app.api.problems import RETRY_SECONDS, Problem, documented
from app.api.services import Services, ServicesOfApp
from app.api.shedding import Places
from app.state.record import Record, Status, Step

router = APIRouter()

_POLLS_MAX = 8
"""Requests for a status that are worked on at a time. While scans are late, their clients ask hundreds of times a
second: all at once they would take Redis' connections and the event loop from those who bring new scans."""

TaskId = Annotated[str, Path(description="The `task_id` of an accepted scan.", json_schema_extra={"format": "uuid"})]
LastEventId = Annotated[
    str | None, Header(alias="Last-Event-ID", description="The id of the last event that the client has received.")
]


class TaskStatus(BaseModel):
    """The state of a scan."""

    model_config = ConfigDict(from_attributes=True)

    task_id: UUID = Field(description="The id of the scan.")
    status: Status = Field(description="`completed` and `failed` are final.")
    step: Step = Field(description="The step that the scan has reached.")
    progress: int = Field(description="How much is done, in per cent. It never decreases.")
    partial_result: dict[str, Any] | None = Field(
        description="What the model has recognised, before the answer is there."
    )
    result: dict[str, Any] | None = Field(description="The answer of a completed scan.")
    error: dict[str, Any] | None = Field(description="Why the scan has failed: a `code` and a `message`.")
    waiting: dict[str, Any] | None = Field(description="Why the scan waits for the model: a `code` and a `message`.")


def places_of_polls() -> Places:
    """For ``app.state.polls``."""
    return Places(_POLLS_MAX, _too_many_polls)


def _too_many_polls() -> Problem:
    detail = "Too many clients ask for a status at this moment. Try again in a moment."
    return Problem(HTTPStatus.SERVICE_UNAVAILABLE, "unavailable", detail, "polls-waiting", RETRY_SECONDS)


@router.get("/task/{task_id}/status", responses=documented(HTTPStatus.NOT_FOUND, HTTPStatus.SERVICE_UNAVAILABLE))
async def status(request: Request, task_id: TaskId, services: ServicesOfApp) -> TaskStatus:
    """The state of a scan. It is kept for an hour after its last change."""
    async with request.app.state.polls.taken():
        return TaskStatus.model_validate(await _known(services, task_id))


@router.get(
    "/task/{task_id}/events",
    response_class=StreamingResponse,
    responses={
        200: DOCUMENTED_EVENT,
        204: {"description": "No event will follow the one in `Last-Event-ID`."},
        **documented(HTTPStatus.NOT_FOUND, HTTPStatus.SERVICE_UNAVAILABLE),
    },
)
async def events(
    request: Request, task_id: TaskId, services: ServicesOfApp, last_event_id: LastEventId = None
) -> Response:
    """The changes of a scan as server-sent events named `progress`. The data of each event is the scan's status.

    The stream ends when the scan is completed or has failed. A client that connects again, as browsers do, gets one
    more event when the reward is decided.
    """
    try:
        return await _stream(services, task_id, _version(last_event_id))
    except (TooManyStreams, RedisError) as error:
        if request.headers.get("accept") == EventStream.media_type:
            # A browser comes back by itself after the end of a stream, and never after an error.
            return Response(media_type=EventStream.media_type)
        if isinstance(error, RedisError):
            raise
        raise Problem(
            HTTPStatus.SERVICE_UNAVAILABLE,
            "too-many-streams",
            "Too many event streams are open. Ask for the status instead, or try again in a moment.",
            retry_after_seconds=RETRY_SECONDS,
        ) from error


async def _stream(services: Services, task_id: str, seen_version: int) -> Response:
    """Raises ``TooManyStreams``."""
    # First the watch, then the state: a change in between comes twice and is told once.
    watch = services.hub.watch(task_id)
    try:
        record = await _known(services, task_id)
        has_news = record.version > seen_version
        if record.is_settled and not has_news:
            services.hub.forget(watch)
            return Response(status_code=HTTPStatus.NO_CONTENT)
        present = Change(
            record.version, record.is_final and has_news, TaskStatus.model_validate(record).model_dump_json()
        )
    except BaseException:
        services.hub.forget(watch)
        raise
    return EventStream(services.hub, watch, present, seen_version=seen_version)


async def _known(services: Services, task_id: str) -> Record:
    record = await services.scans.read(task_id)
    if record is None:
        raise Problem(
            HTTPStatus.NOT_FOUND,
            "unknown-task",
            "There is no such scan, or no longer: scans are remembered for an hour.",
        )
    return record


def _version(last_event_id: str | None) -> int:
    """0 for what is none of our ids."""
    text = (last_event_id or "").strip()
    return int(text) if text.isascii() and text.isdigit() and len(text) < 10 else 0
