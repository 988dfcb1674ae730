"""Turns an endpoint's error into a decision, by the first matching row of ``_TABLE``.

The status decides first. Providers use some statuses differently, though: a wrong key is a 401 at OpenAI and a 400 at
Google, and a 403 may be a missing permission or a refused image. In such cases the error's text decides.
An error that no row matches may concern one call or all of them, which the client finds out with a probe.

The probe can mislead. Scans fail if the server answers probes but no photos. If it never answers a prompt without a
photo, one error can make a scan wait for 50 minutes. If a model's replicas report crashes with an unknown error, one
photo can cause seven crashes instead of four.
"""

from collections.abc import Callable, Container
from enum import Enum, StrEnum, auto
from typing import NamedTuple

from app.model_client.complaint import ProviderError


class Action(Enum):
    """What a step does after a failed attempt. docs/reference/scan-lifecycle.md has the limits of each."""

    RETRY = auto()
    WAIT = auto()
    """The server has refused the call, which is therefore free."""
    HOLD = auto()
    """The step waits, and has not sent its call. If it was due to probe, it still is."""
    INTERRUPT = auto()
    """The step waits, and then probes. The server may have started the call, and the call may have crashed it."""
    FAIL = auto()


class Cause(StrEnum):
    KEY = auto()
    QUOTA = auto()
    PERMISSION = auto()
    ADDRESS = auto()
    REQUEST = auto()
    FORMAT = auto()
    """The endpoint refuses the request's ``response_format``, but may accept a simpler one."""
    IMAGE_URL = auto()
    UNREACHABLE = auto()
    NOT_READY = auto()
    """The server responds, but is overloaded or still loading its model."""
    BUSY = auto()
    TIMEOUT = auto()
    INPUT = auto()
    UNKNOWN_REFUSAL = auto()
    """The server calls the request invalid, so it has not started the call. The reason is not recognised."""
    UNKNOWN_ERROR = auto()
    """Any other response that is not recognised. The server may have started the call."""
    OTHER = auto()


class Decision(NamedTuple):
    action: Action
    cause: Cause
    delay_seconds: float = 0
    """The least time to wait. Retries have their own delays."""


RETRY = Decision(Action.RETRY, Cause.OTHER)
UNKNOWN_REFUSAL = Decision(Action.RETRY, Cause.UNKNOWN_REFUSAL)
UNKNOWN_ERROR = Decision(Action.RETRY, Cause.UNKNOWN_ERROR)
TIMED_OUT = Decision(Action.RETRY, Cause.TIMEOUT)
FAIL = Decision(Action.FAIL, Cause.INPUT)
BUSY = Decision(Action.WAIT, Cause.BUSY, 15)
UNREACHABLE = Decision(Action.WAIT, Cause.UNREACHABLE, 15)
INTERRUPTED = Decision(Action.INTERRUPT, Cause.UNREACHABLE, 15)
_NOT_READY = Decision(Action.WAIT, Cause.NOT_READY, 15)

MISCONFIGURATIONS = {
    Cause.KEY: "the API key is not valid",
    Cause.QUOTA: "the account has no credit left",
    Cause.PERMISSION: "the API key may not use this model, or not from this region",
    Cause.ADDRESS: "the base URL or the model's name is wrong",
    Cause.REQUEST: "this model does not support pictures, structured output, or a field of the request",
    Cause.FORMAT: "this model does not support pictures, structured output, or a field of the request",
    Cause.IMAGE_URL: "this model takes uploaded photos, but fetches no image_url",
}
OUTAGES = dict.fromkeys((Cause.UNREACHABLE, Cause.NOT_READY), "the server is unavailable")


class CallFailed(Exception):
    """A call has brought no usable answer. ``codes`` are those of the endpoint's error."""

    def __init__(self, decision: Decision, detail: str, codes: tuple[str, ...] = ()) -> None:
        summary = (MISCONFIGURATIONS | OUTAGES).get(decision.cause)
        super().__init__(f"{summary} ({detail})" if summary else detail)
        self.decision = decision
        self.detail = detail
        self.codes = codes


_FORMAT_PHRASES = (
    *("response_format", "response format", "response_schema", "json_schema", "json schema", "json mode"),
    *("json_object", "structured output", "structured outputs", "parse grammar"),
)
_PHRASES = {
    Cause.QUOTA: (
        *("insufficient_quota", "billing_hard_limit_reached", "billing_not_active", "insufficient balance"),
        *("credit balance", "credit is too low", "available credits", "insufficient credits", "api usage limits"),
    ),
    Cause.KEY: ("api key", "invalid_api_key", "authentication_error", "authorization header"),
    Cause.PERMISSION: (
        *("failed_precondition", "location is not supported", "model_terms_required"),
        *("organization_restricted", "organization has been disabled"),
    ),
    Cause.ADDRESS: (
        *("model_not_found", "model_decommissioned", "unknown_model", "invalid_model", "invalid model"),
        *("model not found", "model not exist", "not a valid model", "unexpected model name", "no models loaded"),
        *("unexpected endpoint", "not available on this endpoint", "api version", "sent to https port"),
    ),
    Cause.REQUEST: (
        *_FORMAT_PHRASES,
        *("operationnotsupported", "unknown variant image_url", "content must be a string"),
        *("only supported by certain models", "not a multimodal model", "at most 0 image", "support image input"),
        *("support image inputs", "not support images", "not support vision", "image input is not"),
        *("image inputs are not", "modality is not enabled", "instruction is not enabled", "not support multimodal"),
    ),
}
"""Error codes and lowercase phrases without punctuation."""

_NO_URL_SUPPORT_PHRASES = ("urls are not currently supported", "must be a base64 encoded image")
_NO_VISION_PHRASES = ("image input is not supported", "this model is missing data required for image input")
"""llama.cpp and Ollama begin their 500 error like this for a model without vision."""
_CRASH_PHRASES = (
    "reset before headers",
    "enginecore encountered an issue",
    "runner has unexpectedly stopped",
    "encountered while running the model",
)
"""Envoy, vLLM and Ollama report with these words that the model's process died during the call. A probe cannot show
this, because it may reach another replica or a restarted process."""
_PHOTO_CODES = ("invalid_image", "image_parse_error", "invalid_base64", "content_filter", "content_policy")
_PHOTO_STEMS = ("image", "picture", "media type", "file uri", "filter", "safety", "moderation", "inappropriate")
_DOWNLOAD_STEMS = ("download", "fetch", "retrieve", "mime type")


def _has_no_runner(error: ProviderError) -> bool:
    """Ollama's model process died before the call could start. Until Ollama notices, its health check fails."""
    is_unhealthy = error.message.startswith(("connection refused", "health resp:"))
    return is_unhealthy or error.has_phrase("process no longer running", "process has terminated")


def _only_looks_permanent(error: ProviderError) -> bool:
    return error.message.lower().startswith("timeout while downloading") or "json_validate_failed" in error.codes


def _is_about_photo(error: ProviderError) -> bool:
    """The message of a failed download may quote the user's own server, so it must not be searched for other causes."""
    is_download = bool(error.sent.picture_urls) and error.mentions(*_DOWNLOAD_STEMS)
    return is_download or any(code.startswith(_PHOTO_CODES) for code in error.codes)


def _is_about_format(error: ProviderError) -> bool:
    return error.parameter.startswith("response_format") or error.has_phrase(*_FORMAT_PHRASES)


def _is_about_urls(error: ProviderError) -> bool:
    return bool(error.sent.picture_urls) and error.has_phrase(*_NO_URL_SUPPORT_PHRASES)


def _is_about_settings(error: ProviderError) -> bool:
    added = error.sent.added_fields
    return error.parameter.startswith(("model", *added)) or error.has_phrase(*added)


def _has_retry_after(error: ProviderError) -> bool:
    return error.retry_after_seconds > 0


def _says(*phrases: str) -> Callable[[ProviderError], bool]:
    return lambda error: error.has_phrase(*phrases)


def _await_repair(cause: Cause) -> Decision:
    return Decision(Action.WAIT, cause, 60)


class _Row(NamedTuple):
    statuses: Container[int]
    decision: Decision
    applies: Callable[[ProviderError], bool] = lambda _: True


_BAD_REQUEST = (400, 412, 422)
_4XX = range(400, 500)
_5XX = range(500, 600)

_TABLE = (
    # The built-in model reports with this code that the picture's own server has failed.
    _Row({502}, RETRY, lambda error: "invalid_image_url" in error.codes),
    # A proxy got no answer. The server behind it was either down already, or has failed during the call.
    _Row({502, 504, 520, 524}, INTERRUPTED),
    _Row(_5XX, INTERRUPTED, _says(*_CRASH_PHRASES)),
    _Row(_5XX, UNREACHABLE, _has_no_runner),
    # A proxy, such as Cloudflare, has not passed the request on.
    _Row({407, 521, 522, 523, 525, 526, 530}, UNREACHABLE),
    # With 402, running calls hold the remaining credit.
    _Row({402, 503}, BUSY, _has_retry_after),
    _Row({503}, _NOT_READY),
    _Row(_BAD_REQUEST, RETRY, _only_looks_permanent),
    _Row({413, 415}, FAIL),
    _Row({403}, FAIL, lambda error: error.mentions("flagged", "guardrail", "violates usage")),
    _Row(_BAD_REQUEST, FAIL, _is_about_photo),
    # llama.cpp and Ollama report a schema that they cannot compile with 500, and OpenRouter with 404.
    _Row({*_BAD_REQUEST, 404, 500, 501}, _await_repair(Cause.FORMAT), _is_about_format),
    _Row(_5XX, _await_repair(Cause.REQUEST), lambda error: error.message.lower().startswith(_NO_VISION_PHRASES)),
    _Row(_BAD_REQUEST, _await_repair(Cause.IMAGE_URL), _is_about_urls),
    _Row(_4XX, _await_repair(Cause.QUOTA), _says(*_PHRASES[Cause.QUOTA])),
    _Row(_BAD_REQUEST, _await_repair(Cause.KEY), _says(*_PHRASES[Cause.KEY])),
    _Row(_BAD_REQUEST, _await_repair(Cause.PERMISSION), _says(*_PHRASES[Cause.PERMISSION])),
    _Row(_BAD_REQUEST, _await_repair(Cause.ADDRESS), _says(*_PHRASES[Cause.ADDRESS])),
    _Row({*_BAD_REQUEST, 404}, _await_repair(Cause.REQUEST), _says(*_PHRASES[Cause.REQUEST])),
    _Row(_BAD_REQUEST, _await_repair(Cause.REQUEST), _is_about_settings),
    _Row(_BAD_REQUEST, FAIL, lambda error: error.mentions(*_PHOTO_STEMS)),
    _Row({401}, _await_repair(Cause.KEY)),
    _Row({402}, _await_repair(Cause.QUOTA)),
    _Row({403}, _await_repair(Cause.PERMISSION)),
    _Row({*range(300, 400), 404, 405, 410, 421, 426}, _await_repair(Cause.ADDRESS)),
    _Row({429, 529}, BUSY),
    _Row({*_BAD_REQUEST, *_5XX}, BUSY._replace(action=Action.INTERRUPT), _has_retry_after),
    _Row(_4XX, _NOT_READY, _has_retry_after),
    _Row({400, 422}, UNKNOWN_REFUSAL),
)


def decide(error: ProviderError) -> Decision:
    """Returns the decision for an error. Retry-After sets the delay, unless the configuration has to be fixed."""
    matches = (row.decision for row in _TABLE if error.status in row.statuses and row.applies(error))
    decision = next(matches, UNKNOWN_ERROR)
    if decision.delay_seconds and _has_retry_after(error) and decision.cause not in MISCONFIGURATIONS:
        return decision._replace(delay_seconds=error.retry_after_seconds)
    return decision
