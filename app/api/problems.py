"""Errors as RFC 9457 problem documents. Nothing else than these leaves the API with a status of 400 or more."""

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

from app.problem import FieldError
from app.problem import Problem as Problem
from app.state.replicas import NotReplicated

logger = logging.getLogger(__name__)

MEDIA_TYPE = "application/problem+json"
RETRY_SECONDS = 2
"""When a client may try again: Redis and the broker take seconds to come back, and a queue seconds to drain."""

_TROUBLES: Mapping[type, str] = {
    NotReplicated: "has no replica that confirms the scan",
    MasterNotFoundError: "has no primary at the moment",
}
_QUOTED_CHARACTERS = 200
"""What is said back of a request."""


class ProblemDocument(BaseModel):
    """An error, as RFC 9457 describes it."""

    type: str = Field(description="The error code, after `urn:eco2:problem:`.", examples=["urn:eco2:problem:too-large"])
    title: str = Field(description="The name of the HTTP status.")
    status: int = Field(description="The HTTP status.")
    detail: str = Field(description="A sentence that says what is wrong.")
    cause: str | None = Field(None, description="Which of the causes of this error code it was.")
    errors: list[FieldError] | None = Field(None, description="The parts of the request that are invalid.")


def problem_response(problem: Problem, headers: Mapping[str, str] | None = None) -> JSONResponse:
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


def overloaded(detail: str, cause: str | None = None) -> Problem:
    """Too many scans wait or Redis is full: nothing is lost, new ones must wait."""
    return Problem(HTTPStatus.TOO_MANY_REQUESTS, "overloaded", detail, cause, retry_after_seconds=RETRY_SECONDS)


def redis_unavailable(trouble: str, cause: str | None = None) -> Problem:
    return Problem(
        HTTPStatus.SERVICE_UNAVAILABLE,
        "redis-unavailable",
        f"The store of scans (redis) {trouble}. Try again in a moment.",
        cause,
        retry_after_seconds=RETRY_SECONDS,
    )


def documented(*statuses: HTTPStatus) -> dict[int | str, dict[str, Any]]:
    """The ``responses`` of a route that may end in these problems."""
    schema = {"$ref": "#/components/schemas/ProblemDocument"}
    return {
        int(status): {"description": status.phrase, "content": {MEDIA_TYPE: {"schema": schema}}} for status in statuses
    }


async def _on_problem(_: Request, problem: Problem) -> JSONResponse:
    return problem_response(problem)


async def _on_http_error(request: Request, error: HTTPException) -> JSONResponse:
    status = HTTPStatus(error.status_code)
    name = status.phrase.lower().replace(" ", "-")
    headers = dict(error.headers or {})
    if "Allow" in headers:
        headers["Allow"] = _allowed(request) or headers["Allow"]
    return problem_response(Problem(status, name, _sentence(error.detail, request)), headers)


def _allowed(request: Request) -> str:
    """The documented methods of the path. The router names only those of the first route that has it."""
    return ", ".join(request.app.openapi()["paths"].get(request.scope["path"], ())).upper()


async def _on_redis_error(_: Request, error: RedisError) -> JSONResponse:
    if isinstance(error, OutOfMemoryError):
        return problem_response(overloaded("The store of scans is full. Try again in a moment.", "redis-full"))
    logger.warning("Redis: %r", error)
    trouble = _TROUBLES.get(type(error), "does not answer")
    return problem_response(redis_unavailable(trouble, type(error).__name__))


async def _on_fault(request: Request, error: Exception) -> JSONResponse:
    logger.error("a fault while answering %s %s", request.method, request.scope["path"], exc_info=error)
    problem = Problem(HTTPStatus.INTERNAL_SERVER_ERROR, "internal-error", "Something went wrong on our side.")
    # uvicorn closes the connection after a fault. Unless it is told, the gateway sends the next request over it.
    return problem_response(problem, {"Connection": "close"})


def _sentence(detail: str, request: Request) -> str:
    """Starlette's own errors have nothing but the status' phrase for a detail."""
    if detail in (HTTPStatus.NOT_FOUND.phrase, HTTPStatus.METHOD_NOT_ALLOWED.phrase):
        return f"There is nothing at {request.scope['path'][:_QUOTED_CHARACTERS]} for {request.method}. See /docs."
    return detail


async def _on_invalid(_: Request, error: RequestValidationError) -> JSONResponse:
    errors = [
        FieldError(location=".".join(str(part) for part in item["loc"]), message=str(item["msg"]))
        for item in error.errors()
    ]
    # A header is part of how the request is put together, a field part of what it says.
    is_about_headers = all(item.location.startswith("header.") for item in errors)
    status = HTTPStatus.BAD_REQUEST if is_about_headers else HTTPStatus.UNPROCESSABLE_ENTITY
    wrong = "; ".join(f"{item.location}: {item.message}" for item in errors)
    detail = f"The request is invalid: {wrong}."
    return problem_response(Problem(status, "invalid-request", detail, errors=errors))


HANDLERS: dict[int | type[Exception], Any] = {
    Problem: _on_problem,
    HTTPException: _on_http_error,
    RequestValidationError: _on_invalid,
    RedisError: _on_redis_error,
    Exception: _on_fault,
}
"""Turn every error of the app into a problem document, those of the framework included."""
