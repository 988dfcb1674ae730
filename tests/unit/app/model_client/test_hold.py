"""Tests when the client holds back calls to a model that refuses them."""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from types import SimpleNamespace
from unittest.mock import patch
from uuid import uuid4

import pytest
from prometheus_client import REGISTRY

from app.model_client import chat, hold
from app.model_client.chat import ModelClient
from app.model_client.errors import Action, CallFailed, Decision
from app.model_client.hold import PAUSE_SECONDS, REFUSED_SCANS, TRIAL_SECONDS
from app.runtime.logs import current_task_id
from app.state.record import Reason
from app.steps import chain
from app.steps.running import StepFailed
from tests.common.app.fakes import STEP_INPUT, run_with_model
from tests.common.app.model_endpoint import HELLO, Endpoint, Json, Reply, Response, answer, connect, refusal

DOWN = refusal(503, "Unavailable.")
PATIENT_SECONDS = 30


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    clock = SimpleNamespace(now=0.0)
    monkeypatch.setattr(hold, "time", SimpleNamespace(monotonic=lambda: clock.now))
    return clock


@pytest.fixture
def endpoint(monkeypatch: pytest.MonkeyPatch, clock: SimpleNamespace) -> Endpoint:
    endpoint = Endpoint()
    endpoint.always(DOWN)
    monkeypatch.setattr(chat, "HttpTransport", lambda *_: endpoint)
    return endpoint


@pytest.fixture
def client(endpoint: Endpoint) -> ModelClient:
    return connect()


def ask(
    client: ModelClient, model: str = "m", form: str = "said", scan: str = "", probe: bool = False
) -> Decision | None:
    """Returns the decision about the failure of a scan's call, or None if it was answered."""
    token = current_task_id.set(scan or str(uuid4()))
    try:
        client.complete(model=model, name=form, messages=[], answer=Reply, probe=probe)
    except CallFailed as failure:
        return failure.decision
    finally:
        current_task_id.reset(token)
    return None


def start_hold(client: ModelClient, model: str = "m", probe: bool = False) -> Decision:
    *_, last = (ask(client, model, probe=probe) for _ in range(REFUSED_SCANS))
    assert last is not None
    return last


@contextmanager
def running_call(client: ModelClient, endpoint: Endpoint, response: Response) -> Iterator[Future[Decision | None]]:
    """Keeps a call running during the block. It and later calls then get ``response``."""
    has_started, may_end = threading.Event(), threading.Event()

    def respond(_: Json) -> Response:
        has_started.set()
        may_end.wait(PATIENT_SECONDS)
        return response

    endpoint.respond = respond
    with ThreadPoolExecutor(1) as threads:
        call = threads.submit(ask, client)
        assert has_started.wait(PATIENT_SECONDS)
        endpoint.always(response)
        try:
            yield call
        finally:
            may_end.set()


@pytest.mark.parametrize("response", [DOWN, refusal(401, "No."), refusal(400, "Odd."), ConnectionRefusedError()])
def test_held_call_waits_like_a_refused_one(
    client: ModelClient, endpoint: Endpoint, response: Response | Exception
) -> None:
    endpoint.always(response)
    refused = start_hold(client)
    endpoint.requests.clear()
    assert (ask(client), endpoint.requests) == (refused._replace(action=Action.HOLD), [])


@pytest.mark.parametrize("models", [["m"], ["eyes", "mouth"]])
@pytest.mark.parametrize("response", [DOWN, refusal(500, "Odd."), refusal(400, "No response_format.")])
def test_hold_allows_at_most_30_requests_per_minute(
    client: ModelClient, endpoint: Endpoint, clock: SimpleNamespace, response: Response, models: list[str]
) -> None:
    endpoint.always(response)
    for model in models:
        start_hold(client, model, probe=True)
    endpoint.requests.clear()
    for _ in range(600):
        clock.now += 0.1
        for model in models:
            ask(client, model)
    assert 15 < len(endpoint.requests) <= 30


def test_one_answer_ends_the_hold(client: ModelClient, endpoint: Endpoint, clock: SimpleNamespace) -> None:
    start_hold(client)
    clock.now += PAUSE_SECONDS
    endpoint.always(answer(HELLO))
    assert ask(client) is None
    endpoint.always(DOWN)
    assert start_hold(client).action is Action.WAIT


def test_hold_spares_other_models_and_forms(client: ModelClient, endpoint: Endpoint) -> None:
    start_hold(client)
    endpoint.always(answer(HELLO))
    assert (ask(client, model="other"), ask(client, form="other")) == (None, None)


@pytest.mark.parametrize(
    "response", [refusal(429, "Slow down."), refusal(400, "Bad image."), refusal(502, "Crashed."), TimeoutError()]
)
def test_failures_that_may_spare_other_scans_start_no_hold(
    client: ModelClient, endpoint: Endpoint, response: Response | Exception
) -> None:
    endpoint.always(response)
    start_hold(client)
    endpoint.always(answer(HELLO))
    assert ask(client) is None


def test_refusals_of_one_scan_start_no_hold(client: ModelClient, endpoint: Endpoint) -> None:
    for _ in range(2 * REFUSED_SCANS):
        ask(client, scan="bad")
    endpoint.always(answer(HELLO))
    assert ask(client) is None


def test_refusals_beside_a_running_call_start_no_hold(client: ModelClient, endpoint: Endpoint) -> None:
    with running_call(client, endpoint, answer(HELLO)):
        endpoint.always(DOWN)
        start_hold(client)
        endpoint.always(answer(HELLO))
        assert ask(client) is None


@pytest.mark.parametrize(("response", "action", "requests"), [(answer(HELLO), None, 2), (DOWN, Action.HOLD, 1)])
def test_call_during_a_trial_awaits_its_result(
    client: ModelClient,
    endpoint: Endpoint,
    clock: SimpleNamespace,
    response: Response,
    action: Action | None,
    requests: int,
) -> None:
    start_hold(client)
    clock.now += PAUSE_SECONDS
    endpoint.requests.clear()
    with ThreadPoolExecutor(1) as threads, running_call(client, endpoint, response):
        other = threads.submit(ask, client)
        time.sleep(0.1)
        assert not other.done()
    decision = other.result()
    assert (decision and decision.action, len(endpoint.requests)) == (action, requests)


def test_slow_trial_ends_the_hold(client: ModelClient, endpoint: Endpoint, clock: SimpleNamespace) -> None:
    start_hold(client)
    clock.now += PAUSE_SECONDS
    with running_call(client, endpoint, answer(HELLO)) as trial:
        clock.now += TRIAL_SECONDS
        assert (ask(client), trial.done()) == (None, False)


def test_held_step_does_not_download_its_picture(client: ModelClient) -> None:
    for _ in range(REFUSED_SCANS):
        ask(client, "eyes", chain.CLASSIFICATION_FORM)
    with patch.object(chain, "picture_url") as picture_url, pytest.raises(StepFailed) as raised:
        run_with_model(chain.classify_photo, client, STEP_INPUT)
    assert (raised.value.reason, raised.value.decision.action) == (Reason.MODEL_UNAVAILABLE, Action.HOLD)
    picture_url.assert_not_called()


def test_held_calls_keep_the_alerts_firing(client: ModelClient, endpoint: Endpoint) -> None:
    endpoint.always(refusal(401, "No."))
    model = str(uuid4())
    start_hold(client, model)
    ask(client, model)
    unavailable = REGISTRY.get_sample_value("scan_model_calls_total", {"model": model, "outcome": "unavailable"})
    assert (len(endpoint.requests), unavailable) == (REFUSED_SCANS, REFUSED_SCANS + 1)
    assert REGISTRY.get_sample_value("scan_model_misconfigured", {"cause": "key"}) == 1
