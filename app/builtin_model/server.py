"""Serves the part of the chat-completions API that scan-worker uses. Model names and API keys are ignored."""

import base64
import json
import logging
import time
import uuid
from http import HTTPStatus
from typing import Any

from aiohttp import web
from prometheus_client import Counter, Gauge

from app import rules
from app.builtin_model import answers
from app.builtin_model.admission import Admission, Busy
from app.builtin_model.weights import REPOSITORY
from app.domain.problem import Problem
from app.photos.download import DownloadFailed
from app.photos.refusals import DecoderUnavailable

_REQUEST_BYTES = 4 * 1024 * 1024
"""A photo that the API has shrunk needs less than half of this limit in base64."""
_FORMS = "This model supports only scan-worker's response formats waste_classification and disposal_answer."

_OPEN = Gauge("builtin_model_photos_open", "Photos that are waiting or being processed.")
_PHOTOS = Counter("builtin_model_photos", "Calls with a photo, by outcome.", ["outcome"])
for _outcome in ("recognised", "unsure", "no_waste", "refused", "busy", "failed"):
    _PHOTOS.labels(_outcome)

logger = logging.getLogger(__name__)


def create_app(admission: Admission) -> web.Application:
    async def handle_chat_completion(request: web.Request) -> web.Response:
        try:
            asked = _parse_request(await request.read())
            if isinstance(asked, answers.Question):
                return _build_completion_response(answers.build_disposal_answer(asked))
        except (ValueError, RecursionError):
            return _build_error_response(HTTPStatus.BAD_REQUEST, "unsupported_value", _FORMS, "response_format")
        with _OPEN.track_inprogress():
            outcome, response = await _classify_request(admission, asked)
        _PHOTOS.labels(outcome).inc()
        return response

    app = web.Application(client_max_size=_REQUEST_BYTES)
    app.router.add_post("/v1/chat/completions", handle_chat_completion)
    return app


def _parse_request(body: bytes) -> answers.Question | bytes | str:
    """Returns a question, a picture's bytes or a picture's URL. Raises ``ValueError``."""
    match json.loads(body):
        case {
            "response_format": {"json_schema": {"name": "disposal_answer"}},
            "messages": [*_, {"content": str(document)}],
        }:
            return answers.Question.model_validate_json(document)
        case {
            "response_format": {"json_schema": {"name": "waste_classification"}},
            "messages": [*_, {"content": [{"image_url": {"url": str(url)}}, *_]}],
        }:
            return base64.b64decode(url.partition(",")[2]) if url.startswith("data:") else url
    raise ValueError("unknown response format")


async def _classify_request(admission: Admission, picture: bytes | str) -> tuple[str, web.Response]:
    """Returns the outcome for the metric, and the response."""
    try:
        seen = await admission.recognise_picture(picture)
    except Busy as busy:
        response = _build_error_response(HTTPStatus.TOO_MANY_REQUESTS, "rate_limit_exceeded", str(busy))
        response.headers["Retry-After"] = str(busy.retry_after_seconds)
        return "busy", response
    except DecoderUnavailable as error:
        return "failed", _build_error_response(HTTPStatus.SERVICE_UNAVAILABLE, "server_error", str(error))
    except DownloadFailed as failure:
        logger.info("download failed: %s", failure)
        status = HTTPStatus.BAD_GATEWAY if failure.may_pass else HTTPStatus.BAD_REQUEST
        return "refused", _build_error_response(status, "invalid_image_url", str(failure))
    except Problem as problem:
        return "refused", _build_error_response(HTTPStatus.BAD_REQUEST, "invalid_image", problem.detail)
    outcome = {None: "unsure", rules.UNKNOWN: "no_waste"}.get(seen.rule, "recognised")
    return outcome, _build_completion_response(answers.build_classification_answer(seen))


def _build_completion_response(answer: dict[str, Any]) -> web.Response:
    message = {"role": "assistant", "content": json.dumps(answer, ensure_ascii=False)}
    return web.json_response(
        {
            "id": f"chatcmpl-{uuid.uuid4().hex}",
            "object": "chat.completion",
            "created": int(time.time()),
            "model": REPOSITORY,
            "choices": [{"index": 0, "message": message, "finish_reason": "stop"}],
        }
    )


def _build_error_response(status: HTTPStatus, code: str, message: str, parameter: str = "messages") -> web.Response:
    error = {"message": message, "type": "invalid_request_error", "param": parameter, "code": code}
    return web.json_response({"error": error}, status=status)
