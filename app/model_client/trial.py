"""Checks scan-worker's model settings with a small call: ``python -m app.model_client.trial``.

It prints the cause and the fix of a problem, and then exits with 1.
"""

import base64
import socket
import ssl
import sys
from contextlib import closing
from io import BytesIO
from ipaddress import ip_address
from typing import Any, Literal

from PIL import Image
from pydantic import BaseModel, ConfigDict

from app.model_client.chat import Completion, ModelClient
from app.model_client.errors import CallFailed, Cause
from app.settings import ScanWorkerSettings

_LONGEST_SECONDS = 120
"""The timeout of each call, unless the worker's own is shorter. A local server first has to load its model."""
_SIDE = 448
_PICTURE_TOKENS = 12
"""A picture of this size adds at least 16 tokens to a prompt. Ollama's placeholder for a dropped one adds about 6."""
_QUESTION = 'Which colour is the left half of the picture, and which the right? Answer in JSON with "left" and "right".'

_Colour = Literal["red", "blue", "white", "black", "green", "yellow", "purple", "orange"]


class _Colours(BaseModel):
    model_config = ConfigDict(json_schema_extra={"additionalProperties": False})

    left: _Colour
    right: _Colour


_SHOWN = _Colours(left="yellow", right="purple")
"""A model that cannot see the picture is unlikely to guess this pair."""


class TrialFailed(Exception):
    """The message names the cause and the fix."""


def try_models(settings: ScanWorkerSettings) -> None:
    """Raises ``TrialFailed`` unless both models answer, and the vision model gets the picture."""
    client = ModelClient(
        base_url=str(settings.model_base_url),
        api_key=settings.model_api_key.get_secret_value(),
        timeout_seconds=min(settings.model_timeout_seconds, _LONGEST_SECONDS),
        request_fields=settings.model_request_fields,
    )

    def ask(variable: str, model: str, *pictures: dict[str, Any]) -> Completion:
        messages = [{"role": "user", "content": [*pictures, {"type": "text", "text": _QUESTION}]}]
        try:
            return client.request_completion(model=model, name="trial", messages=messages, answer=_Colours)
        except CallFailed as error:
            fix = _suggest_fix(error, variable, settings.model_base_url.host or "")
            raise TrialFailed(f"{variable}={model} failed: {error}. {fix}") from None

    with closing(client):
        seen = ask("MODEL_VISION", settings.model_vision, _build_picture())
        if seen.find_answer(_Colours) != _SHOWN:
            _check_token_counts(settings.model_vision, seen, ask("MODEL_VISION", settings.model_vision))
            _check_format(settings.model_vision, seen)
        if settings.model_answer != settings.model_vision:
            ask("MODEL_ANSWER", settings.model_answer)


def _build_picture() -> dict[str, Any]:
    picture = Image.new("RGB", (_SIDE, _SIDE), _SHOWN.right)
    picture.paste(_SHOWN.left, (0, 0, _SIDE // 2, _SIDE))
    jpeg = BytesIO()
    picture.save(jpeg, "JPEG")
    url = f"data:image/jpeg;base64,{base64.b64encode(jpeg.getvalue()).decode()}"
    return {"type": "image_url", "image_url": {"url": url, "detail": "low"}}


def _check_token_counts(model: str, with_picture: Completion, without: Completion) -> None:
    """Tells a weak model from one that never got the picture, by the size of the prompts."""
    tokens, text_tokens = with_picture.count_tokens("prompt"), without.count_tokens("prompt")
    if not (tokens and text_tokens):
        raise TrialFailed(
            f"MODEL_VISION={model} described the trial picture wrongly. The server reports no token counts, so it is "
            "unknown whether the model gets pictures. Check that it is a vision model."
        )
    if tokens - text_tokens < _PICTURE_TOKENS:
        raise TrialFailed(
            f"MODEL_VISION={model} ignores pictures, so it would invent its classifications. Choose a vision model."
        )


def _check_format(model: str, completion: Completion) -> None:
    if completion.find_documents():
        return
    if completion.is_truncated:
        raise TrialFailed(
            f"MODEL_VISION={model} reached its token limit before it had answered. In MODEL_REQUEST_FIELDS, raise "
            "max_tokens or lower reasoning_effort."
        )
    raise TrialFailed(f"MODEL_VISION={model} did not answer in JSON. Choose a model that supports structured output.")


def _suggest_fix(error: CallFailed, variable: str, host: str) -> str:
    match error.decision.cause:
        case Cause.UNREACHABLE | Cause.NOT_READY:
            return _suggest_connection_fix(error, host)
        case Cause.TIMEOUT:
            return "If the server is still loading the model, try again. If it is slow, raise MODEL_TIMEOUT_SECONDS."
        case Cause.KEY | Cause.PERMISSION:
            return "Check MODEL_API_KEY."
        case Cause.QUOTA:
            return "Add credit at the provider."
        case Cause.ADDRESS:
            return (
                f"Set {variable} to a name that the server lists, as `ollama list` does. "
                "Also check the path of MODEL_BASE_URL, which usually ends in /v1."
            )
        case Cause.REQUEST | Cause.FORMAT | Cause.INPUT:
            return f"Check MODEL_REQUEST_FIELDS, and that {variable} is a vision model. llama-server needs --mmproj."
        case Cause.BUSY:
            return "The server is busy or limits this key, so scans may wait."
    return "Check MODEL_BASE_URL, MODEL_REQUEST_FIELDS and the server's log."


def _suggest_connection_fix(error: CallFailed, host: str) -> str:
    if not isinstance(error.__cause__, OSError):
        return "The server is still loading, or its proxy cannot reach it. Scans wait until it is ready."
    if _is_loopback(host):
        return f"In a container, {host} is the container itself. In MODEL_BASE_URL, use host.docker.internal instead."
    if isinstance(error.__cause__, socket.gaierror):
        return f"The worker cannot resolve {host}. Correct MODEL_BASE_URL. For this machine, use host.docker.internal."
    if isinstance(error.__cause__, ssl.SSLError):
        return "Check the server's certificate. For a server without TLS, begin MODEL_BASE_URL with http://."
    return (
        f"Check that the server runs at {host} on the port in MODEL_BASE_URL, and that no firewall blocks it. "
        "Containers cannot reach a server that listens only on the loopback address: start Ollama with "
        "OLLAMA_HOST=0.0.0.0, or llama-server with --host 0.0.0.0."
    )


def _is_loopback(host: str) -> bool:
    try:
        address = ip_address(host.strip("[]"))
    except ValueError:
        return host == "localhost"
    return address.is_loopback or address.is_unspecified


def main() -> None:
    settings = ScanWorkerSettings()
    try:
        try_models(settings)
    except TrialFailed as failure:
        sys.stdout.write(f"{failure}\n")
        sys.exit(1)
    sys.stdout.write(f"the model {settings.model_vision} answers, and gets pictures\n")


if __name__ == "__main__":
    main()
