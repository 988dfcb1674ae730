"""Tests that each component of the app propagates the trace context to the next."""

import itertools
import json
import threading
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import grpc
import pytest
from opentelemetry.trace import SpanKind
from pydantic import BaseModel

from app import topology
from app.api.relay import Relay
from app.character import character_pb2_grpc
from app.character.client import CharacterClient, CharacterRefused
from app.character.decisions import Decision as Decided
from app.character.rewards import Character, Classification, Reward, RewardRequest, RewardStatus
from app.character.service import CharacterService
from app.events import CONTENT_TYPE, RewardGranted, read_event, write_event
from app.events.my import User
from app.events.saving import traced
from app.messaging.configuration import create_celery
from app.messaging.messages import TaskMessage
from app.messaging.publishing import ConfirmingCelery
from app.model_client.chat import ModelClient, ModelUnavailable
from app.settings import ApiSettings
from app.steps.running import Decision, Reject, Retry, Succeeded
from app.tracing import names
from app.tracing.spans import span
from app.tracing.traceparent import read_traceparent
from app.worker import tasks
from app.worker.kinds import publisher
from tests.common.collector import NAMES
from tests.unit.app.brokers import FakeBroker, work
from tests.unit.app.conftest import Api, Recorded

SCAN = "f3f1a4c2-7b1e-4c0b-9a55-0d7d7f0f5f10"
TRACE, SPAN = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
GIVEN = f"00-{TRACE}-{SPAN}-01"
CAN = Character(code="can", name="캔", type="금속", dialog="안녕")


def span_id(traceparent: str | None) -> int:
    assert traceparent is not None
    return int(ids(traceparent)[1], 16)


def ids(text: str | None) -> tuple[str, str]:
    return (text or "")[3:35], (text or "")[36:52]


# From the client through the outbox.


def test_a_post_goes_on_with_its_callers_trace_and_its_scan_with_the_posts(api: Api, recorded: Recorded) -> None:
    body = {"image_url": "https://photos.example.com/can.jpg"}
    answer = api.post(json=body, headers={"traceparent": GIVEN})
    post = recorded.finished()["POST /classify/async"]
    assert post.parent is not None
    assert (f"{post.parent.trace_id:032x}", f"{post.parent.span_id:016x}") == (TRACE, SPAN)
    [kept] = api.scans.traceparents
    assert ids(kept) == (TRACE, f"{post.context.span_id:016x}")
    assert post.kind is SpanKind.SERVER
    assert post.attributes == {names.TASK_ID: answer.json()["task_id"], names.OUTCOME: "accepted"}


def test_a_post_with_a_bad_traceparent_begins_a_trace(api: Api, recorded: Recorded) -> None:
    body = {"image_url": "https://photos.example.com/can.jpg"}
    assert api.post(json=body, headers={"traceparent": "00-not-a-trace"}).status_code == 202
    assert recorded.finished()["POST /classify/async"].parent is None


def test_a_refused_post_is_told_by_its_problem(api: Api, recorded: Recorded) -> None:
    assert api.post(json={"image_url": "http://10.0.0.1/secret?token=1"}).status_code == 422
    attributes = recorded.finished()["POST /classify/async"].attributes
    assert attributes is not None
    assert set(attributes) == {names.OUTCOME}


def test_without_an_endpoint_nothing_of_the_callers_trace_is_kept(api: Api) -> None:
    api.post(json={"image_url": "https://photos.example.com/can.jpg"}, headers={"traceparent": GIVEN})
    assert api.scans.traceparents == [None]


def relayed(entry: dict[bytes, bytes], publish: Any) -> bool:
    nothing: Any = None
    relay = Relay(nothing, nothing, threads=1)
    relay.publish = publish  # type: ignore[method-assign]
    return relay._hand_over({b"task_id": SCAN.encode(), **entry}, threading.Event())


def test_the_relay_goes_on_with_the_trace_of_an_entry(recorded: Recorded) -> None:
    seen: list[str | None] = []

    def publish(task_id: str) -> None:
        with span("publishing") as inner:
            seen.append(inner.traceparent)

    assert relayed({b"traceparent": GIVEN.encode()}, publish)
    found = recorded.finished()
    assert ids(seen[0])[0] == TRACE
    parent = found["relay"].parent
    assert parent is not None
    assert f"{parent.span_id:016x}" == SPAN
    assert found["publishing"].parent == found["relay"].context


def test_the_relay_begins_a_trace_for_a_scan_that_was_opened_again(recorded: Recorded) -> None:
    assert relayed({b"trace_link": GIVEN.encode()}, lambda _: None)
    relay = recorded.finished()["relay"]
    assert relay.parent is None
    assert [f"{link.context.trace_id:032x}" for link in relay.links] == [TRACE]


# Through the chain of tasks.


class Messages:
    """A fake broker that records published messages, with a worker that processes them."""

    def __init__(self, celery: ConfirmingCelery, monkeypatch: pytest.MonkeyPatch) -> None:
        self._celery = celery
        for task in topology.SCAN_TASKS:
            tasks.register(celery, task, lambda *_: self.decision)
        self.sent = FakeBroker().serve(monkeypatch).sent

    def work(self, decision: Decision, **headers: Any) -> None:
        """Processes the oldest message, with ``decision`` as the step's outcome."""
        self.decision = decision
        work(self._celery, self.sent.pop(0).delivered(**headers))


class Rewarded:
    """A reward step that publishes a grant."""

    def __init__(self, celery: ConfirmingCelery) -> None:
        self._publish = publisher(celery)

    def run(self, argument: Any, retries_left: int) -> Decision:
        self._publish(RewardGranted(task_id=SCAN, user_id="u1", character=CAN, granted_at=datetime.now(UTC)))
        return Succeeded(is_news=True)


@pytest.fixture
def celery(environment: Mapping[str, str]) -> ConfirmingCelery:
    made = create_celery(ApiSettings(), name="test", publishing_connections=2)
    tasks.register(made, topology.REWARD_TASK, Rewarded(made).run)
    return made


@pytest.fixture
def messages(celery: ConfirmingCelery, monkeypatch: pytest.MonkeyPatch) -> Messages:
    return Messages(celery, monkeypatch)


def done(argument: Any = SCAN) -> Succeeded:
    return Succeeded(is_news=True, argument=argument)


def test_a_chain_is_one_trace_from_its_first_message_to_its_event(
    celery: ConfirmingCelery, messages: Messages, recorded: Recorded
) -> None:
    with span("relay"):
        celery.publish(TaskMessage.of_scan(SCAN))
    for decision in (done(), done(), done({"task_id": SCAN}), done()):
        messages.work(decision)
    [sent] = messages.sent

    found = recorded.finished()
    order = ["relay"]
    for task in topology.CHAIN:
        order += [f"publish {task.exchange}:{task.queue}", f"process {task.queue}"]
    order.append("publish reward.events")
    assert set(found) == set(order)
    for parent, child in itertools.pairwise(order):
        own = found[child].parent
        assert own is not None, child
        assert own.span_id == found[parent].context.span_id, f"{child} does not come from {parent}"
    assert {one.context.trace_id for one in found.values()} == {found["relay"].context.trace_id}

    event = read_event(sent.body, CONTENT_TYPE, RewardGranted)
    assert span_id(event.traceparent) == found["publish reward.events"].context.span_id
    assert json.loads(sent.body)["traceparent"] == event.traceparent, "as the CloudEvents' extension has it"


def test_a_retry_stays_in_the_trace_and_says_which_try_it_is(
    celery: ConfirmingCelery, messages: Messages, recorded: Recorded
) -> None:
    with span("relay"):
        celery.publish(TaskMessage.of_scan(SCAN))
    messages.work(Retry("the model is away"), **{"x-delivery-count": 2, "x-acquired-count": 3})
    [retry] = messages.sent
    assert not set(retry.headers) & {"x-delivery-count", "x-acquired-count"}, "they tell of the message before"
    assert retry.headers["traceparent"] != GIVEN

    spans_before = recorded.finished()
    again = Recorded()
    messages.work(done())
    first, second = spans_before["process scan.vision"], again.finished()["process scan.vision"]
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


def test_a_task_that_is_given_up_is_a_fault_and_publishes_nothing(
    celery: ConfirmingCelery, messages: Messages, recorded: Recorded
) -> None:
    celery.publish(TaskMessage.of_scan(SCAN))
    messages.work(Reject("four tries"))
    assert not messages.sent
    attributes = recorded.finished()["process scan.vision"].attributes
    assert attributes is not None
    assert attributes[names.OUTCOME] == "failed"


def test_what_a_task_says_of_itself_is_in_the_list_of_what_may_be_said(
    celery: ConfirmingCelery, messages: Messages, recorded: Recorded
) -> None:
    celery.publish(TaskMessage.of_scan(SCAN))
    messages.work(done())
    for one in recorded.finished().values():
        assert set(one.attributes or ()) <= NAMES


def test_a_message_with_a_bad_trace_is_worked_on(
    celery: ConfirmingCelery, messages: Messages, recorded: Recorded
) -> None:
    celery.publish(TaskMessage.of_scan(SCAN))
    messages.work(done(), traceparent="garbage", **{"eco2-trace-link": {"a": 1}, "x-delivery-count": "many"})
    assert recorded.finished()["process scan.vision"].parent is None
    assert len(messages.sent) == 1


def test_without_an_endpoint_messages_carry_no_trace(celery: ConfirmingCelery, messages: Messages) -> None:
    celery.publish(TaskMessage.of_scan(SCAN))
    assert not [name for name in messages.sent[0].headers if "trace" in name]
    messages.work(done())
    assert not [name for name in messages.sent[0].headers if "trace" in name]


# To the model, Character and the savers.


class Advice(BaseModel):
    text: str


def test_a_call_of_the_model_is_a_span_that_says_how_it_went(recorded: Recorded) -> None:
    client = ModelClient(base_url="http://127.0.0.1:9/v1?key=hidden", api_key="hidden", timeout_seconds=2)
    with closing(client) as model, pytest.raises(ModelUnavailable):
        model.complete(model="m", name="disposal", messages=[{"role": "user", "content": "hidden"}], answer=Advice)
    call = recorded.finished()["ask the model"]
    assert call.kind is SpanKind.CLIENT
    assert call.attributes == {names.STEP: "disposal", names.OUTCOME: "ModelUnavailable"}


@contextmanager
def serving() -> Iterator[int]:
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


def ask(port: int, user_id: str = "u1") -> Reward:
    client = CharacterClient("127.0.0.1", port, timeout_seconds=5)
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


def test_a_call_of_character_is_a_span_on_both_sides(recorded: Recorded) -> None:
    with serving() as port:
        assert ask(port).status is RewardStatus.GRANTED
    server, client = recorded.all()
    assert (server.kind, client.kind) == (SpanKind.SERVER, SpanKind.CLIENT)
    assert server.name == client.name == "eco2.character.v1.CharacterService/GrantReward"
    assert server.parent is not None
    assert (server.parent.trace_id, server.parent.span_id) == (client.context.trace_id, client.context.span_id)
    for one in (server, client):
        assert one.attributes == {names.TASK_ID: SCAN, names.OUTCOME: "OK"}


def test_a_refused_call_of_character_is_a_fault_on_both_sides(recorded: Recorded) -> None:
    with serving() as port, pytest.raises(CharacterRefused):
        ask(port, user_id="no user's")
    server, client = recorded.all()
    assert (server.attributes or {})[names.OUTCOME] == (client.attributes or {})[names.OUTCOME] == "INVALID_ARGUMENT"


def test_character_is_called_without_an_endpoint_too() -> None:
    with serving() as port:
        assert ask(port).status is RewardStatus.GRANTED


def event(**changed: Any) -> RewardGranted:
    return replace(RewardGranted(task_id=SCAN, user_id="u1", character=CAN, granted_at=datetime.now(UTC)), **changed)


def test_a_saved_batch_is_linked_to_its_events_and_says_when_it_failed(recorded: Recorded) -> None:
    def fail(events: Sequence[RewardGranted]) -> None:
        raise ValueError(events[0].user_id)

    saved: list[RewardGranted] = []
    traced("users.save_character", saved.extend)([event(traceparent=GIVEN), event(), event(traceparent="garbage")])
    with pytest.raises(ValueError, match="u1"):
        traced("character.save_ownership", fail)([event(traceparent=GIVEN)])
    assert len(saved) == 3
    found = recorded.finished()
    good, bad = found["process users.save_character"], found["process character.save_ownership"]
    for one, outcome in ((good, "saved"), (bad, "ValueError")):
        assert one.parent is None
        assert [f"{link.context.span_id:016x}" for link in one.links] == [SPAN]
        assert one.attributes is not None
        assert one.attributes[names.OUTCOME] == outcome


@pytest.mark.parametrize("garbage", ["not a trace", 7, None, {"a": [1]}])
def test_an_event_is_read_whatever_its_trace_is(garbage: Any) -> None:
    document = json.loads(write_event(event()))
    assert "traceparent" not in document
    read = read_event(json.dumps(document | {"traceparent": garbage}).encode(), CONTENT_TYPE, RewardGranted)
    assert read.user_id == "u1"
    assert read_traceparent(read.traceparent) is None
