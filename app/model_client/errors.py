"""Classifies an endpoint's error: retry, wait, fix the configuration, or reject the photo.

Providers use status codes differently. A wrong key is a 401 at OpenAI and a 400 at Google. A 403 is a missing
permission at OpenAI, but may be a refused image at OpenRouter. In such cases the error's text decides. A 400 that
mentions neither the photo nor the configuration is retried.
"""

import math
import time
from email.utils import mktime_tz, parsedate_tz
from enum import StrEnum

from app.model_client.complaint import ProviderError

_BUSY_SECONDS = 15
"""How long a scan waits after a 429 without Retry-After, or while the server is unreachable."""

_REPAIR_SECONDS = 60
"""How long a scan waits between attempts while the configuration is wrong."""

_PHOTO_ERROR_STATUSES = frozenset({413, 415})
_BAD_REQUEST = frozenset({400, 412, 422})
_TRANSIENT = frozenset({408, 409, 425, 429})
"""Client errors that a retry may resolve."""
_BUSY = frozenset({429, 529})
_PROXY_CANNOT_CONNECT = frozenset({521, 522, 523, 525, 526, 530})
"""Cloudflare's statuses for a request that has not reached the server."""
_PROXY_GOT_NO_ANSWER = frozenset({502, 504, 520, 524})
"""The server behind the proxy was either down already, or has failed during the call."""


class Cause(StrEnum):
    """Why no call can succeed."""

    KEY = "key"
    QUOTA = "quota"
    PERMISSION = "permission"
    ADDRESS = "address"
    REQUEST = "request"
    IMAGE_URL = "image_url"
    UNREACHABLE = "unreachable"


_REMEDIES = {
    Cause.KEY: "the API key is not valid",
    Cause.QUOTA: "the account has no credit left",
    Cause.PERMISSION: "the API key may not use this model, or not from this region",
    Cause.ADDRESS: "the base URL or the model's name is wrong",
    Cause.REQUEST: "this model does not support pictures, structured output, or a field of the request",
    Cause.IMAGE_URL: "this model takes uploaded photos, but fetches no image_url",
    Cause.UNREACHABLE: "the server is unavailable",
}

_CAUSE_OF_STATUS = {401: Cause.KEY, 402: Cause.QUOTA, 403: Cause.PERMISSION}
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
        *("image inputs are not", "modality is not enabled", "instruction is not enabled"),
    ),
}
"""Error codes and lowercase phrases without punctuation. The first matching cause applies."""

_NO_URL_SUPPORT_PHRASES = ("urls are not currently supported", "must be a base64 encoded image")
_NO_VISION_PHRASES = ("image input is not supported", "this model is missing data required for image input")
"""llama.cpp and Ollama begin their 500 error like this for a model without vision."""

_CRASH_PHRASES = ("reset before headers", "runner has unexpectedly stopped", "enginecore encountered an issue")
"""Envoy (503), Ollama (500) and vLLM (500) report a dead model process with these words."""

_PHOTO_CODES = ("invalid_image", "image_parse_error", "invalid_base64", "content_filter", "content_policy")
_PHOTO_STEMS = ("image", "picture", "media type", "file uri", "filter", "safety", "moderation", "inappropriate")
_DOWNLOAD_STEMS = ("download", "fetch", "retrieve", "mime type")


class ModelUnavailable(Exception):
    """The call failed, timed out or returned an invalid answer. It may succeed later.

    ``retry_after_seconds`` is positive if the endpoint should not be called for that long. ``is_interrupted`` then
    says that the server may have started the call, so it may be billed, and may have caused the outage.
    """

    def __init__(self, detail: str, retry_after_seconds: float = 0, *, is_interrupted: bool = False) -> None:
        super().__init__(detail)
        self.retry_after_seconds = retry_after_seconds
        self.is_interrupted = is_interrupted


class ModelMisconfigured(ModelUnavailable):
    """The endpoint refuses every call until the configuration is fixed."""

    def __init__(self, cause: Cause, reason: str) -> None:
        super().__init__(f"{_REMEDIES[cause]} ({reason})", _REPAIR_SECONDS)
        self.cause = cause


class FormatRefused(ModelMisconfigured):
    """The endpoint refuses the request's ``response_format``, but may accept a simpler one."""

    def __init__(self, reason: str) -> None:
        super().__init__(Cause.REQUEST, reason)


class ModelUnreachable(ModelMisconfigured):
    """The server is stopped or restarting, or the base URL does not lead to it."""

    def __init__(self, reason: str, retry_after_seconds: float = 0, *, is_interrupted: bool = False) -> None:
        super().__init__(Cause.UNREACHABLE, reason)
        self.retry_after_seconds = retry_after_seconds or _BUSY_SECONDS
        self.is_interrupted = is_interrupted


class ModelNotReady(ModelUnreachable):
    """The server responds, but is overloaded or still loading its model."""


class ModelTimedOut(ModelUnavailable):
    """The server took the call, but did not answer in time."""


class ModelRejected(Exception):
    """The model refuses this photo or text; it would refuse it again."""


def read_error(complaint: ProviderError, retry_after: str | None) -> ModelUnavailable | ModelRejected:
    """Returns the exception for an endpoint's error."""
    told_seconds = _retry_after_seconds(retry_after or "")
    if _is_transient(complaint, told_seconds):
        return _build_retryable_error(complaint, told_seconds)
    if _is_photo_error(complaint):
        return ModelRejected(complaint.reason)
    if _is_format_error(complaint):
        return FormatRefused(complaint.reason)
    cause = _detect_misconfiguration(complaint)
    if cause is not None:
        return ModelMisconfigured(cause, complaint.reason)
    if complaint.status in _BAD_REQUEST and complaint.mentions(*_PHOTO_STEMS):
        return ModelRejected(complaint.reason)
    return _detect_outage(complaint, told_seconds) or _build_retryable_error(complaint, told_seconds)


def _detect_outage(complaint: ProviderError, told_seconds: float) -> ModelUnreachable | None:
    status = complaint.status
    # A proxy's error page may mention images, but never means the photo.
    is_html = complaint.message.lstrip().startswith("<")
    if status < 500 or (complaint.mentions(*_PHOTO_STEMS) and not is_html):
        return None
    if status in _PROXY_GOT_NO_ANSWER or complaint.has_phrase(*_CRASH_PHRASES):
        return ModelUnreachable(complaint.reason, told_seconds, is_interrupted=True)
    if status in _PROXY_CANNOT_CONNECT:
        return ModelUnreachable(complaint.reason, told_seconds)
    return ModelNotReady(complaint.reason) if status == 503 and not told_seconds else None


def _build_retryable_error(complaint: ProviderError, told_seconds: float) -> ModelUnavailable:
    if complaint.status in _BUSY:
        return ModelUnavailable(complaint.reason, told_seconds or _BUSY_SECONDS)
    is_refused = complaint.status in (*_TRANSIENT, 402, 503)
    return ModelUnavailable(complaint.reason, told_seconds, is_interrupted=told_seconds > 0 and not is_refused)


def _is_transient(complaint: ProviderError, told_seconds: float) -> bool:
    """Detects errors that only look permanent: a slow download, invalid JSON, or credit held by running calls."""
    return (
        complaint.message.lower().startswith("timeout while downloading")
        or "json_validate_failed" in complaint.codes
        or (complaint.status == 402 and told_seconds > 0)
    )


def _is_photo_error(complaint: ProviderError) -> bool:
    """Returns whether the error is about the photo, whatever else it says.

    The message of a failed download may quote the user's own server, so it must not be searched for other causes.
    """
    if complaint.status == 403:
        return complaint.mentions("flagged", "guardrail", "violates usage")
    if complaint.status in _BAD_REQUEST:
        is_download = bool(complaint.sent.picture_urls) and complaint.mentions(*_DOWNLOAD_STEMS)
        return is_download or any(code.startswith(_PHOTO_CODES) for code in complaint.codes)
    return complaint.status in _PHOTO_ERROR_STATUSES


def _is_format_error(complaint: ProviderError) -> bool:
    """llama.cpp and Ollama report a schema that they cannot compile with status 500, and OpenRouter with 404."""
    return complaint.status in (*_BAD_REQUEST, 404, 500, 501) and (
        complaint.parameter.startswith("response_format") or complaint.has_phrase(*_FORMAT_PHRASES)
    )


def _detect_misconfiguration(complaint: ProviderError) -> Cause | None:
    """Returns the configuration error that the complaint indicates, or None."""
    status = complaint.status
    if status >= 500:
        return Cause.REQUEST if complaint.message.lower().startswith(_NO_VISION_PHRASES) else None
    if status in _BAD_REQUEST:
        return _find_named_cause(complaint)
    if complaint.has_phrase(*_PHRASES[Cause.QUOTA]):
        return Cause.QUOTA
    if status == 404 and complaint.has_phrase(*_PHRASES[Cause.REQUEST]):
        return Cause.REQUEST
    return None if status in _TRANSIENT else _CAUSE_OF_STATUS.get(status, Cause.ADDRESS)


def _find_named_cause(complaint: ProviderError) -> Cause | None:
    if complaint.sent.picture_urls and complaint.has_phrase(*_NO_URL_SUPPORT_PHRASES):
        return Cause.IMAGE_URL
    for cause, phrases in _PHRASES.items():
        if complaint.has_phrase(*phrases):
            return cause
    added = complaint.sent.added_fields
    is_ours = complaint.parameter.startswith(("model", *added)) or complaint.has_phrase(*added)
    return Cause.REQUEST if is_ours else None


def _retry_after_seconds(header: str) -> float:
    """Returns the seconds in a Retry-After header, which may be a number or a date. Returns 0 if it is invalid."""
    try:
        date = parsedate_tz(header)
        seconds = mktime_tz(date) - time.time() if date else float(header)
    except (ValueError, OverflowError):
        return 0
    return max(0.0, seconds) if math.isfinite(seconds) else 0
