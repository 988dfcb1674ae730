"""Calls an OpenAI-compatible chat completions endpoint with structured output."""

import json
import logging
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from http.client import HTTPException
from typing import Annotated, Any, NamedTuple, TypeVar
from urllib.parse import SplitResult, parse_qsl, unquote, urlsplit

from opentelemetry.trace import SpanKind
from prometheus_client import Counter, Gauge
from pydantic import BaseModel, ConfigDict, Field, ValidationError

from app.model_client import errors
from app.model_client.complaint import SentRequest, read_provider_error
from app.model_client.content import find_json_objects, find_leading_object, get_content_text
from app.model_client.errors import MISCONFIGURATIONS, OUTAGES, Action, CallFailed, Cause
from app.model_client.transport import ConnectionLost, HttpTransport, encode_basic_auth
from app.runtime.caching import cache
from app.tracing import names
from app.tracing.spans import start_span

_CONNECT_SECONDS = 15
"""The timeout is generous, because a busy process may need several seconds to notice that it is connected."""
_ANSWER_BYTES = 1024 * 1024
"""The largest response that is read. A normal one has about 2 KB."""

_LONG_ANSWER_TOKENS = 4096
"""This is enough for the longest answer, and is also the output limit of some models."""

_TOKEN_LIMITS = ("max_tokens", "max_completion_tokens")
"""Ollama ignores the second name, and Mistral refuses it. OpenAI's reasoning models refuse the first."""
_ROUTE = "/chat/completions"

_WAITING_SECONDS = 300
"""A waiting scan retries within this time."""
_RESTART_SECONDS = 120
"""A server that is unreachable for less than this is probably restarting, which is no reason for an alert."""

_PROBE_MESSAGES = ({"role": "user", "content": 'Answer in JSON with {"ok": true}.'},)

_ALARMS = {cause: cause for cause in MISCONFIGURATIONS | OUTAGES}
_ALARMS |= {Cause.FORMAT: Cause.REQUEST, Cause.NOT_READY: Cause.UNREACHABLE}
"""The causes for which no call can succeed, and their labels in the metric."""

MISCONFIGURED = Gauge(
    "scan_model_misconfigured",
    "1 while the model's endpoint refuses all calls because of a configuration error, or stays unreachable, by cause.",
    ["cause"],
)
for _cause in _ALARMS.values():
    MISCONFIGURED.labels(_cause).set(0)
TOKENS = Counter(
    "scan_model_tokens",
    "Tokens that the model's endpoint has reported, including those of unusable answers.",
    ["model", "form", "kind"],
)

logger = logging.getLogger(__name__)

AnswerForm = TypeVar("AnswerForm", bound=BaseModel)
Message = dict[str, Any]
_Request = dict[str, Any]


class _TokenLimitRefused(Exception):
    """The endpoint rejects a request that it has just accepted without a token limit."""


class _Probe(BaseModel):
    model_config = ConfigDict(json_schema_extra={"additionalProperties": False})

    ok: bool


class _Message(BaseModel):
    content: Any = None
    refusal: Any = None
    reasoning_content: Any = None
    reasoning: Any = None


class _Choice(BaseModel):
    message: _Message
    finish_reason: Any = None


class Completion(BaseModel):
    """The response fields that are used. Other fields and non-standard values are tolerated."""

    choices: Annotated[list[_Choice], Field(min_length=1)]
    usage: Any = None

    @property
    def is_truncated(self) -> bool:
        return bool(self.choices[0].finish_reason == "length")

    def count_tokens(self, kind: str) -> int:
        """Returns the number of "prompt" or "completion" tokens, or 0 if the endpoint does not report it."""
        count = self.usage.get(f"{kind}_tokens") if isinstance(self.usage, dict) else None
        return count if isinstance(count, int) and 0 < count < 2**32 else 0

    def find_documents(self) -> list[str]:
        """Returns the JSON objects that may be the model's answer."""
        message = self.choices[0].message
        text = get_content_text(message.content)
        if self.is_truncated:
            # A model may repeat itself after a complete answer. An object further on may be only a draft.
            return find_leading_object(text)
        # A server that waits in vain for the end of the model's reasoning returns all output as reasoning.
        return find_json_objects(text.strip() or get_content_text(message.reasoning_content or message.reasoning))

    def find_answer(self, answer: type[AnswerForm]) -> AnswerForm | None:
        """Returns the model's answer, or None if it has none of this form. If it corrects itself, the last counts."""
        for document in reversed(self.find_documents()):
            with suppress(ValidationError):
                return answer.model_validate_json(document)
        return None

    def read_answer(self, answer: type[AnswerForm]) -> AnswerForm:
        """Validates the model's answer. An invalid one is retryable, because the model may do better next time."""
        if self.choices[0].message.refusal or self.choices[0].finish_reason == "content_filter":
            raise CallFailed(errors.FAIL, "it refuses to answer")
        if (found := self.find_answer(answer)) is not None:
            return found
        if self.is_truncated:
            raise CallFailed(errors.RETRY, "its output reached the token limit before the answer was complete")
        raise CallFailed(errors.RETRY, f"its answer is not the {answer.__name__} that was asked for")


class ModelClient:
    """One client for all threads of a process. ``timeout_seconds`` is the wall time of a whole call.

    ``request_fields`` are added to each request. They override the client's own fields, and None removes one.
    """

    def __init__(
        self, *, base_url: str, api_key: str, timeout_seconds: float, request_fields: Mapping[str, Any] | None = None
    ) -> None:
        url = _build_completions_url(base_url)
        self._endpoint = HttpTransport(url.geturl(), _build_request_headers(url, api_key), _CONNECT_SECONDS)
        self._secrets = _secrets_to_redact(url, api_key)
        self._timeout_seconds = timeout_seconds
        self._fields = dict(request_fields or {})
        self._alarm = _MisconfigurationAlarm()
        self._refused_formats: dict[tuple[str, str], int] = {}
        """How many of the response formats to skip, by model and form."""

    def close(self) -> None:
        self._endpoint.close()

    def complete(
        self, *, model: str, name: str, messages: Sequence[Message], answer: type[AnswerForm], probe: bool = False
    ) -> AnswerForm:
        """Asks for an answer of the given form; ``name`` names that form to the model.

        With ``probe``, the messages are sent only if the server has just responded to a probe. Raises ``CallFailed``.
        """
        # No trace context is sent, because the endpoint may belong to a third party.
        with start_span("ask the model", SpanKind.CLIENT, {names.STEP: name}) as traced:
            try:
                if probe:
                    self._probe_server(model)
                completion = self.request_completion(model=model, name=name, messages=messages, answer=answer)
                self._alarm.clear(model, has_fetched=bool(SentRequest(messages, "").picture_urls))
                answered = completion.read_answer(answer)
            except CallFailed as failure:
                traced.set_outcome(failure.decision.cause.value, is_fault=True)
                if failure.decision.cause in _ALARMS:
                    self._alarm.trigger(model, failure)
                raise
            traced.set_outcome("answered")
            return answered

    def request_completion(
        self, *, model: str, name: str, messages: Sequence[Message], answer: type[BaseModel]
    ) -> Completion:
        """Like ``complete``, but returns the whole response, whose answer may be invalid."""
        deadline = time.monotonic() + self._timeout_seconds
        request, completion = self._post_with_best_format(
            {"model": model, "messages": messages}, name, answer, deadline
        )
        may_say_more = self._fields.keys().isdisjoint(_TOKEN_LIMITS) and (
            completion.count_tokens("completion") < _LONG_ANSWER_TOKENS
        )
        if completion.is_truncated and may_say_more and completion.find_answer(answer) is None:
            return self._post_with_token_limit(request, name, deadline) or completion
        return completion

    def _probe_server(self, model: str) -> None:
        """Raises ``CallFailed`` if the server is down or busy.

        Through a proxy, a server that was down looks the same as one that the request has crashed. The probe tells
        them apart. It is a completion, because a gateway answers other routes itself.
        """
        deadline = time.monotonic() + self._timeout_seconds
        try:
            self._post_with_best_format({"model": model, "messages": _PROBE_MESSAGES}, "probe", _Probe, deadline)
        except CallFailed as failure:
            decision = errors.UNREACHABLE if failure.decision.cause is Cause.TIMEOUT else failure.decision
            # Any other error shows that the server is up. The built-in model, for example, refuses the probe's form.
            if decision.cause in (*OUTAGES, Cause.BUSY):
                raise CallFailed(decision._replace(action=Action.HOLD), failure.detail) from failure
        else:
            self._alarm.clear(model, has_fetched=False)

    def _post_with_token_limit(self, request: _Request, name: str, deadline: float) -> Completion | None:
        """Repeats a request, because without a limit, some endpoints stop after a few hundred tokens."""
        try:
            for limit in _TOKEN_LIMITS:
                with suppress(_TokenLimitRefused):
                    return self._post(request | {limit: _LONG_ANSWER_TOKENS}, name, deadline)
        except CallFailed as failure:
            if failure.decision.action is Action.WAIT:
                # The wait is not free, because the truncated answer is billed.
                raise CallFailed(failure.decision._replace(action=Action.INTERRUPT), failure.detail) from failure
            raise
        return None

    def _post_with_best_format(
        self, request: _Request, name: str, answer: type[BaseModel], deadline: float
    ) -> tuple[_Request, Completion]:
        """Asks for the schema, or else for any JSON object, or else for plain text. Returns the accepted request too.

        Later calls begin with the format that was accepted. The answer is validated in any case.
        """
        schema = {"name": name, "strict": True, "schema": _json_schema(answer)}
        formats = [{"type": "json_schema", "json_schema": schema}, {"type": "json_object"}, None]
        key = request["model"], name
        first = position = self._refused_formats.get(key, 0)
        while True:
            formatted = request | {"response_format": formats[position]}
            try:
                completion = self._post(formatted, name, deadline)
            except CallFailed as failure:
                position += 1
                if (
                    failure.decision.cause is not Cause.FORMAT
                    or position == len(formats)
                    or "response_format" in self._fields
                ):
                    raise
            else:
                if position > first:
                    self._refused_formats[key] = position
                    logger.warning("the model %s refuses the schema of %s, and is asked without it", *key)
                return formatted, completion

    def _post(self, request: _Request, name: str, deadline: float) -> Completion:
        """Sends one request. ``deadline`` is the deadline on the monotonic clock."""
        fields = {field: value for field, value in (request | self._fields).items() if value is not None}
        try:
            response, body = self._endpoint.post(
                json.dumps(fields, ensure_ascii=False).encode(), deadline, _ANSWER_BYTES + 1
            )
        except TimeoutError as error:
            raise CallFailed(errors.TIMED_OUT, f"no answer within {self._timeout_seconds:g} s") from error
        except ConnectionLost as error:
            raise CallFailed(errors.INTERRUPTED, f"the call failed: {error}") from error
        except OSError as error:
            raise CallFailed(errors.UNREACHABLE, f"the call failed: {error!r}") from error
        except (HTTPException, ValueError) as error:
            # The messages of these errors may contain headers and the URL.
            raise CallFailed(errors.RETRY, f"the call failed: {type(error).__name__}") from None
        if len(body) > _ANSWER_BYTES:
            raise CallFailed(errors.RETRY, f"its answer is longer than {_ANSWER_BYTES} bytes")
        sent = SentRequest(request["messages"], self._secrets, tuple(self._fields))
        complaint = read_provider_error(response.status, body, sent, response.getheader("Retry-After") or "")
        if complaint is not None:
            if request.keys() & _TOKEN_LIMITS and complaint.status in (400, 422):
                raise _TokenLimitRefused
            raise CallFailed(errors.decide(complaint), complaint.reason)
        completion = _parse_completion(body)
        for kind in ("prompt", "completion"):
            TOKENS.labels(request["model"], name, kind).inc(completion.count_tokens(kind))
        return completion


class _Refusal(NamedTuple):
    """A run of calls that have failed for the same cause, with the monotonic times of the first and the last."""

    cause: Cause
    first: float
    last: float

    @property
    def needs_alert(self) -> bool:
        return self.cause is not Cause.UNREACHABLE or self.last - self.first >= _RESTART_SECONDS


class _MisconfigurationAlarm:
    """Logs and counts a misconfiguration once, not for every scan."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._refusals: dict[str, _Refusal] = {}
        """The current refusal of each model, by its name."""

    def trigger(self, model: str, failure: CallFailed) -> None:
        cause = _ALARMS[failure.decision.cause]
        now = time.monotonic()
        with self._lock:
            before = self._refusals.get(model)
            is_known = before is not None and before.cause is cause
            first = before.first if before and is_known and now - before.last < _WAITING_SECONDS else now
            self._refusals[model] = _Refusal(cause, first, now)
            self._update_gauge()
        if not is_known:
            logger.error("the model %s cannot be used, and its scans wait: %s", model, failure)

    def clear(self, model: str, *, has_fetched: bool) -> None:
        """Clears the alarm. An alarm about image URLs stays while such scans wait, unless this call had a URL."""
        with self._lock:
            if model not in self._refusals:
                return
            cause, _, last = self._refusals[model]
            if cause is Cause.IMAGE_URL and not has_fetched and time.monotonic() - last < _WAITING_SECONDS:
                return
            del self._refusals[model]
            self._update_gauge()
        logger.info("the model %s answers again", model)

    def _update_gauge(self) -> None:
        present = {refusal.cause for refusal in self._refusals.values() if refusal.needs_alert}
        for cause in _ALARMS.values():
            MISCONFIGURED.labels(cause).set(cause in present)


def _build_completions_url(base_url: str) -> SplitResult:
    url = urlsplit(base_url)
    return url._replace(path=url.path.rstrip("/").removesuffix(_ROUTE) + _ROUTE)


def _build_request_headers(url: SplitResult, api_key: str) -> dict[str, str]:
    headers = {"Content-Type": "application/json", "Accept": "application/json", "User-Agent": "Eco2-Scans"}
    if api_key:
        headers["Authorization"] = f"Bearer {api_key}"
        # Azure is detected by the path and query, because a company's gateway may serve it under any hostname.
        if "/openai/deployments/" in url.path or "api-version=" in url.query:
            headers["api-key"] = api_key
    elif url.username is not None:
        headers["Authorization"] = encode_basic_auth(url)
    return headers


def _secrets_to_redact(url: SplitResult, api_key: str) -> str:
    """Returns the key and the parts of the URL that may contain one."""
    parts = (url.username or "", url.password or "", url.path.removesuffix(_ROUTE))
    return " ".join([api_key, *map(unquote, parts), *(value for _, value in parse_qsl(url.query))])


def _parse_completion(body: bytes) -> Completion:
    try:
        return Completion.model_validate_json(body)
    except ValidationError:
        raise CallFailed(errors.RETRY, "its answer is not a chat completion") from None


@cache
def _json_schema(answer: type[BaseModel]) -> dict[str, Any]:
    return answer.model_json_schema()
