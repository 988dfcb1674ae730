"""Tests the model client against a threaded server that simulates misbehaving models."""

import json
import socket
import ssl
import threading
import time
import traceback
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import closing
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from prometheus_client import REGISTRY
from pydantic import BaseModel, ConfigDict

from app.model_client import transport
from app.model_client.chat import ModelClient
from app.model_client.errors import (
    FAIL,
    INTERRUPTED,
    RETRY,
    UNREACHABLE,
    Action,
    CallFailed,
    Cause,
)
from tests.certificates import Authority
from tests.common.servers import QuietServer

PATIENT_SECONDS = 30
"""The timeout for calls that are answered at once. It is long enough for a busy machine."""

SHORT_SECONDS = 0.4
"""The timeout for calls that are expected to time out."""

Behaviour = Callable[[BaseHTTPRequestHandler], None]


class Reply(BaseModel):
    model_config = ConfigDict(extra="forbid")

    text: str


def completion(content: object, refusal: str | None = None, finish_reason: str = "stop", **others: Any) -> bytes:
    message = {"role": "assistant", "content": content, "refusal": refusal}
    choice = {"index": 0, "finish_reason": finish_reason, "logprobs": None, "message": message}
    document = {"id": "1", "object": "chat.completion", "created": 1, "model": "m", "choices": [choice], **others}
    return json.dumps(document).encode()


def error(**fields: object) -> bytes:
    return json.dumps({"error": fields}).encode()


def nested(code: int, message: str) -> bytes:
    """Returns llama-server's error as the message of Ollama's."""
    return error(message=error(code=code, message=message).decode(), type="api_error")


def respond_with(status: int, body: bytes, **headers: str) -> Behaviour:
    def behave(request: BaseHTTPRequestHandler) -> None:
        request.send_response(status)
        for name, value in headers.items():
            request.send_header(name.replace("_", "-"), value)
        request.send_header("Content-Type", "application/json")
        request.send_header("Content-Length", str(len(body)))
        request.end_headers()
        request.wfile.write(body)

    return behave


def hanging(request: BaseHTTPRequestHandler) -> None:
    """Sends nothing until the client closes the connection."""
    request.rfile.read()


def dripping(request: BaseHTTPRequestHandler) -> None:
    """Sends one byte at a time, so that every read succeeds but the response never completes."""
    request.send_response(200)
    request.end_headers()
    for _ in range(20):
        request.wfile.write(b" ")
        request.wfile.flush()
        time.sleep(SHORT_SECONDS / 8)


def disconnect(request: BaseHTTPRequestHandler) -> None:
    request.send_response(200)
    request.send_header("Content-Length", "1000")
    request.end_headers()
    request.wfile.write(b"{")
    request.close_connection = True


class FakeModelServer:
    """A model server that responds with ``behaviour`` and records its requests."""

    def __init__(self) -> None:
        self.behaviour: Behaviour = hanging
        self.requests: list[dict[str, Any]] = []
        self.paths: list[str] = []
        self.headers: dict[str, str] = {}
        self.callers: set[int] = set()
        """The clients' source ports."""
        self.tunnels: list[tuple[str, str | None]] = []
        outer = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                outer.paths.append(self.path)
                outer.headers = dict(self.headers)
                outer.callers.add(self.client_address[1])
                outer.requests.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
                try:
                    outer.behaviour(self)
                except OSError:
                    self.close_connection = True

            def log_message(self, format: str, *args: object) -> None: ...

            def do_CONNECT(self) -> None:
                outer.tunnels.append((self.path, self.headers["Proxy-Authorization"]))
                self.send_error(403)

        Handler.protocol_version = "HTTP/1.1"
        self.http = QuietServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.http.serve_forever, args=(0.01,), daemon=True).start()

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.http.server_address[1]}/v1"


@pytest.fixture
def server() -> Iterator[FakeModelServer]:
    server = FakeModelServer()
    yield server
    server.http.shutdown()


UPLOAD = "data:image/jpeg;base64,/9j/4AAQSkZJRgABAQ"
ADDRESS = "https://images.example/alice/can.jpg?signature=opensesame"
HELLO = '{"text": "hello"}'
NO_URLS = error(message="image URLs are not currently supported, please use base64 encoded data instead")


def complete(client: ModelClient, picture: str = UPLOAD, text: str = "?") -> Reply:
    content = [{"type": "image_url", "image_url": {"url": picture}}, {"type": "text", "text": text}]
    return client.complete(model="m", name="said", messages=[{"role": "user", "content": content}], answer=Reply)


def call_model(url: str, timeout_seconds: float = PATIENT_SECONDS, key: str = "sk-made-up", **given: str) -> Reply:
    with closing(ModelClient(base_url=url, api_key=key, timeout_seconds=timeout_seconds)) as client:
        return complete(client, **given)


def failure(url: str, **given: Any) -> CallFailed:
    with pytest.raises(CallFailed) as failed:
        call_model(url, **given)
    return failed.value


def test_structured_response_is_parsed(server: FakeModelServer) -> None:
    server.behaviour = respond_with(200, completion('{"text": "hello"}'))
    assert call_model(server.url) == Reply(text="hello")
    [request] = server.requests
    assert request["response_format"]["json_schema"] == {
        "name": "said",
        "strict": True,
        "schema": Reply.model_json_schema(),
    }


@pytest.mark.parametrize(
    "behaviour",
    [
        pytest.param(
            respond_with(
                400, error(message="Timeout while downloading https://example.com/a.jpg", code="invalid_value")
            ),
            id="the picture's download took too long",
        ),
        pytest.param(respond_with(200, completion(None)), id="no content"),
        pytest.param(respond_with(200, completion("I would say: hello")), id="no JSON in the content"),
        pytest.param(respond_with(200, completion('{"wrong": 1}')), id="another form"),
        pytest.param(respond_with(200, completion('{"text": "' + "x" * 2_000_000 + '"}')), id="too long"),
    ],
)
def test_invalid_response_is_retryable(server: FakeModelServer, behaviour: Behaviour) -> None:
    server.behaviour = behaviour
    assert failure(server.url).decision == RETRY
    assert len(server.requests) == 1, "the client retried, although the task does that"


@pytest.mark.parametrize(
    ("body", "cause"),
    [
        (b'data: {"choices": []}\n\ndata: [DONE]\n\n', "it is an event stream"),
        (
            b'{"choices": [{"message": {"content": ""}}]}\n\ndata: [DONE]',
            "Invalid JSON: trailing characters at line 3 column 1",
        ),
        (b"a can", "Invalid JSON: expected value at line 1 column 1"),
        (b'{"output": "private"}', "choices Field required"),
        (b'{"choices": [], "usage": {}}', "choices List should have at least 1 item after validation, not 0"),
    ],
)
def test_unparsable_output_names_its_cause_and_costs_no_probe(server: FakeModelServer, body: bytes, cause: str) -> None:
    server.behaviour = respond_with(200, body)
    failed = failure(server.url)
    assert (failed.decision, len(server.requests)) == (RETRY, 1)
    assert str(failed) == f"its answer is not a chat completion: {cause}"


@pytest.mark.parametrize(
    "crash",
    [
        pytest.param(respond_with(500, error(message="EngineCore encountered an issue.")), id="vLLM"),
        pytest.param(respond_with(500, error(message="model runner has unexpectedly stopped")), id="Ollama"),
        pytest.param(respond_with(503, b"upstream connect error or disconnect/reset before headers"), id="Envoy"),
    ],
)
def test_crash_is_an_interruption_although_another_replica_answers(server: FakeModelServer, crash: Behaviour) -> None:
    answer = respond_with(200, completion('{"ok": true}'))
    server.behaviour = lambda request: (crash if UPLOAD in str(server.requests[-1]) else answer)(request)
    assert failure(server.url).decision == INTERRUPTED


UNKNOWN_ERRORS = [
    *(pytest.param(respond_with(status, b"{}"), id=str(status)) for status in (408, 418, 424, 451, 498, 500, 507)),
    pytest.param(respond_with(200, b'<html><meta content="down">'), id="web page"),
    pytest.param(respond_with(200, b""), id="empty"),
    pytest.param(respond_with(200, b'{"code": 500, "msg": "down"}'), id="a gateway's error"),
    pytest.param(respond_with(200, b'{"choices": []}'), id="no completion"),
    pytest.param(respond_with(200, error(code=500)), id="error within 200"),
    pytest.param(lambda request: request.wfile.write(b"Hello\r\n"), id="no HTTP"),
]


@pytest.mark.parametrize("behaviour", UNKNOWN_ERRORS)
def test_unknown_error_for_everybody_is_an_outage(server: FakeModelServer, behaviour: Behaviour) -> None:
    server.behaviour = behaviour
    assert failure(server.url).decision == INTERRUPTED


@pytest.mark.parametrize("behaviour", [*UNKNOWN_ERRORS, pytest.param(respond_with(400, b"{}"), id="400")])
def test_unknown_error_for_one_photo_is_retryable(server: FakeModelServer, behaviour: Behaviour) -> None:
    answer = respond_with(200, completion('{"ok": true}'))
    server.behaviour = lambda request: (behaviour if UPLOAD in str(server.requests[-1]) else answer)(request)
    assert failure(server.url).decision.action is Action.RETRY
    assert len(server.requests) == 2


@pytest.mark.parametrize("behaviour", [pytest.param(hanging, id="hangs"), pytest.param(dripping, id="drips")])
def test_call_has_total_timeout(server: FakeModelServer, behaviour: Behaviour) -> None:
    server.behaviour = behaviour
    with pytest.raises(CallFailed, match="no answer within"):
        call_model(server.url, SHORT_SECONDS)


@pytest.mark.parametrize(
    "behaviour",
    [
        pytest.param(respond_with(413, b"{}"), id="413"),
        pytest.param(
            respond_with(400, error(message="The response was filtered", param="prompt")), id="filtered prompt"
        ),
        pytest.param(respond_with(403, error(message="Your input was flagged")), id="flagged"),
        pytest.param(respond_with(200, completion(None, refusal="no")), id="refusal"),
        pytest.param(respond_with(200, completion("", finish_reason="content_filter")), id="filtered answer"),
        pytest.param(respond_with(200, b'{"choices": [{"finish_reason": "content_filter"}]}'), id="no message"),
        pytest.param(
            respond_with(200, b'{"choices": [{"message": null, "finish_reason": "content_filter: OTHER"}]}'),
            id="filter with a reason",
        ),
    ],
)
def test_rejected_call_is_not_retried(server: FakeModelServer, behaviour: Behaviour) -> None:
    server.behaviour = behaviour
    assert failure(server.url).decision == FAIL


def test_unused_response_fields_are_not_validated(server: FakeModelServer) -> None:
    unusual = {"service_tier": "on_demand", "object": "chat", "created": None, "usage": "none"}
    server.behaviour = respond_with(200, completion('{"text": "hello"}', finish_reason="eos", **unusual))
    assert call_model(server.url) == Reply(text="hello")


def test_truncated_response_is_retried_with_higher_limit(server: FakeModelServer) -> None:
    def behave(request: BaseHTTPRequestHandler) -> None:
        is_long = "max_tokens" in server.requests[-1]
        body = completion('{"text": "hello"}') if is_long else completion('{"text": "he', finish_reason="length")
        respond_with(200, body)(request)

    server.behaviour = behave
    assert call_model(server.url) == Reply(text="hello")
    assert len(server.requests) == 2


def test_truncated_response_is_retried_only_once(server: FakeModelServer) -> None:
    server.behaviour = respond_with(200, completion('{"text": "he', finish_reason="length"))
    with pytest.raises(CallFailed, match="token limit"):
        call_model(server.url)
    assert len(server.requests) == 2


@pytest.mark.parametrize(
    ("behaviour", "cause"),
    [
        (respond_with(401, error(code="invalid_api_key")), Cause.KEY),
        (respond_with(400, b'[{"error": {"message": "API key not valid. Please pass a valid API key."}}]'), Cause.KEY),
        (respond_with(402, b"{}"), Cause.QUOTA),
        (respond_with(429, error(type="insufficient_quota"), Retry_After="1"), Cause.QUOTA),
        (respond_with(403, b"{}"), Cause.PERMISSION),
        (respond_with(404, error(code="model_not_found")), Cause.ADDRESS),
        (respond_with(302, b"{}", Location="/login"), Cause.ADDRESS),
        (respond_with(400, error(param="response_format")), Cause.FORMAT),
    ],
)
def test_configuration_errors_raise_misconfigured(server: FakeModelServer, behaviour: Behaviour, cause: Cause) -> None:
    server.behaviour = behaviour
    with pytest.raises(CallFailed) as misconfigured:
        call_model(server.url)
    assert misconfigured.value.decision.cause is cause
    assert misconfigured.value.decision.delay_seconds >= 30, "the retry delay is too short for a configuration error"


def test_invalid_key_is_logged_once_until_fixed(server: FakeModelServer, caplog: pytest.LogCaptureFixture) -> None:
    def count_logged() -> tuple[int, float | None]:
        lines = [record for record in caplog.records if record.levelname == "ERROR" and "key" in record.getMessage()]
        return len(lines), REGISTRY.get_sample_value("scan_model_misconfigured", {"cause": Cause.KEY})

    caplog.set_level("INFO")
    with closing(ModelClient(base_url=server.url, api_key="secret", timeout_seconds=PATIENT_SECONDS)) as client:
        question: dict[str, Any] = {"model": "m", "name": "said", "messages": [], "answer": Reply}
        server.behaviour = respond_with(
            401, error(message="Incorrect API key provided: secret", code="invalid_api_key")
        )
        for _ in range(3):
            with pytest.raises(CallFailed):
                client.complete(**question)
        assert count_logged() == (1, 1)
        assert "secret" not in caplog.text
        server.behaviour = respond_with(200, completion('{"text": "hello"}'))
        client.complete(**question)
        assert count_logged() == (1, 0)


DEFAULT_RETRY_SECONDS = 15


@pytest.mark.parametrize(
    ("message", "seconds"),
    [
        ("2", 2),
        ("0.5", 0.5),
        ("-3", DEFAULT_RETRY_SECONDS),
        ("soon", DEFAULT_RETRY_SECONDS),
        ("nan", DEFAULT_RETRY_SECONDS),
        ("Wed, 21 Oct 2015 07:28:00 GMT", DEFAULT_RETRY_SECONDS),
        ("Fri, 01 Jan 99999 00:00:00 GMT", DEFAULT_RETRY_SECONDS),
        ("", DEFAULT_RETRY_SECONDS),
    ],
)
def test_retry_after_seconds_are_parsed(server: FakeModelServer, message: str, seconds: float) -> None:
    server.behaviour = respond_with(429, b"{}", Retry_After=message)
    with pytest.raises(CallFailed) as busy:
        call_model(server.url)
    assert busy.value.decision.delay_seconds == seconds


@pytest.mark.parametrize(("status", "cause"), [(429, Cause.BUSY), (424, Cause.NOT_READY), (498, Cause.NOT_READY)])
def test_retry_after_makes_no_unknown_status_a_rate_limit(server: FakeModelServer, status: int, cause: Cause) -> None:
    server.behaviour = respond_with(status, b"{}", Retry_After="20")
    assert failure(server.url).decision == (Action.WAIT, cause, 20)


def test_retry_after_date_is_parsed(server: FakeModelServer) -> None:
    server.behaviour = respond_with(503, b"{}", Retry_After=formatdate(time.time() + 60, usegmt=True))
    with pytest.raises(CallFailed) as busy:
        call_model(server.url)
    assert 55 < busy.value.decision.delay_seconds <= 60


def test_connection_refusal_is_retryable() -> None:
    assert failure("http://127.0.0.1:1/v1").decision == UNREACHABLE


def test_connection_is_reused_until_closed(server: FakeModelServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transport, "_IDLE_SECONDS", 600)
    closed = threading.Semaphore(0)

    def closing_after(request: BaseHTTPRequestHandler) -> None:
        respond_with(200, completion('{"text": "hello"}'))(request)
        # Close the connection without announcing it in the response.
        request.close_connection = True
        request.connection.shutdown(socket.SHUT_WR)
        closed.release()

    client = ModelClient(base_url=server.url, api_key="key", timeout_seconds=PATIENT_SECONDS)
    question: dict[str, Any] = {"model": "m", "name": "said", "messages": [], "answer": Reply}
    server.behaviour = respond_with(200, completion('{"text": "hello"}'))
    with closing(client):
        for _ in range(3):
            client.complete(**question)
        assert len(server.callers) == 1
        server.behaviour = closing_after
        for _ in range(3):
            client.complete(**question)
            assert closed.acquire(timeout=60)
        assert len(server.callers) == 3, "the closed connection was not replaced"


def test_connection_is_not_reused_near_uvicorns_idle_timeout(
    server: FakeModelServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    server.behaviour = respond_with(200, completion('{"text": "hello"}'))
    start = time.monotonic()
    with closing(ModelClient(base_url=server.url, api_key="key", timeout_seconds=PATIENT_SECONDS)) as client:
        for now in (start, start + 4.9):
            monkeypatch.setattr(transport, "time", SimpleNamespace(monotonic=lambda now=now: now))
            client.complete(model="m", name="said", messages=[], answer=Reply)
    assert len(server.callers) == 2


def test_tls_certificate_is_verified(server: FakeModelServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    authority = Authority.create(tmp_path / "ca")
    issued = authority.issue("localhost")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issued.certificate, issued.key)
    server.http.socket = context.wrap_socket(server.http.socket, server_side=True)
    server.behaviour = respond_with(200, completion('{"text": "hello"}'))
    url = server.url.replace("http://127.0.0.1", "https://localhost")
    with pytest.raises(CallFailed, match="certificate"):
        call_model(url)
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.certificate))
    assert call_model(url) == Reply(text="hello")


@pytest.mark.parametrize("host", ["model", "model.scan.svc", "host.docker.internal", "host.containers.internal"])
def test_local_model_bypasses_proxy(host: str, server: FakeModelServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:9")
    monkeypatch.setenv("no_proxy", "")
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _, *rest: resolve("127.0.0.1", *rest))
    server.behaviour = respond_with(200, completion('{"text": "hello"}'))
    assert call_model(server.url.replace("127.0.0.1", host)) == Reply(text="hello")


def test_environment_proxy_is_used(server: FakeModelServer, monkeypatch: pytest.MonkeyPatch) -> None:
    proxy = server.url.removesuffix("/v1").replace("http://", "http://me:p%40ss@")
    monkeypatch.setenv("http_proxy", proxy)
    monkeypatch.setenv("https_proxy", proxy)
    monkeypatch.setenv("no_proxy", "")
    server.behaviour = respond_with(200, completion('{"text": "hello"}'))
    assert call_model("http://me:word@model.example/v1") == Reply(text="hello")
    assert server.paths == ["http://model.example/v1/chat/completions"]
    with pytest.raises(CallFailed):
        call_model("https://model.example/v1")
    assert server.tunnels == [("model.example:443", f"Basic {b64encode(b'me:p@ss').decode()}")]


@pytest.mark.parametrize(
    ("status", "body", "meaning"),
    [
        (400, error(message="This response_format type is unavailable now"), Cause.FORMAT),
        (400, error(message="messages[1]: unknown variant `image_url`, expected `text`"), Cause.REQUEST),
        (400, error(message="image_url is only supported by certain models.", param="messages"), Cause.REQUEST),
        (400, b'{"object": "error", "message": "m is not a multimodal model"}', Cause.REQUEST),
        (422, b'{"message": {"detail": [{"loc": ["body", "response_format"], "msg": "Extra"}]}}', Cause.FORMAT),
        (404, error(message="No endpoints found that support image input"), Cause.REQUEST),
        (500, error(message="image input is not supported - hint: mmproj"), Cause.REQUEST),
        (400, b"[%s]" % error(code=400, message="Not here.", status="FAILED_PRECONDITION"), Cause.PERMISSION),
        (400, error(message="Your credit balance is too low"), Cause.QUOTA),
        (403, b'{"code": "permission-denied", "error": "It has used all available credits"}', Cause.QUOTA),
        (400, b'{"code": "invalid-argument", "error": "Incorrect API key provided: sk***up."}', Cause.KEY),
        (400, error(code="model_decommissioned"), Cause.ADDRESS),
        (400, nested(400, "Multimodal data provided, but model does not support multimodal requests."), Cause.REQUEST),
        (500, nested(500, "image input is not supported - hint: mmproj"), Cause.REQUEST),
        (400, nested(400, "Failed to load image or audio file"), Cause.INPUT),
        (503, error(message="Content filter service unavailable"), Cause.NOT_READY),
        (502, b"no route to the host image-model", Cause.UNREACHABLE),
        (504, error(message="The safety check timed out"), Cause.UNREACHABLE),
        (521, error(message="The picture service is down"), Cause.UNREACHABLE),
        (400, NO_URLS, Cause.IMAGE_URL),
        (400, b"""{"error": "'url' field must be a base64 encoded image."}""", Cause.IMAGE_URL),
        (200, b'{"error": "Unexpected endpoint or method."}', Cause.ADDRESS),
        (200, error(code=402), Cause.QUOTA),
        (200, b'{"choices": [%s]}' % error(code=401), Cause.KEY),
        (200, error(code=400, metadata={"raw": error(param="response_format").decode()}), Cause.FORMAT),
        (200, error(code=403, message="Your input was flagged"), Cause.INPUT),
        (400, error(message="Unable to process input image."), Cause.INPUT),
        (400, error(message="Cannot download it: 401 Wrong API key"), Cause.INPUT),
        (412, b'{"error": "Fetching image failed"}', Cause.INPUT),
        (400, error(message="API key, response_format", param="messages", code="invalid_image"), Cause.INPUT),
        (400, error(message="No timeout while downloading", code="invalid_image_url"), Cause.INPUT),
        (400, error(message="Timeout while downloading it", code="invalid_image_url"), Cause.OTHER),
        (400, error(param="response_format", code="json_validate_failed"), Cause.OTHER),
        (400, error(message="Bad: {'input': {'response_format': 1}}"), Cause.UNREACHABLE),
        (429, error(message="Too many calls with this API key"), Cause.BUSY),
        (200, error(code=502, message="The image service is down"), Cause.UNREACHABLE),
        (400, b"{}", Cause.UNREACHABLE),
        pytest.param(400, b"[" * 100_000, Cause.UNREACHABLE, id="deep"),
    ],
)
def test_provider_errors_are_classified(server: FakeModelServer, status: int, body: bytes, meaning: Cause) -> None:
    server.behaviour = respond_with(status, body)
    assert failure(server.url, picture=ADDRESS).decision.cause is meaning


@pytest.mark.parametrize(("status", "code"), [(200, 429), (402, 402)])
def test_rate_limit_with_other_status_is_retryable(server: FakeModelServer, status: int, code: int) -> None:
    server.behaviour = respond_with(status, error(code=code), Retry_After="3")
    with pytest.raises(CallFailed) as busy:
        call_model(server.url)
    assert busy.value.decision.delay_seconds == 3


@pytest.mark.parametrize(
    ("given", "echo"),
    [
        ({"text": "my API key"}, "my API key"),
        ({"text": "api\nkey"}, r"api\\nkey"),
        ({"text": "response_formats"}, "response_format..."),
        ({"picture": "https://a.example/response_format"}, "https://a.example/response_format"),
        ({"picture": "https://a.example/%20credit%20balance"}, "https://a.example/ credit balance"),
        ({"picture": "https://api-key.example/"}, "api-key.example"),
    ],
)
def test_echoed_user_text_is_not_alerted_or_logged(server: FakeModelServer, given: dict[str, str], echo: str) -> None:
    server.behaviour = respond_with(400, error(message=f"Bad image: {echo}"))
    failed = failure(server.url, **given)
    assert (failed.decision, str(failed)) == (FAIL, "status 400: Bad image: …")


@pytest.mark.parametrize(
    "echo",
    ["sk-made-up", "sk-m***up", UPLOAD, "4AAQSkZJRg", ADDRESS, "opensesame", "hunter2", "swordfish", "\x1b[0m\n"],
)
def test_log_has_the_providers_reason_without_secrets(
    server: FakeModelServer, echo: str, caplog: pytest.LogCaptureFixture
) -> None:
    server.behaviour = respond_with(400, error(message=f"Your credit balance is too low for {echo} today."))
    failure(server.url.replace("//", "//me:hunter2@") + "?code=swordfish", picture=ADDRESS)
    assert "(status 400: Your credit balance is too low for … today.)" in caplog.text


@pytest.mark.parametrize(("query", "key"), [("", "sk-made-up\r"), ("?key=made-up 1", "")])
def test_invalid_request_error_hides_secrets(server: FakeModelServer, query: str, key: str) -> None:
    assert "made-up" not in "".join(traceback.format_exception(failure(server.url + query, key=key)))


def test_uploads_do_not_clear_image_url_alert(
    server: FakeModelServer, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    def alert_after_a_refusal_and_an_answer_to(picture: str) -> float | None:
        server.behaviour = respond_with(400, NO_URLS)
        with pytest.raises(CallFailed):
            complete(client, ADDRESS)
        server.behaviour = respond_with(200, completion(HELLO))
        complete(client, picture)
        return REGISTRY.get_sample_value("scan_model_misconfigured", {"cause": Cause.IMAGE_URL})

    with closing(ModelClient(base_url=server.url, api_key="", timeout_seconds=PATIENT_SECONDS)) as client:
        assert alert_after_a_refusal_and_an_answer_to(UPLOAD) == 1
        assert alert_after_a_refusal_and_an_answer_to(ADDRESS) == 0
        assert caplog.text.count("cannot be used") == 1
        monkeypatch.setattr("app.model_client.availability._WAITING_SECONDS", 0)
        assert alert_after_a_refusal_and_an_answer_to(UPLOAD) == 0


@pytest.mark.parametrize(
    "content",
    [
        f"```json\n{HELLO}\n```",
        f"<think>A can.</think>{HELLO}",
        f'Not {{"text": "draft"}} but {HELLO}, of {{"type": "object"}}.',
        [{"type": "thinking", "thinking": [{"type": "text", "text": "A can."}]}, {"type": "text", "text": HELLO}],
        [{"type": "text", "text": HELLO[:5]}, {"type": "text", "text": HELLO[5:]}],
    ],
)
def test_json_is_extracted_from_wrapped_response(server: FakeModelServer, content: object) -> None:
    server.behaviour = respond_with(200, completion(content, error=None))
    assert call_model(server.url) == Reply(text="hello")


@pytest.mark.parametrize("end", ["stop", "length"])
def test_line_break_within_a_string_is_accepted(server: FakeModelServer, end: str) -> None:
    server.behaviour = respond_with(200, completion('{"text": "안녕\n\thello"}', finish_reason=end))
    assert call_model(server.url) == Reply(text="안녕\n\thello")


@pytest.mark.parametrize("ending", ["", "/", "//", "/chat/completions", "/chat/completions/"])
@pytest.mark.parametrize("query", ["", "?api-version=2024-10-21&a=b%2Fc/"])
def test_completions_path_is_appended_once(server: FakeModelServer, ending: str, query: str) -> None:
    server.behaviour = respond_with(200, completion(HELLO))
    call_model(f"{server.url}{ending}{query}#fragment")
    assert server.paths == [f"/v1/chat/completions{query}"]


@pytest.mark.parametrize(
    ("form", "key", "authorization", "azures"),
    [
        ("http://{}", "k", "Bearer k", None),
        ("http://{}", "", None, None),
        ("http://{}/openai/deployments/eco", "k", "Bearer k", "k"),
        ("http://{}?api-version=1", "k", "Bearer k", "k"),
        ("http://{}?api-version=1", "", None, None),
        ("http://me:p%40ss@{}", "", f"Basic {b64encode(b'me:p@ss').decode()}", None),
    ],
)
def test_call_sends_credentials_and_user_agent(
    server: FakeModelServer, form: str, key: str, authorization: str | None, azures: str | None
) -> None:
    server.behaviour = respond_with(200, completion(HELLO))
    call_model(form.format(server.url.removeprefix("http://")), key=key)
    assert (server.headers.get("Authorization"), server.headers.get("api-key")) == (authorization, azures)
    assert server.headers["User-Agent"] == "Eco2-Scans"


RUNNER_KILLED = "an error was encountered while running the model: unexpected EOF"
RUNNER_GONE = "llama runner process no longer running: -1 "


def drop_connection(request: BaseHTTPRequestHandler) -> None:
    request.close_connection = True


def drop_after_headers(request: BaseHTTPRequestHandler) -> None:
    request.send_response(200)
    request.send_header("Transfer-Encoding", "chunked")
    request.end_headers()
    drop_connection(request)


@pytest.mark.parametrize(
    ("behaviour", "is_interrupted"),
    [
        pytest.param(drop_connection, True, id="dropped"),
        pytest.param(disconnect, True, id="dropped within the body"),
        pytest.param(drop_after_headers, True, id="dropped after the headers"),
        *(pytest.param(respond_with(status, b""), True, id=str(status)) for status in (502, 504, 520, 524)),
        *(pytest.param(respond_with(status, b""), False, id=str(status)) for status in (401, 429, 503, 521, 529)),
        pytest.param(respond_with(502, b'<link type="image/png">'), True, id="page with an image"),
        pytest.param(respond_with(503, b"disconnect/reset before headers."), True, id="Envoy"),
        pytest.param(respond_with(500, error(message="model runner has unexpectedly stopped")), True, id="Ollama"),
        pytest.param(respond_with(500, error(message=RUNNER_KILLED)), True, id="Ollama's running call"),
        pytest.param(respond_with(500, error(message=RUNNER_GONE)), False, id="Ollama's queued call"),
        pytest.param(respond_with(500, error(message="connection refused")), False, id="Ollama's health check"),
        pytest.param(respond_with(423, b"", Retry_After="1"), False, id="423 with Retry-After"),
        pytest.param(respond_with(500, b"", Retry_After="1"), True, id="500 with Retry-After"),
        pytest.param(respond_with(503, b"", Retry_After="1"), False, id="503 with Retry-After"),
    ],
)
def test_wait_is_free_only_if_the_call_never_started(
    server: FakeModelServer, behaviour: Behaviour, is_interrupted: bool
) -> None:
    server.behaviour = behaviour
    assert failure(server.url).decision.action is (Action.INTERRUPT if is_interrupted else Action.WAIT)
