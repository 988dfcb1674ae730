"""A scripted endpoint for tests of the model client, and its responses."""

import json
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

from pydantic import BaseModel

from app.model_client.chat import ModelClient

Json = dict[str, Any]
Response = tuple[int, Json]
HELLO = '{"text": "hello"}'


class Reply(BaseModel):
    text: str


class Endpoint:
    """Replaces the transport. ``respond`` maps a request to its response."""

    respond: Callable[[Json], Response]

    def __init__(self) -> None:
        self.requests: list[Json] = []
        self.deadlines: list[float] = []

    def post(self, document: bytes, deadline: float, _: int) -> tuple[Any, bytes]:
        self.deadlines.append(deadline)
        self.requests.append(json.loads(document))
        status, body = self.respond(self.requests[-1])
        return SimpleNamespace(status=status, getheader=lambda _: None), json.dumps(body).encode()

    def close(self) -> None: ...

    def always(self, response: Response | Exception) -> None:
        def respond(_: Json) -> Response:
            if isinstance(response, Exception):
                raise response
            return response

        self.respond = respond


def answer(content: str | None, end: str = "stop", usage: object = None, **message: str) -> Response:
    return 200, {"choices": [{"message": {"content": content, **message}, "finish_reason": end}], "usage": usage}


def refusal(status: int, message: str, **fields: str) -> Response:
    return status, {"error": {"message": message, **fields}}


def connect(**fields: object) -> ModelClient:
    return ModelClient(base_url="http://model/v1", api_key="", timeout_seconds=30, request_fields=fields)
