"""The stand-in's HTTP server: ``python -m lab.model.server``.

It serves ``POST /v1/chat/completions`` and ``GET /v1/models`` like an OpenAI-compatible endpoint, and accepts any
bearer key. It also serves ``GET /healthz``, and ``GET``, ``PUT`` and ``DELETE /control`` for tests (see
``control.Settings``).

A call takes a few milliseconds of CPU time and then only waits, so thousands can be in progress at once.
"""

import asyncio
import hashlib
import json
import os
from concurrent.futures import ThreadPoolExecutor

import uvicorn
from pydantic import ValidationError
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from lab.model.answers import VISION_SCHEMA, Categories, build_answer_content
from lab.model.chat import ChatRequest, build_completion_body
from lab.model.classifying import classify_picture, classify_url
from lab.model.control import Control, Fault, Settings

MODELS = ("stand-in-vision", "stand-in-answer")
"""``GET /v1/models`` lists these names, but the server accepts any name."""

_INVALID = "invalid_request_error"
REFUSALS = {
    Fault.ERROR_500: (500, "The server had an error.", "server_error", None),
    Fault.ERROR_429: (429, "Rate limit reached.", "requests", "rate_limit_exceeded"),
    Fault.ERROR_401: (401, "Incorrect API key provided.", _INVALID, "invalid_api_key"),
    Fault.ERROR_403: (403, "The project does not have access to the model.", _INVALID, "model_not_found"),
    Fault.ERROR_404: (404, "The model does not exist.", _INVALID, "model_not_found"),
    Fault.QUOTA: (429, "You exceeded your current quota.", "insufficient_quota", "insufficient_quota"),
    Fault.DOWNLOAD_TIMEOUT: (400, "Timeout while downloading the image.", _INVALID, "invalid_image_url"),
}
"""The faults that are answered immediately, with their status and the body's message, type and code."""

_HUGE_TEXT = "가" * (10 * 1024 * 1024 // len("가".encode()))
_REMEMBERED_PICTURES = 4096
_KEEP_ALIVE_SECONDS = 120
"""This is longer than any client keeps an idle connection. If the server closed first, the client's next request could
fail.
"""
_SHUTDOWN_SECONDS = 10


class Refusal(Exception):
    """Ends a request with an error in the API's format. ``param`` names the field, and ``code`` the reason."""

    def __init__(
        self, status: int, message: str, kind: str = _INVALID, code: str | None = None, param: str | None = None
    ) -> None:
        super().__init__(message)
        self.status = status
        self.body = {"error": {"message": message, "type": kind, "param": param, "code": code}}


class ModelServer:
    """The endpoints and their shared state: the test controls and a cache of classified pictures."""

    def __init__(self, settings: Settings) -> None:
        self.control = Control(settings)
        self._seen: dict[bytes, Categories] = {}
        # Decoding is CPU-bound, so more threads would only take CPU time from the event loop.
        self._decoder = ThreadPoolExecutor(max_workers=1)
        self._slot = asyncio.Lock()

    async def handle_chat_completion(self, request: Request) -> Response:
        """Answers one chat completion after the configured delay."""
        arrival = asyncio.get_running_loop().time()
        with self.control.track_in_flight():
            seconds, response = await self._prepare_response(request)
            if self.control.settings.has_one_slot:
                async with self._slot:
                    await asyncio.sleep(seconds)
            else:
                await asyncio.sleep(arrival + seconds - asyncio.get_running_loop().time())
            return response

    async def _prepare_response(self, request: Request) -> tuple[float, Response]:
        """Returns the call's delay and its response. The picture is released before the wait begins."""
        _check_api_key(request)
        call = ChatRequest.model_validate_json(await _read_body(request))
        seconds = self.control.settings.delay_seconds(call.schema_name)
        fault = self.control.record_call(call)
        if fault is Fault.HANG:
            # After the body, the only remaining event is the client's disconnect.
            await request.receive()
            raise Refusal(504, "The client has gone away.")
        if fault in REFUSALS:
            raise Refusal(*REFUSALS[fault])
        content = build_answer_content(
            call, await self._classify_picture(call), filler=_HUGE_TEXT if fault is Fault.HUGE else ""
        )
        content, finish_reason = _apply_fault(fault, call, content)
        body = build_completion_body(call, self.control.counters.calls.total(), content, finish_reason)
        if fault is Fault.UNKNOWN_FIELDS:
            body |= {"service_tier": "on_demand", "object": "chat", "created": None, "provider": {"name": "stand-in"}}
        response = JSONResponse(body)
        if fault is Fault.CLOSE_MID_BODY:
            # Content-Length still announces the whole body, so the server closes the connection.
            response.body = response.body[: len(response.body) // 2]
        return seconds, response

    async def _classify_picture(self, call: ChatRequest) -> Categories | None:
        """Returns the categories of the call's last picture, or None if the call is not a classification."""
        if not call.pictures:
            return ("미분류", "미분류") if call.schema_name == VISION_SCHEMA else None
        picture = call.pictures[-1]
        if isinstance(picture, str):
            return classify_url(picture)
        digest = hashlib.sha256(picture).digest()
        if digest not in self._seen:
            if len(self._seen) >= _REMEMBERED_PICTURES:
                self._seen.clear()
            categories = asyncio.get_running_loop().run_in_executor(self._decoder, classify_picture, picture)
            try:
                self._seen[digest] = await categories
            except ValueError as error:
                text = f"You uploaded an unsupported image. Please use png, jpeg, gif or webp. ({error})"
                raise Refusal(400, text, code="invalid_image_format") from error
        return self._seen[digest]

    async def handle_control(self, request: Request) -> Response:
        """Returns the settings and counters. PUT changes some settings first, and DELETE resets everything."""
        if request.method == "PUT":
            self.control.settings = self.control.settings.with_changes(await request.json())
        elif request.method == "DELETE":
            self.control.reset()
        return JSONResponse(self.control.report_state())

    async def error_response(self, request: Request, error: Exception) -> Response:
        """Converts an exception to an error response."""
        match error:
            case ValidationError():
                first = error.errors(include_url=False, include_input=False)[0]
                field = ".".join(map(str, first["loc"]))
                error = Refusal(400, f"Invalid {field or 'request'}: {first['msg']}", code=first["type"], param=field)
            case HTTPException():
                error = Refusal(error.status_code, f"{error.detail}: {request.method} {request.url.path}")
        assert isinstance(error, Refusal)
        is_busy = error.body["error"]["code"] == "rate_limit_exceeded"
        headers = {"Retry-After": str(self.control.settings.retry_after_seconds)} if is_busy else None
        return JSONResponse(error.body, error.status, headers)


def create_app(settings: Settings) -> Starlette:
    server = ModelServer(settings)
    return Starlette(
        routes=[
            Route("/v1/chat/completions", server.handle_chat_completion, methods=["POST"]),
            Route("/v1/models", list_models),
            Route("/control", server.handle_control, methods=["GET", "PUT", "DELETE"]),
            Route("/healthz", report_health),
        ],
        exception_handlers=dict.fromkeys((Refusal, ValidationError, HTTPException), server.error_response),
    )


async def list_models(request: Request) -> Response:
    _check_api_key(request)
    models = [{"id": name, "object": "model", "created": 0, "owned_by": "eco2-model-stand-in"} for name in MODELS]
    return JSONResponse({"object": "list", "data": models})


async def report_health(request: Request) -> Response:
    return JSONResponse({"status": "ok"})


def _apply_fault(fault: Fault | None, call: ChatRequest, content: str) -> tuple[str, str]:
    """Returns the answer's content and finish reason after applying the fault."""
    match fault:
        case Fault.NONSENSE:
            return '{"classification": "모의 모델의 고장난 답변', "stop"
        case Fault.CONTENT_FILTER:
            return "", "content_filter"
        case Fault.LENGTH if (call.max_completion_tokens or call.max_tokens) is None:
            return content[: len(content) // 2], "length"
        case Fault.UNKNOWN_FIELDS if call.answer_schema is not None:
            return json.dumps({**json.loads(content), "confidence": 0.9}, ensure_ascii=False), "eos"
        case _:
            return content, "stop"


def _check_api_key(request: Request) -> None:
    scheme, _, key = request.headers.get("authorization", "").partition(" ")
    if scheme.lower() != "bearer" or not key.strip():
        raise Refusal(401, "You didn't provide an API key.", code="invalid_api_key")


async def _read_body(request: Request) -> bytes:
    # request.body() would keep the bytes for as long as the request lasts.
    return b"".join([chunk async for chunk in request.stream()])


def main() -> None:
    defaults = Settings()
    settings = Settings(
        vision_seconds=float(os.environ.get("MODEL_VISION_SECONDS", defaults.vision_seconds)),
        answer_seconds=float(os.environ.get("MODEL_ANSWER_SECONDS", defaults.answer_seconds)),
    )
    uvicorn.run(
        create_app(settings),
        host=os.environ.get("MODEL_HOST", "0.0.0.0"),
        port=int(os.environ.get("MODEL_PORT", "8000")),
        access_log=False,
        backlog=4096,
        timeout_keep_alive=_KEEP_ALIVE_SECONDS,
        timeout_graceful_shutdown=_SHUTDOWN_SECONDS,
    )


if __name__ == "__main__":
    main()
