"""Converts every error response (status 400 or higher) into an RFC 9457 problem document."""

import logging
from collections.abc import Mapping
from http import HTTPStatus
from typing import Any

from fastapi import Request
from fastapi.exceptions import RequestValidationError
from fastapi.responses import JSONResponse
from pydantic import BaseModel, Field
from redis.exceptions import OutOfMemoryError, RedisError
from redis.sentinel import MasterNotFoundError
from starlette.exceptions import HTTPException

from app.domain.problem import Problem
from app.state.replicas import NotReplicated

logger = logging.getLogger(__name__)

MEDIA_TYPE = "application/problem+json"
RETRY_SECONDS = 2
"""The default Retry-After. Redis and the broker take seconds to recover, and a queue takes seconds to drain."""

_REDIS_ERROR_REASONS: Mapping[type, str] = {
    NotReplicated: "has no replica that confirmed the scan",
    MasterNotFoundError: "has no primary at the moment",
}
_QUOTED_CHARACTERS = 200
"""The longest part of a request that an error quotes."""


class FieldError(BaseModel):
    """An error in one part of a request."""

    location: str = Field(description="The part, for example `body.image_url` or `header.X-User-ID`.")
    message: str = Field(description="What is wrong with it.")


class ProblemDocument(BaseModel):
    """An error, as RFC 9457 describes it."""

    type: str = Field(description="The error code, after `urn:eco2:problem:`.", examples=["urn:eco2:problem:too-large"])
    title: str = Field(description="The name of the HTTP status.")
    status: int = Field(description="The HTTP status.")
    detail: str = Field(description="A description of the error, in English.")
    cause: str | None = Field(None, description="The specific cause, if the error code has several.")
    errors: list[FieldError] | None = Field(None, description="The parts of the request that are invalid.")


def build_problem_response(problem: Problem, headers: Mapping[str, str] | None = None) -> JSONResponse:
    document = ProblemDocument(
        type=f"urn:eco2:problem:{problem.name}",
        title=problem.status.phrase,
        status=problem.status,
        detail=problem.detail,
        cause=problem.cause,
        errors=problem.errors,
    )
    all_headers = dict(headers or {})
    if problem.retry_after_seconds is not None:
        all_headers["Retry-After"] = str(problem.retry_after_seconds)
    return JSONResponse(document.model_dump(exclude_none=True), problem.status, all_headers, media_type=MEDIA_TYPE)


def overloaded_error(detail: str, cause: str) -> Problem:
    """Returns a 429 problem. Accepted scans are unaffected, but new ones have to wait."""
    return Problem(HTTPStatus.TOO_MANY_REQUESTS, "overloaded", detail, cause, retry_after_seconds=RETRY_SECONDS)


def redis_unavailable_error(reason: str, cause: str | None = None) -> Problem:
    return Problem(
        HTTPStatus.SERVICE_UNAVAILABLE,
        "redis-unavailable",
        f"Redis {reason}. Try again in a moment.",
        cause,
        retry_after_seconds=RETRY_SECONDS,
    )


def error_responses(*statuses: HTTPStatus) -> dict[int | str, dict[str, Any]]:
    """Returns the OpenAPI ``responses`` for a route that may fail with these statuses."""
    schema = {"$ref": "#/components/schemas/ProblemDocument"}
    return {
        int(status): {"description": status.phrase, "content": {MEDIA_TYPE: {"schema": schema}}} for status in statuses
    }


async def _on_problem(_: Request, problem: Problem) -> JSONResponse:
    return build_problem_response(problem)


async def _on_http_error(request: Request, error: HTTPException) -> JSONResponse:
    status = HTTPStatus(error.status_code)
    name = status.phrase.lower().replace(" ", "-")
    headers = dict(error.headers or {})
    if "Allow" in headers:
        headers["Allow"] = _get_allowed_methods(request) or headers["Allow"]
    return build_problem_response(Problem(status, name, _error_detail(error.detail, request)), headers)


def _get_allowed_methods(request: Request) -> str:
    """Returns all documented methods of the path. The router would name only those of the first matching route."""
    return ", ".join(request.app.openapi()["paths"].get(request.scope["path"], ())).upper()


async def _on_redis_error(_: Request, error: RedisError) -> JSONResponse:
    if isinstance(error, OutOfMemoryError):
        return build_problem_response(overloaded_error("Redis is full. Try again in a moment.", "redis-full"))
    logger.warning("Redis: %r", error)
    reason = _REDIS_ERROR_REASONS.get(type(error), "is unavailable")
    return build_problem_response(redis_unavailable_error(reason, type(error).__name__))


async def _on_fault(request: Request, error: Exception) -> JSONResponse:
    logger.error("unhandled error in %s %s", request.method, request.scope["path"], exc_info=error)
    problem = Problem(HTTPStatus.INTERNAL_SERVER_ERROR, "internal-error", "Something went wrong on our side.")
    # uvicorn closes the connection after an exception. Without this header, the gateway would reuse it.
    return build_problem_response(problem, {"Connection": "close"})


def _error_detail(detail: str, request: Request) -> str:
    """Returns a full sentence for Starlette's own errors, whose detail is only the status phrase."""
    if detail in (HTTPStatus.NOT_FOUND.phrase, HTTPStatus.METHOD_NOT_ALLOWED.phrase):
        return f"There is nothing at {request.scope['path'][:_QUOTED_CHARACTERS]} for {request.method}. See /docs."
    return detail


async def _on_invalid(_: Request, error: RequestValidationError) -> JSONResponse:
    errors = [
        FieldError(location=".".join(str(part) for part in item["loc"]), message=str(item["msg"]))
        for item in error.errors()
    ]
    # An invalid header makes the request malformed (400). An invalid field makes it unprocessable (422).
    is_about_headers = all(item.location.startswith("header.") for item in errors)
    status = HTTPStatus.BAD_REQUEST if is_about_headers else HTTPStatus.UNPROCESSABLE_ENTITY
    wrong = "; ".join(f"{item.location}: {item.message}" for item in errors)
    detail = f"The request is invalid: {wrong}."
    return build_problem_response(Problem(status, "invalid-request", detail, errors=errors))


HANDLERS: dict[int | type[Exception], Any] = {
    Problem: _on_problem,
    HTTPException: _on_http_error,
    RequestValidationError: _on_invalid,
    RedisError: _on_redis_error,
    Exception: _on_fault,
}
"""These handlers turn all errors, including the framework's, into problem documents."""
