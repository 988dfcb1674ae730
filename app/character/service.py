"""The gRPC server of the Character service. It validates requests and maps errors to status codes."""

import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict
from datetime import UTC, datetime
from typing import Any

import grpc
from google.protobuf.json_format import MessageToDict
from opentelemetry.trace import SpanKind
from prometheus_client import Counter, Histogram
from pydantic import TypeAdapter, ValidationError
from sqlalchemy.exc import DataError, IntegrityError, SQLAlchemyError

from app.character import character_pb2, character_pb2_grpc
from app.character.catalogue.snapshot import Catalogue, NotLoaded
from app.character.client import ERASE_USER, GET_USER, GRANT_REWARD, RECORD_SCAN
from app.character.decisions import AnotherUsersTask, Decisions
from app.domain.rewards import RewardRequest
from app.domain.users import UserId
from app.events.my import User
from app.runtime.logs import current_task_id
from app.tracing import names
from app.tracing.spans import Span, start_span
from app.tracing.traceparent import KEY

logger = logging.getLogger(__name__)

CALLS = Counter("character_calls_total", "Calls, by method and gRPC status.", ["method", "code"])
DECISIONS = Counter(
    "character_decisions_total",
    "Decisions, by status and by whether the task had already been decided.",
    ["status", "repeated"],
)
SECONDS = Histogram(
    "character_grant_seconds",
    "Time that a call of GrantReward took.",
    buckets=(0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2, 5),
)

_USER_ID: TypeAdapter[str] = TypeAdapter(UserId)


class RequestRefused(Exception):
    """A request is refused with a gRPC status."""

    def __init__(self, code: grpc.StatusCode, details: str) -> None:
        super().__init__(details)
        self.code = code
        self.details = details


class CharacterService(character_pb2_grpc.CharacterServiceServicer):
    """Handles calls concurrently, in several threads."""

    def __init__(self, catalogue: Catalogue, decisions: Decisions, user: Callable[[str], User]) -> None:
        self._catalogue = catalogue
        self._decisions = decisions
        self._user = user

    def GrantReward(
        self, request: character_pb2.GrantRewardRequest, context: grpc.ServicerContext
    ) -> character_pb2.GrantRewardResponse:
        with SECONDS.time(), _handle_call(GRANT_REWARD, context) as traced:
            decision = self._decisions.decide(_parse_reward_request(request, traced), self._catalogue.snapshot)
            traced.set_outcome("REPEATED" if decision.is_repeated else grpc.StatusCode.OK.name)
        reward = decision.reward
        DECISIONS.labels(reward.status.value, str(decision.is_repeated).lower()).inc()
        fields: dict[str, Any] = asdict(reward) | {"status": reward.status.name}
        return character_pb2.GrantRewardResponse(**fields)

    def RecordScan(
        self, request: character_pb2.GrantRewardRequest, context: grpc.ServicerContext
    ) -> character_pb2.RecordScanResponse:
        with _handle_call(RECORD_SCAN, context) as traced:
            self._decisions.record_scan(_parse_reward_request(request, traced))
            traced.set_outcome(grpc.StatusCode.OK.name)
        return character_pb2.RecordScanResponse()

    def GetUser(
        self, request: character_pb2.GetUserRequest, context: grpc.ServicerContext
    ) -> character_pb2.GetUserResponse:
        with _handle_call(GET_USER, context) as traced:
            user = self._user(read_user_id(request))
            traced.set_outcome(grpc.StatusCode.OK.name)
        return character_pb2.GetUserResponse(**asdict(user))

    def EraseUser(
        self, request: character_pb2.EraseUserRequest, context: grpc.ServicerContext
    ) -> character_pb2.EraseUserResponse:
        with _handle_call(ERASE_USER, context) as traced:
            self._decisions.erase_user(read_user_id(request), _read_last_completion(request))
            traced.set_outcome(grpc.StatusCode.OK.name)
        return character_pb2.EraseUserResponse()


@contextmanager
def _handle_call(method: str, context: grpc.ServicerContext) -> Iterator[Span]:
    """Traces and counts a call, and converts errors in the block to gRPC statuses."""
    current_task_id.set(None)
    name = method.rpartition("/")[2]
    with start_span(method, SpanKind.SERVER, parent=dict(context.invocation_metadata() or ()).get(KEY)) as traced:
        try:
            if not context.is_active():
                # The call's deadline passed while it waited for a thread.
                raise RequestRefused(grpc.StatusCode.DEADLINE_EXCEEDED, "too late")
            yield traced
        except (RequestRefused, NotLoaded, AnotherUsersTask, SQLAlchemyError) as error:
            refusal = _error_to_refusal(error)
            CALLS.labels(name, refusal.code.name).inc()
            traced.set_outcome(refusal.code.name, is_fault=True)
            context.abort(refusal.code, refusal.details)
    CALLS.labels(name, grpc.StatusCode.OK.name).inc()


def _error_to_refusal(error: Exception) -> RequestRefused:
    match error:
        case RequestRefused():
            return error
        case NotLoaded():
            return RequestRefused(grpc.StatusCode.UNAVAILABLE, "the catalogue is not loaded yet")
        case AnotherUsersTask():
            return RequestRefused(grpc.StatusCode.INVALID_ARGUMENT, "the task has been decided for another user")
        case DataError() | IntegrityError():
            # A retry will not fix this, although the caller may still retry.
            # Log only the error's class, because its text quotes the row and the statement's values.
            logger.error("a decision cannot be stored: %s", type(error.orig).__name__)
            return RequestRefused(grpc.StatusCode.INTERNAL, "the decision cannot be stored")
        case _:
            # Log the driver's message, because SQLAlchemy's contains the statement and its values.
            cause = getattr(error, "orig", None) or type(error).__name__
            logger.warning("a call must be retried because the database is unavailable: %s", cause)
            return RequestRefused(grpc.StatusCode.UNAVAILABLE, "the database does not accept writes")


def _parse_reward_request(request: character_pb2.GrantRewardRequest, traced: Span) -> RewardRequest:
    scan = read_request(request)
    current_task_id.set(scan.task_id)
    traced.set_attributes({names.TASK_ID: scan.task_id})
    return scan


def read_request(request: character_pb2.GrantRewardRequest) -> RewardRequest:
    """Validates a request. Raises RequestRefused, whose details contain no user data."""
    document = MessageToDict(request, preserving_proto_field_name=True, always_print_fields_with_no_presence=True)
    try:
        return RewardRequest.model_validate({"classification": {"major_category": ""}} | document)
    except ValidationError as error:
        field = ".".join(map(str, error.errors()[0]["loc"]))
        raise RequestRefused(grpc.StatusCode.INVALID_ARGUMENT, f"{field} is malformed") from None


def read_user_id(request: character_pb2.GetUserRequest | character_pb2.EraseUserRequest) -> str:
    """Returns the validated user id. Raises RequestRefused."""
    try:
        return _USER_ID.validate_python(request.user_id)
    except ValidationError:
        raise RequestRefused(grpc.StatusCode.INVALID_ARGUMENT, "user_id is malformed") from None


def _read_last_completion(request: character_pb2.EraseUserRequest) -> datetime | None:
    try:
        return request.last_completed_at.ToDatetime(UTC) if request.HasField("last_completed_at") else None
    except ValueError:
        raise RequestRefused(grpc.StatusCode.INVALID_ARGUMENT, "last_completed_at is malformed") from None
