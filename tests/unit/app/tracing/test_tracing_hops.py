"""Tests that each component of the app propagates the trace context to the next."""

import itertools
import json
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import grpc
import pytest
from opentelemetry.trace import SpanKind
from pydantic import BaseModel

from app import clients, topology
from app.api.relay import Relay
from app.celery import Application
from app.character import character_pb2_grpc
from app.character.client import CharacterClient, CharacterRefused
from app.character.decisions import Decision as Decided
from app.character.service import CharacterService
from app.domain.rewards import Character, Classification, Reward, RewardRequest, RewardStatus
from app.events import CONTENT_TYPE, RewardGranted, read_event, write_event
from app.events.my import User
from app.events.saving import with_tracing
from app.messaging.failures import PermanentFailure, TemporaryFailure
from app.model_client.chat import ModelClient
from app.model_client.errors import (
    CallFailed,
)
from app.steps.base_tasks import StepTask
from app.tasks import scan_chain
from app.tracing import names
from app.tracing.spans import start_span
from app.tracing.traceparent import read_traceparent
from tests.common.app.brokers import FakeBroker, work
from tests.common.app.fakes import Api, FakeSteps, SpanRecorder
from tests.common.collector import NAMES

SCAN = "f3f1a4c2-7b1e-4c0b-9a55-0d7d7f0f5f10"
TRACE = "0af7651916cd43dd8448eb211c80319c"
SPAN = "b7ad6b7169203331"
TRACEPARENT = f"00-{TRACE}-{SPAN}-01"
CAN = Character(code="can", name="캔", type="금속", dialog="안녕")


def span_id(traceparent: str | None) -> int:
    assert traceparent is not None
    return int(ids(traceparent)[1], 16)


def ids(text: str | None) -> tuple[str, str]:
    return (text or "")[3:35], (text or "")[36:52]


# From the client through the outbox.


def test_post_propagates_caller_trace_to_scan(api: Api, span_recorder: SpanRecorder) -> None:
    body = {"image_url": "https://photos.example.com/can.jpg"}
    response = api.post(json=body, headers={"traceparent": TRACEPARENT})
    post = span_recorder.finished()["POST /classify/async"]
    assert post.parent is not None
    assert (f"{post.parent.trace_id:032x}", f"{post.parent.span_id:016x}") == (TRACE, SPAN)
    [kept] = api.scans.traceparents
    assert ids(kept) == (TRACE, f"{post.context.span_id:016x}")
    assert post.kind is SpanKind.SERVER
    assert post.attributes == {names.TASK_ID: response.json()["task_id"][:8], names.OUTCOME: "accepted"}


def test_post_with_a_bad_traceparent_begins_a_trace(api: Api, span_recorder: SpanRecorder) -> None:
    body = {"image_url": "https://photos.example.com/can.jpg"}
    assert api.post(json=body, headers={"traceparent": "00-not-a-trace"}).status_code == 202
    assert span_recorder.finished()["POST /classify/async"].parent is None


def test_rejected_post_records_only_outcome(api: Api, span_recorder: SpanRecorder) -> None:
    assert api.post(json={"image_url": "http://10.0.0.1/secret?token=1"}).status_code == 422
    attributes = span_recorder.finished()["POST /classify/async"].attributes
    assert attributes is not None
    assert set(attributes) == {names.OUTCOME}


def test_disabled_tracing_drops_caller_context(api: Api) -> None:
    api.post(json={"image_url": "https://photos.example.com/can.jpg"}, headers={"traceparent": TRACEPARENT})
    assert api.scans.traceparents == [None]


def relay_entry(entry: dict[bytes, bytes], publish: Any) -> bool:
    nothing: Any = None
    relay = Relay(nothing, threads=1)
    relay.publish = publish  # type: ignore[method-assign]
    return relay._try_publish_entry((b"1-0", {b"task_id": SCAN.encode(), **entry}), threading.Event())


def test_relay_continues_entry_trace(span_recorder: SpanRecorder) -> None:
    seen: list[str | None] = []

    def publish(task_id: str) -> None:
        with start_span("publishing") as inner:
            seen.append(inner.traceparent)

    assert relay_entry({b"traceparent": TRACEPARENT.encode()}, publish)
    spans = span_recorder.finished()
    assert ids(seen[0])[0] == TRACE
    parent = spans["relay"].parent
    assert parent is not None
    assert f"{parent.span_id:016x}" == SPAN
    assert spans["publishing"].parent == spans["relay"].context


def test_relay_starts_linked_trace_for_reopened_scan(span_recorder: SpanRecorder) -> None:
    assert relay_entry({b"trace_link": TRACEPARENT.encode()}, lambda _: None)
    relay = span_recorder.finished()["relay"]
    assert relay.parent is None
    assert [f"{link.context.trace_id:032x}" for link in relay.links] == [TRACE]


# Through the chain of tasks.


class Messages:
    """A fake broker that records published messages, with a worker that processes them."""

    def __init__(self, celery: Application, monkeypatch: pytest.MonkeyPatch) -> None:
        self._celery = celery
        self._step = Mock(return_value={"task_id": SCAN})
        monkeypatch.setattr(StepTask, "run_once", self._step)
        monkeypatch.setattr(clients, "step_store", FakeSteps)
        monkeypatch.setattr(clients, "rewards", lambda: Mock(run=lambda _: clients.publish_reward(event())))
        self.sent = FakeBroker().serve(monkeypatch).sent

    def work(self, failure: Exception | None = None, **headers: Any) -> None:
        """Processes the oldest message. Its step succeeds, or raises ``failure``."""
        self._step.side_effect = failure
        work(self._celery, self.sent.pop(0).delivered(**headers))


@pytest.fixture
def messages(celery: Application, monkeypatch: pytest.MonkeyPatch) -> Messages:
    return Messages(celery, monkeypatch)


def test_chain_is_one_trace_from_its_first_message_to_its_event(
    messages: Messages, span_recorder: SpanRecorder
) -> None:
    with start_span("relay"):
        scan_chain(SCAN).delay()
    for _ in topology.CHAIN:
        messages.work()
    [sent] = messages.sent

    spans = span_recorder.finished()
    order = ["relay"]
    for task in topology.CHAIN:
        order += [f"publish {task.exchange}:{task.queue}", f"process {task.queue}"]
    order.append("publish reward.events")
    assert set(spans) == set(order)
    for parent, child in itertools.pairwise(order):
        actual_parent = spans[child].parent
        assert actual_parent is not None, child
        assert actual_parent.span_id == spans[parent].context.span_id, f"{child} is not a child of {parent}"
    assert {span.context.trace_id for span in spans.values()} == {spans["relay"].context.trace_id}

    event = read_event(sent.body, CONTENT_TYPE, RewardGranted)
    assert span_id(event.traceparent) == spans["publish reward.events"].context.span_id
    assert json.loads(sent.body)["traceparent"] == event.traceparent, "the event's body has the wrong trace context"


def test_retry_stays_in_trace_with_attempt_number(messages: Messages, span_recorder: SpanRecorder) -> None:
    with start_span("relay"):
        scan_chain(SCAN).delay()
    messages.work(TemporaryFailure("the model is away"), **{"x-delivery-count": 2, "x-acquired-count": 3})
    [retry] = messages.sent
    assert not set(retry.headers) & {"x-delivery-count", "x-acquired-count"}, "the retry copied the delivery headers"
    assert retry.headers["traceparent"] != TRACEPARENT

    spans_before = span_recorder.finished()
    again = SpanRecorder()
    messages.work()
    first = spans_before["process scan.vision"]
    second = again.finished()["process scan.vision"]
    assert first.attributes is not None
    assert second.attributes is not None
    waiting = spans_before["publish retry.1s:scan.vision"]
    assert waiting.parent is not None
    assert waiting.parent.span_id == first.context.span_id
    assert second.parent is not None
    assert second.parent.span_id == waiting.context.span_id
    assert second.context.trace_id == first.context.trace_id
    assert (first.attributes[names.ATTEMPT], first.attributes[names.DELIVERY]) == (1, 3)
    assert (second.attributes[names.ATTEMPT], second.attributes[names.DELIVERY]) == (2, 1)
    assert (first.attributes[names.OUTCOME], second.attributes[names.OUTCOME]) == ("retried", "succeeded")


def test_failed_task_records_error_and_publishes_nothing(messages: Messages, span_recorder: SpanRecorder) -> None:
    scan_chain(SCAN).delay()
    messages.work(PermanentFailure("four tries"))
    assert not messages.sent
    attributes = span_recorder.finished()["process scan.vision"].attributes
    assert attributes is not None
    assert attributes[names.OUTCOME] == "failed"


def test_task_span_attributes_are_allowlisted(messages: Messages, span_recorder: SpanRecorder) -> None:
    scan_chain(SCAN).delay()
    messages.work()
    for finished in span_recorder.finished().values():
        assert set(finished.attributes or ()) <= NAMES


def test_message_with_invalid_trace_is_processed(messages: Messages, span_recorder: SpanRecorder) -> None:
    scan_chain(SCAN).delay()
    messages.work(traceparent="garbage", **{"eco2-trace-link": {"a": 1}, "x-delivery-count": "many"})
    assert span_recorder.finished()["process scan.vision"].parent is None
    assert len(messages.sent) == 1


def test_disabled_tracing_adds_no_message_headers(messages: Messages) -> None:
    scan_chain(SCAN).delay()
    assert not [name for name in messages.sent[0].headers if "trace" in name]
    messages.work()
    assert not [name for name in messages.sent[0].headers if "trace" in name]


# To the model, Character and the savers.


class Advice(BaseModel):
    text: str


def test_model_call_span_records_outcome(span_recorder: SpanRecorder) -> None:
    client = ModelClient(base_url="http://127.0.0.1:9/v1?key=hidden", api_key="hidden", timeout_seconds=2)
    with closing(client) as model, pytest.raises(CallFailed):
        model.complete(model="m", name="disposal", messages=[{"role": "user", "content": "hidden"}], answer=Advice)
    call = span_recorder.finished()["ask the model"]
    assert call.kind is SpanKind.CLIENT
    assert call.attributes == {names.STEP: "disposal", names.OUTCOME: "unreachable"}


@contextmanager
def character_server() -> Iterator[int]:
    """Yields the port of a Character service that always makes the same decision."""
    reward = Reward(status=RewardStatus.GRANTED, character=CAN, catalogue_version=1, decided_at=datetime.now(UTC))
    catalogue: Any = SimpleNamespace(snapshot=None)
    decisions: Any = SimpleNamespace(decide=lambda question, snapshot: Decided(reward=reward, is_repeated=False))
    service = CharacterService(catalogue, decisions, lambda user_id: User(scans=[], characters=[], last_visit=None))
    server = grpc.server(ThreadPoolExecutor(2))
    character_pb2_grpc.add_CharacterServiceServicer_to_server(service, server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        yield port
    finally:
        server.stop(None).wait()


def request_reward(port: int, user_id: str = "u1") -> Reward:
    client = CharacterClient("127.0.0.1", port, timeout_seconds=60)
    try:
        request = RewardRequest.model_construct(
            task_id=SCAN,
            user_id=user_id,
            classification=Classification(major_category="재활용폐기물", middle_category="캔"),
            has_rules=True,
            insufficient=False,
        )
        return client.grant_reward(request)
    finally:
        client.close()


def test_character_call_has_client_and_server_spans(span_recorder: SpanRecorder) -> None:
    with character_server() as port:
        assert request_reward(port).status is RewardStatus.GRANTED
    server, client = span_recorder.all()
    assert (server.kind, client.kind) == (SpanKind.SERVER, SpanKind.CLIENT)
    assert server.name == client.name == "eco2.character.v1.CharacterService/GrantReward"
    assert server.parent is not None
    assert (server.parent.trace_id, server.parent.span_id) == (client.context.trace_id, client.context.span_id)
    for finished in (server, client):
        assert finished.attributes == {names.TASK_ID: SCAN[:8], names.OUTCOME: "OK"}


def test_rejected_character_call_marks_both_spans(span_recorder: SpanRecorder) -> None:
    with character_server() as port, pytest.raises(CharacterRefused):
        request_reward(port, user_id="no user's")
    server, client = span_recorder.all()
    assert (server.attributes or {})[names.OUTCOME] == (client.attributes or {})[names.OUTCOME] == "INVALID_ARGUMENT"


def test_character_call_works_with_tracing_disabled() -> None:
    with character_server() as port:
        assert request_reward(port).status is RewardStatus.GRANTED


def event(**changed: Any) -> RewardGranted:
    return replace(RewardGranted(task_id=SCAN, user_id="u1", character=CAN, granted_at=datetime.now(UTC)), **changed)


def test_batch_span_links_events_and_records_failure(span_recorder: SpanRecorder) -> None:
    def fail(events: Sequence[RewardGranted]) -> None:
        raise ValueError(events[0].user_id)

    saved: list[RewardGranted] = []
    with_tracing("users.save_character", saved.extend)(
        [event(traceparent=TRACEPARENT), event(), event(traceparent="garbage")]
    )
    with pytest.raises(ValueError, match="u1"):
        with_tracing("character.save_ownership", fail)([event(traceparent=TRACEPARENT)])
    assert len(saved) == 3
    spans = span_recorder.finished()
    good = spans["process users.save_character"]
    bad = spans["process character.save_ownership"]
    for finished, outcome in ((good, "saved"), (bad, "ValueError")):
        assert finished.parent is None
        assert [f"{link.context.span_id:016x}" for link in finished.links] == [SPAN]
        assert finished.attributes is not None
        assert finished.attributes[names.OUTCOME] == outcome


@pytest.mark.parametrize("garbage", ["not a trace", 7, None, {"a": [1]}])
def test_event_with_invalid_trace_is_readable(garbage: Any) -> None:
    document = json.loads(write_event(event()))
    assert "traceparent" not in document
    read = read_event(json.dumps(document | {"traceparent": garbage}).encode(), CONTENT_TYPE, RewardGranted)
    assert read.user_id == "u1"
    assert read_traceparent(read.traceparent) is None
