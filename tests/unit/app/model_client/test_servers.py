"""Tests how the client and the trial call adapt to the habits of model servers."""

import json
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from types import SimpleNamespace

import pytest
from prometheus_client import REGISTRY
from pydantic import ValidationError

from app import clients
from app.model_client import availability, chat, transport
from app.model_client.chat import ModelClient
from app.model_client.errors import (
    RETRY,
    Action,
    CallFailed,
    Cause,
)
from app.model_client.trial import TrialFailed, try_models
from app.settings import ScanWorkerSettings
from tests.common.app.model_endpoint import HELLO, Endpoint, Json, Reply, Response, answer, connect, refusal


@pytest.fixture
def endpoint(monkeypatch: pytest.MonkeyPatch) -> Endpoint:
    endpoint = Endpoint()
    monkeypatch.setattr(chat, "HttpTransport", lambda *_: endpoint)
    return endpoint


def ask(client: ModelClient, model: str = "m") -> str:
    return client.complete(model=model, name="said", messages=[{"role": "user", "content": "?"}], answer=Reply).text


@pytest.mark.parametrize(
    "response",
    [
        answer("", reasoning_content=HELLO),
        answer(None, reasoning=f"It is a greeting. {HELLO}"),
        answer(HELLO, reasoning_content='{"text": "draft"}'),
        answer(f"{HELLO}\n{HELLO}\n{HELLO[:5]}", "length"),
        answer(HELLO + " " * 5000, "length"),
    ],
)
def test_answer_is_found_in_reasoning_or_before_repetitions(endpoint: Endpoint, response: Response) -> None:
    endpoint.always(response)
    assert (ask(connect()), len(endpoint.requests)) == ("hello", 1)


@pytest.mark.parametrize(
    "response",
    [
        answer("I cannot tell.", reasoning_content=HELLO),
        answer("", "length", reasoning_content=HELLO),
        answer(f"Perhaps {HELLO}, or", "length"),
    ],
)
def test_draft_is_not_taken_for_the_answer(endpoint: Endpoint, response: Response) -> None:
    endpoint.always(response)
    with pytest.raises(CallFailed):
        ask(connect())


@pytest.mark.parametrize(("fields", "tokens"), [({"max_tokens": 512}, 512), ({}, 4096)])
def test_endless_output_is_not_requested_again_with_a_limit(endpoint: Endpoint, fields: Json, tokens: int) -> None:
    endpoint.always(answer('{"text": "la la la', "length", {"completion_tokens": tokens}))
    with pytest.raises(CallFailed, match="token limit"):
        ask(connect(**fields))
    assert len(endpoint.requests) == 1


@pytest.mark.parametrize("known", ["max_tokens", "max_completion_tokens"])
def test_token_limit_is_raised_under_the_name_that_the_server_knows(endpoint: Endpoint, known: str) -> None:
    def respond(request: Json) -> Response:
        if unknown := request.keys() - {"model", "messages", "response_format", "stream", known}:
            return refusal(400, f"Unsupported parameter: {unknown}")
        return answer(HELLO) if known in request else answer(HELLO[:5], "length")

    endpoint.respond = respond
    assert ask(connect()) == "hello"


@pytest.mark.parametrize("accepted", [{"type": "json_object"}, None])
@pytest.mark.parametrize(
    "refused",
    [
        refusal(400, "This response_format type is unavailable now"),
        refusal(422, "Invalid value", param="response_format.type"),
        refusal(500, "invalid JSON schema in format"),
    ],
)
def test_refused_schema_falls_back_once(endpoint: Endpoint, refused: Response, accepted: Json | None) -> None:
    endpoint.respond = lambda request: answer(HELLO) if request.get("response_format") == accepted else refused
    client = connect()
    assert ask(client) == "hello"
    endpoint.requests.clear()
    assert (ask(client), len(endpoint.requests)) == ("hello", 1)
    ask(client, "another")
    assert endpoint.requests[1]["response_format"]["type"] == "json_schema"


def test_calls_and_probes_turn_streaming_off(endpoint: Endpoint) -> None:
    endpoint.always(answer(HELLO))
    connect().complete(model="m", name="said", messages=[], answer=Reply, probe=True)
    assert [request["stream"] for request in endpoint.requests] == [False, False]


def test_request_fields_are_added_and_null_removes_one(endpoint: Endpoint) -> None:
    endpoint.always(answer(HELLO))
    ask(connect(temperature=0, options={"seed": None}, response_format=None, stream=None))
    [request] = endpoint.requests
    assert request.keys() == {"model", "messages", "temperature", "options"}
    assert (request["temperature"], request["options"]) == (0, {"seed": None})


@pytest.mark.parametrize(
    "response", [refusal(400, "Unsupported value", param="temperature"), refusal(400, "'temperature' must be 1")]
)
def test_refused_request_field_is_a_misconfiguration(endpoint: Endpoint, response: Response) -> None:
    endpoint.always(response)
    with pytest.raises(CallFailed) as failure:
        ask(connect(temperature=0))
    assert failure.value.decision.cause is Cause.REQUEST


def test_tokens_of_unusable_answers_are_counted_too(endpoint: Endpoint) -> None:
    for usage in ({"prompt_tokens": 70, "completion_tokens": 5}, {"prompt_tokens": 30, "completion_tokens": -1}, "no"):
        endpoint.always(answer("nonsense", usage=usage))
        with pytest.raises(CallFailed):
            ask(connect(), "counted")
    labels = [{"model": "counted", "form": "said", "kind": kind} for kind in ("prompt", "completion")]
    assert [REGISTRY.get_sample_value("scan_model_tokens_total", label) for label in labels] == [100, 5]


@pytest.mark.parametrize(
    "outage",
    [ConnectionRefusedError(), ConnectionResetError(), *(refusal(status, "") for status in (400, 500, 502, 503))],
)
def test_restart_makes_scans_wait_and_only_a_long_outage_alerts(
    endpoint: Endpoint, outage: Response | Exception, monkeypatch: pytest.MonkeyPatch
) -> None:
    def read_alert() -> float | None:
        return REGISTRY.get_sample_value("scan_model_misconfigured", {"cause": "unreachable"})

    client = connect()
    endpoint.always(outage)
    for now, alert in ((0, 0), (60, 0), (1000, 0), (1130, 1)):
        monkeypatch.setattr(availability, "time", SimpleNamespace(monotonic=lambda now=now: now))
        with pytest.raises(CallFailed) as failure:
            ask(client)
        assert (failure.value.decision.delay_seconds > 0, read_alert()) == (True, alert)
    endpoint.always(answer(HELLO))
    assert (ask(client), read_alert()) == ("hello", 0)


def test_alarm_ends_when_no_scan_has_returned_for_five_minutes(
    endpoint: Endpoint, clock, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Another worker may have answered all waiting scans, so this one never sees the recovery."""
    monkeypatch.setattr(availability, "time", SimpleNamespace(monotonic=clock))
    client = connect()
    endpoint.always(refusal(401, ""))
    alarms = []
    for seconds in (290, 310, 0):
        with pytest.raises(CallFailed):
            ask(client)
        clock.now += seconds
        alarms.append(REGISTRY.get_sample_value("scan_model_misconfigured", {"cause": "key"}))
    assert (alarms, caplog.text.count("cannot be used")) == ([1, 0, 1], 2)


def list_forms(endpoint: Endpoint) -> list[str]:
    return [request["response_format"]["json_schema"]["name"] for request in endpoint.requests]


@pytest.mark.parametrize(
    "outage",
    [
        *(refusal(status, "") for status in (408, 429, 500, 502)),
        *(transport.ConnectionLost(), ConnectionRefusedError(), TimeoutError()),
    ],
)
def test_failed_probe_holds_the_request_back_for_free(endpoint: Endpoint, outage: Response | Exception) -> None:
    endpoint.always(outage)
    with pytest.raises(CallFailed) as failure:
        connect().complete(model="m", name="said", messages=[], answer=Reply, probe=True)
    assert list_forms(endpoint) == ["probe"]
    assert failure.value.decision.action is Action.HOLD


@pytest.mark.parametrize("response", [answer("OK"), refusal(400, "No image."), refusal(404, ""), refusal(400, "")])
def test_any_other_response_to_a_probe_lets_the_request_through(endpoint: Endpoint, response: Response) -> None:
    endpoint.respond = lambda request: response if request["messages"] else answer(HELLO)
    assert connect().complete(model="m", name="said", messages=[], answer=Reply, probe=True).text == "hello"


def test_probe_and_call_each_get_the_whole_timeout(endpoint: Endpoint, clock, monkeypatch: pytest.MonkeyPatch) -> None:
    def respond_slowly(_: Json) -> Response:
        clock.now += 20
        return answer(HELLO)

    monkeypatch.setattr(chat, "time", SimpleNamespace(monotonic=clock))
    endpoint.respond = respond_slowly
    connect().complete(model="m", name="said", messages=[], answer=Reply, probe=True)
    assert endpoint.deadlines == [30, 50]


def test_two_probes_share_one_timeout(endpoint: Endpoint, clock, monkeypatch: pytest.MonkeyPatch) -> None:
    def respond_slowly(request: Json) -> Response:
        clock.now += 20
        return answer(HELLO) if request["messages"] else refusal(500, "")

    monkeypatch.setattr(chat, "time", SimpleNamespace(monotonic=clock))
    endpoint.respond = respond_slowly
    with pytest.raises(CallFailed):
        connect().complete(model="m", name="said", messages=[], answer=Reply, probe=True)
    assert endpoint.deadlines == [30, 50, 60]


NO_BUDGET = refusal(400, "Budget has been exceeded!", type="budget_exceeded")


@pytest.mark.parametrize(
    ("call", "probe", "action"),
    [
        (NO_BUDGET, NO_BUDGET, Action.WAIT),
        (refusal(400, "Too long", code="context_length_exceeded"), refusal(400, "Too short"), Action.RETRY),
        (refusal(500, ""), refusal(400, ""), Action.RETRY),
        (refusal(500, ""), refusal(400, "Unknown form", param="response_format"), Action.RETRY),
        (refusal(500, ""), refusal(408, ""), Action.INTERRUPT),
        (refusal(500, ""), refusal(503, ""), Action.INTERRUPT),
        (refusal(500, ""), refusal(429, ""), Action.INTERRUPT),
    ],
)
def test_probe_decides_about_an_unknown_error(
    endpoint: Endpoint, call: Response, probe: Response, action: Action
) -> None:
    endpoint.respond = lambda request: probe if request["messages"] else call
    with pytest.raises(CallFailed) as failure:
        connect().complete(model="m", name="said", messages=[], answer=Reply)
    assert failure.value.decision.action is action


def test_only_answers_and_waits_are_counted(endpoint: Endpoint) -> None:
    for response in (answer(HELLO), answer("nonsense"), refusal(413, ""), refusal(429, ""), TimeoutError(), NO_BUDGET):
        endpoint.always(response)
        with suppress(CallFailed):
            ask(connect(), "watched")
    labels = [{"model": "watched", "outcome": outcome} for outcome in ("answered", "unavailable")]
    assert [REGISTRY.get_sample_value("scan_model_calls_total", label) for label in labels] == [2, 3]


def test_busy_model_is_logged_each_minute_without_an_answer(
    endpoint: Endpoint, clock, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(availability, "time", SimpleNamespace(monotonic=clock))
    client = connect()
    busy = refusal(429, "The quota is 0.")
    for response in (*[busy] * 3, answer(HELLO), *[busy] * 9):
        endpoint.always(response)
        with suppress(CallFailed):
            ask(client)
        clock.now += 15
    assert caplog.messages == ["the model m answers no calls of this worker: status 429: The quota is 0."] * 2


def test_refused_probe_does_not_clear_the_alarm(endpoint: Endpoint, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("INFO")
    client = connect()
    endpoint.always(refusal(401, ""))
    for _ in range(2):
        with pytest.raises(CallFailed):
            client.complete(model="m", name="said", messages=[], answer=Reply, probe=True)
    assert (caplog.text.count("cannot be used"), caplog.text.count("answers again")) == (1, 0)


def test_rate_limit_after_a_truncated_answer_is_not_free(endpoint: Endpoint) -> None:
    endpoint.respond = lambda request: refusal(429, "") if "max_tokens" in request else answer("{", "length")
    with pytest.raises(CallFailed) as failure:
        ask(connect())
    assert failure.value.decision.action is Action.INTERRUPT


def test_failed_download_of_the_builtin_model_is_no_outage(endpoint: Endpoint) -> None:
    endpoint.always(refusal(502, "The picture's server failed.", code="invalid_image_url"))
    with pytest.raises(CallFailed) as failure:
        ask(connect())
    assert failure.value.decision == RETRY


def test_connection_timeout_is_an_outage(monkeypatch: pytest.MonkeyPatch) -> None:
    def time_out(_: object) -> None:
        raise TimeoutError

    monkeypatch.setattr(transport.HTTPConnection, "connect", time_out)
    with closing(connect()) as client, pytest.raises(CallFailed, match=r"server is unavailable.*no connection within"):
        ask(client)


Configure = Callable[..., ScanWorkerSettings]


@pytest.fixture
def configure(environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch) -> Configure:
    def read_settings(**variables: str) -> ScanWorkerSettings:
        model = {"MODEL_BASE_URL": "http://host.docker.internal/v1", "MODEL_VISION": "eyes", "MODEL_ANSWER": "eyes"}
        for name, value in (model | variables).items():
            monkeypatch.setenv(name, value)
        return ScanWorkerSettings()

    return read_settings


@pytest.mark.parametrize("text", ["temperature=0", "[1]", '{"model": "other"}', '{"messages": []}', '{"stream": true}'])
def test_invalid_request_fields_are_rejected(configure: Configure, text: str) -> None:
    with pytest.raises(ValidationError, match="MODEL_REQUEST_FIELDS must"):
        configure(MODEL_REQUEST_FIELDS=text)


def test_worker_downloads_by_default(configure: Configure) -> None:
    settings = configure(MODEL_REQUEST_FIELDS="")
    assert (settings.model_request_fields, settings.image_url_downloader) == ({}, "worker")


def test_unknown_downloader_is_rejected(configure: Configure) -> None:
    with pytest.raises(ValidationError, match=r"worker, model or none .got 'auto'.\. Unset it"):
        configure(IMAGE_URL_DOWNLOADER="auto")


@pytest.mark.parametrize(("timeout", "shutdown", "lease"), [("1", 80, 120), ("60", 80, 120), ("600", 620, 1200)])
def test_shutdown_and_lease_follow_the_timeout(
    configure: Configure, timeout: str, shutdown: int, lease: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = configure(MODEL_TIMEOUT_SECONDS=timeout)
    monkeypatch.setattr(clients, "_read_settings", lambda _: settings)
    monkeypatch.setattr(clients, "StepStore", lambda _, **options: SimpleNamespace(send_heartbeats=list, **options))
    assert (settings.shutdown_seconds, clients.step_store.__wrapped__().lease_seconds) == (shutdown, lease)
    assert configure(SHUTDOWN_SECONDS="5").shutdown_seconds == 5


def test_trial_of_a_good_model_is_one_call(endpoint: Endpoint, configure: Configure) -> None:
    endpoint.always(answer('{"left": "yellow", "right": "purple"}'))
    try_models(configure(MODEL_REQUEST_FIELDS='{"temperature": 0}'))
    assert [request["temperature"] for request in endpoint.requests] == [0]


def guess_colours(picture_tokens: int) -> Callable[[Json], Response]:
    def respond(request: Json) -> Response:
        tokens = 34 + picture_tokens * ("image_url" in json.dumps(request))
        return answer('{"left": "red", "right": "blue"}', usage={"prompt_tokens": tokens})

    return respond


def test_trial_tells_a_weak_model_from_a_blind_one(endpoint: Endpoint, configure: Configure) -> None:
    endpoint.respond = guess_colours(23)
    try_models(configure())
    endpoint.respond = guess_colours(7)
    with pytest.raises(TrialFailed, match="eyes ignores pictures"):
        try_models(configure())


@pytest.mark.parametrize(
    ("response", "host", "fix"),
    [
        (ConnectionRefusedError(), "host.docker.internal", "OLLAMA_HOST=0.0.0.0"),
        (ConnectionRefusedError(), "localhost", "use host.docker.internal"),
        (ConnectionRefusedError(), "0.0.0.0", "use host.docker.internal"),
        (transport.socket.gaierror(), "olama", "cannot resolve olama"),
        (TimeoutError(), "ollama", "MODEL_TIMEOUT_SECONDS"),
        (refusal(503, "Loading model"), "ollama", "still loading"),
        (refusal(401, "Invalid API key sk-made-up"), "ollama", "Check MODEL_API_KEY"),
        (refusal(404, "model 'eyes' not found"), "ollama", "Set MODEL_VISION"),
        (refusal(500, "image input is not supported"), "ollama", "--mmproj"),
        (refusal(500, '{"error": {"message": "image input is not supported"}}'), "ollama", "is a vision model"),
        (answer('{"left": "red", "right": "blue"}'), "ollama", "it is unknown whether"),
    ],
)
def test_trial_names_the_fix(
    endpoint: Endpoint, configure: Configure, response: Response | Exception, host: str, fix: str
) -> None:
    endpoint.always(response)
    with pytest.raises(TrialFailed, match=fix) as failure:
        try_models(configure(MODEL_BASE_URL=f"http://me:sk-made-up@{host}/v1", MODEL_API_KEY="sk-made-up"))
    assert "made-up" not in str(failure.value)


def test_trial_checks_the_name_of_a_second_model(endpoint: Endpoint, configure: Configure) -> None:
    seen = answer('{"left": "yellow", "right": "purple"}')
    endpoint.respond = lambda request: seen if request["model"] == "eyes" else refusal(404, "model not found")
    with pytest.raises(TrialFailed, match="Set MODEL_ANSWER"):
        try_models(configure(MODEL_ANSWER="mouth"))
