"""Calls an OpenAI-compatible chat completions endpoint with structured output."""

import json
import logging
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from http.client import HTTPException
from typing import Annotated, Any, TypeVar
from urllib.parse import SplitResult, parse_qsl, unquote, urlsplit

from opentelemetry.trace import SpanKind
from prometheus_client import Counter
from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, ValidationError

from app.model_client import errors
from app.model_client.availability import Availability
from app.model_client.complaint import SentRequest, read_provider_error
from app.model_client.content import find_json_objects, find_leading_object, get_content_text
from app.model_client.errors import OUTAGES, Action, CallFailed, Cause, Decision
from app.model_client.hold import Holds
from app.model_client.transport import ConnectionLost, HttpTransport, encode_basic_auth
from app.runtime.caching import cache
from app.runtime.logs import current_task_id
from app.tracing import names
from app.tracing.spans import start_span

_CONNECT_SECONDS = 15
"""The timeout is generous, because a busy process may need several seconds to notice that it is connected."""
_OUTPUT_KEYS = (b'"content":', b'"output":', b'"usage":')
_ANSWER_BYTES = 1024 * 1024
"""The largest response that is read. A normal one has about 2 KB."""

_LONG_ANSWER_TOKENS = 4096
"""This is enough for the longest answer, and is also the output limit of some models."""

_TOKEN_LIMITS = ("max_tokens", "max_completion_tokens")
"""Ollama ignores the second name, and Mistral refuses it. OpenAI's reasoning models refuse the first."""
_ROUTE = "/chat/completions"

_PROBE_MESSAGES = ({"role": "user", "content": 'Answer in JSON with {"ok": true}.'},)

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
    message: Annotated[_Message, BeforeValidator(lambda message: message or {})] = _Message()
    """A provider's filter may remove the whole message."""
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
        if self.choices[0].message.refusal or str(self.choices[0].finish_reason).startswith("content_filter"):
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
        self._availability = Availability()
        self._holds = Holds()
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
                with self._holds.admit((model, name), current_task_id.get()):
                    completion = self._request_with_probes(model, name, messages, answer, probe)
                self._availability.record_answer(model, has_fetched=bool(SentRequest(messages, "").picture_urls))
                answered = completion.read_answer(answer)
            except CallFailed as failure:
                traced.set_outcome(failure.decision.cause.value, is_fault=True)
                self._availability.record_failure(model, failure)
                raise
            traced.set_outcome("answered")
            return answered

    def raise_if_held(self, *, model: str, name: str) -> None:
        """Raises ``CallFailed`` if ``complete`` would hold the call back, so that its messages need not be built."""
        try:
            self._holds.raise_if_held((model, name))
        except CallFailed as failure:
            self._availability.record_failure(model, failure)
            raise

    def request_completion(
        self, *, model: str, name: str, messages: Sequence[Message], answer: type[BaseModel]
    ) -> Completion:
        """Like ``complete``, but sends no probes, and returns the whole response, whose answer may be invalid."""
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

    def _request_with_probes(
        self, model: str, name: str, messages: Sequence[Message], answer: type[BaseModel], probes_first: bool
    ) -> Completion:
        """Makes the call. If it gets an unknown error, a probe shows whether the server answers anybody."""
        # A step's lease has room for two timeouts, so two probes have to share one.
        deadline = time.monotonic() + 2 * self._timeout_seconds
        if probes_first and (probe := self._probe(model, deadline)) and (outage := _find_outage(probe)):
            raise CallFailed(outage._replace(action=Action.HOLD), probe.detail) from probe
        try:
            return self.request_completion(model=model, name=name, messages=messages, answer=answer)
        except CallFailed as failure:
            is_unknown = failure.decision in (errors.UNKNOWN_ERROR, errors.UNKNOWN_REFUSAL)
            if is_unknown and (probe := self._probe(model, deadline)) and (wait := _decide_wait(failure, probe)):
                raise CallFailed(wait, failure.detail) from failure
            raise

    def _probe(self, model: str, deadline: float) -> CallFailed | None:
        """Sends a prompt without any of the scan's data. Returns its failure, or None if the server has answered.

        The probe is a completion, because a gateway answers other routes itself.
        """
        deadline = min(deadline, time.monotonic() + self._timeout_seconds)
        try:
            self._post_with_best_format({"model": model, "messages": _PROBE_MESSAGES}, "probe", _Probe, deadline)
        except CallFailed as failure:
            return failure
        self._availability.clear_alarm(model, has_fetched=False)
        return None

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
        merged = request | {"stream": False} | self._fields  # Some gateways stream by default.
        fields = {field: value for field, value in merged.items() if value is not None}
        self._holds.count_request()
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
            raise CallFailed(errors.UNKNOWN_ERROR, f"the call failed: {type(error).__name__}") from None
        if len(body) > _ANSWER_BYTES:
            raise CallFailed(errors.RETRY, f"its answer is longer than {_ANSWER_BYTES} bytes")
        sent = SentRequest(request["messages"], self._secrets, tuple(self._fields))
        complaint = read_provider_error(response.status, body, sent, response.getheader("Retry-After") or "")
        if complaint is not None:
            if request.keys() & _TOKEN_LIMITS and complaint.status in (400, 422):
                raise _TokenLimitRefused
            raise CallFailed(errors.decide(complaint), complaint.reason, complaint.codes)
        completion = _parse_completion(body)
        for kind in ("prompt", "completion"):
            TOKENS.labels(request["model"], name, kind).inc(completion.count_tokens(kind))
        return completion


def _find_outage(probe: CallFailed) -> Decision | None:
    """Returns how to wait if a probe's failure shows that the server is down or busy.

    A refusal shows that it is up. The built-in model, for example, refuses the probe's form.
    """
    if probe.decision.cause in (Cause.TIMEOUT, Cause.UNKNOWN_ERROR):
        return errors.UNREACHABLE
    return probe.decision if probe.decision.cause in (*OUTAGES, Cause.BUSY) else None


def _decide_wait(call: CallFailed, probe: CallFailed) -> Decision | None:
    """Returns how to wait after a call's unknown error, or None if the probe's failure shows no outage."""
    if call.decision == probe.decision == errors.UNKNOWN_REFUSAL and call.codes == probe.codes:
        return errors.UNREACHABLE
    # The call may have been billed, and may have caused the outage.
    return outage._replace(action=Action.INTERRUPT) if (outage := _find_outage(probe)) else None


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
    """Parses a successful response. Unparsable output is no outage: it may be billed, and so would every probe."""
    try:
        return Completion.model_validate_json(body)
    except ValidationError as error:
        # The error's own text would quote the body.
        first = error.errors()[0]
        problem = " ".join(map(str, (*first["loc"], first["msg"])))
        if body.startswith((b"data:", b"event:")):
            problem = "it is an event stream"
        # An empty body, a gateway's web page and its error in JSON are not a model's output.
        has_output = body.lstrip()[:1] not in b"<{" or any(key in body for key in _OUTPUT_KEYS)
        decision = errors.RETRY if has_output else errors.UNKNOWN_ERROR
        raise CallFailed(decision, f"its answer is not a chat completion: {problem}") from None


@cache
def _json_schema(answer: type[BaseModel]) -> dict[str, Any]:
    return answer.model_json_schema()
