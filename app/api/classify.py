"""Accepts scan requests into the outbox. ``app/api/relay.py`` publishes them from there."""

import logging
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from typing import Annotated

from fastapi import APIRouter, Header, Request, Response
from opentelemetry.trace import SpanKind
from pydantic import BaseModel, Field

from app.api.language import AcceptLanguage, negotiate_language
from app.api.metrics import ACCEPTED, POST_ROUTE
from app.api.problems import error_responses, overloaded_error
from app.api.services import Services, ServicesOfApp
from app.api.uploads import DOCUMENTED_BODY
from app.domain.languages import Language
from app.domain.problem import Problem
from app.domain.users import UserIdOfHeader
from app.runtime.logs import current_task_id
from app.state.scans import KeyReused, OutboxFull, TooManyOpenScans, TooManyScansPerDay, UserLimits
from app.tracing import names, traceparent
from app.tracing.spans import current_traceparent, start_span

logger = logging.getLogger(__name__)

router = APIRouter()

_OPEN_SCAN_SECONDS = 5
"""Retry-After for a user with too many open scans. It is an estimate: a scan usually takes a few seconds."""

UserId = Annotated[
    UserIdOfHeader,
    Header(alias="X-User-ID", description="The user's id, in UTF-8. A gateway that checks tokens sets it."),
]
IdempotencyKey = Annotated[
    str | None,
    Header(
        alias="Idempotency-Key",
        pattern=r"^[\x21-\x7e]{1,255}$",
        description="Requests of one user with the same key and content return the same scan for one hour.",
    ),
]


class Accepted(BaseModel):
    """A scan that was accepted."""

    task_id: uuid.UUID = Field(description="The scan's id.")
    status_url: str = Field(description="The path of the scan's status.")
    events_url: str = Field(description="The path of the scan's event stream.")


@router.post(
    POST_ROUTE,
    status_code=HTTPStatus.ACCEPTED,
    openapi_extra={"requestBody": DOCUMENTED_BODY},
    responses=error_responses(
        HTTPStatus.BAD_REQUEST,
        HTTPStatus.REQUEST_TIMEOUT,
        HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
        HTTPStatus.UNSUPPORTED_MEDIA_TYPE,
        HTTPStatus.UNPROCESSABLE_ENTITY,
        HTTPStatus.TOO_MANY_REQUESTS,
        HTTPStatus.SERVICE_UNAVAILABLE,
    ),
)
async def classify(
    request: Request,
    response: Response,
    user: UserId,
    services: ServicesOfApp,
    key: IdempotencyKey = None,
    accepted: AcceptLanguage = None,
) -> Accepted:
    """Accepts a photo or an image URL, and queues a scan."""
    with start_span(f"POST {POST_ROUTE}", SpanKind.SERVER, parent=request.headers.get(traceparent.KEY)) as traced:
        try:
            task_id, outcome = await _accept_scan(request, services, user, key, negotiate_language(accepted))
        except Problem as problem:
            traced.set_outcome(problem.name, is_fault=problem.status >= HTTPStatus.INTERNAL_SERVER_ERROR)
            raise
        traced.set_attributes({names.TASK_ID: task_id})
        traced.set_outcome(outcome)
    status_url = f"/task/{task_id}/status"
    response.headers["Location"] = status_url
    return Accepted(task_id=uuid.UUID(task_id), status_url=status_url, events_url=f"/task/{task_id}/events")


async def _accept_scan(
    request: Request, services: Services, user: str, key: str | None, language: Language
) -> tuple[str, str]:
    """Returns the scan's id and the outcome, which is "accepted" or "repeated"."""
    if services.memory.is_full:
        raise overloaded_error("Redis is nearly full. Try again in a moment.", "redis-full")
    new_id = str(uuid.uuid4())
    with _convert_refusals_to_problems(services.scans.limits):
        # This early check avoids decoding the photo. Only ``accept`` is authoritative, because requests run
        # concurrently.
        await services.scans.check_limits(user, key)
        scan = await services.uploads.read(request, user, language)
        if scan.callback_url is not None:
            services.webhooks.check_webhook_url(scan.callback_url)
        task_id = await services.scans.accept(new_id, scan, key, traceparent=current_traceparent())
    if task_id != new_id:
        return task_id, "repeated"
    ACCEPTED.inc()
    current_task_id.set(task_id)
    logger.info("accepted")
    return task_id, "accepted"


@contextmanager
def _convert_refusals_to_problems(limits: UserLimits) -> Iterator[None]:
    try:
        yield
    except OutboxFull as error:
        raise overloaded_error("Too many scans or webhooks are waiting. Try again soon.", "outbox-full") from error
    except KeyReused as error:
        raise Problem(
            HTTPStatus.UNPROCESSABLE_ENTITY,
            "idempotency-key-reused",
            "This Idempotency-Key was already used with different content. Use a new key for a new scan.",
        ) from error
    except TooManyOpenScans as error:
        raise Problem(
            HTTPStatus.TOO_MANY_REQUESTS,
            "too-many-open-scans",
            f"You have reached the limit of open scans, which is {limits.open_scans}. Try again when one has ended.",
            retry_after_seconds=_OPEN_SCAN_SECONDS,
        ) from error
    except TooManyScansPerDay as error:
        raise Problem(
            HTTPStatus.TOO_MANY_REQUESTS,
            "too-many-scans-per-day",
            f"You have reached the limit of scans in 24 hours, which is {limits.scans_per_day}. "
            f"Try again in {error.wait_seconds} s.",
            retry_after_seconds=error.wait_seconds,
        ) from error
