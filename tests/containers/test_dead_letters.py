"""However a scan's message is dead-lettered, the scan fails with a reason within 10 s and the message is kept."""

import json
import uuid
from base64 import b64decode
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any

import pytest
import redis

from app import topology
from app.state.record import Status, Step, task_key
from lab.model.answers import VISION_SCHEMA
from tests.common.clients import Broker, Json, ModelControl, Scans, wait_for
from tests.common.rewards import CAN
from tests.containers.support.application import API, REWARDS, WORKER, Application

pytestmark = pytest.mark.usefixtures("clean_queues")

PROMISED_SECONDS = 10
VISION = topology.VISION.queue
DEAD_VISION = topology.dead_letter_queue(VISION)
BROKERS_PORT = 5672


@pytest.fixture(scope="module")
def store(application: Application) -> redis.Redis:
    return application.redis()


@pytest.mark.long
def test_dead_letter_consumer_uses_heartbeats(broker: Broker) -> None:
    """Without heartbeats, the broker would hold up to 100 letters for a node that failed silently."""

    def list_connections() -> list[Json]:
        consumers = broker.http.get(f"/api/consumers/{topology.VHOST}").raise_for_status().json()
        channels = [it["channel_details"] for it in consumers if it["queue"]["name"] == topology.DEAD_SCANS]
        names = {channel["connection_name"] for channel in channels if channel}
        connections = broker.http.get("/api/connections").raise_for_status().json()
        return [connection for connection in connections if connection["name"] in names and "timeout" in connection]

    # The API is ready before it subscribes, and the broker's statistics appear some seconds later.
    [connection] = wait_for("the statistics of the consumer's connection", list_connections)
    assert 0 < connection["timeout"] <= 30


@dataclass(frozen=True)
class IdleScan:
    """A scan with no message in flight, so that a test can publish its own message for it."""

    task_id: str

    @property
    def headers(self) -> dict[str, Any]:
        """Returns the Celery headers of the first message in the scan's chain."""
        return {"task": topology.VISION.name, "id": self.task_id, "root_id": self.task_id, "lang": "py", "retries": 0}

    @property
    def body(self) -> str:
        return json.dumps([[self.task_id], {}, {"callbacks": None, "errbacks": None, "chain": None, "chord": None}])


def idle_scan(store: redis.Redis) -> IdleScan:
    task_id = str(uuid.uuid4())
    fields = {"id": task_id, "status": Status.QUEUED, "step": Step.PENDING, "progress": 0, "version": 1, "attempt": 1}
    store.hset(task_key(task_id), mapping={**fields, "image_url": CAN})
    store.expire(task_key(task_id), 600)
    return IdleScan(task_id)


@contextmanager
def assert_fails_soon(scans: Scans, task_id: str, what: str = "the scan") -> Iterator[None]:
    """Asserts that the scan fails within the promised time after the block, and that this ends its open stream."""
    with scans.stream(task_id) as events:
        yield
        wait_for(f"{what} to fail", lambda: scans.status(task_id)["status"] == "failed", PROMISED_SECONDS)
        assert_failed(list(events)[-1].data)
    assert_failed(scans.status(task_id))


def assert_failed(state: Json) -> None:
    assert state["status"] == "failed"
    assert state["error"]["code"]
    assert any("가" <= letter <= "힣" for letter in state["error"]["message"]), "the error message is not in Korean"


def deaths(broker: Broker, *scans: IdleScan) -> list[tuple[str, str]]:
    """Returns where and why these scans' messages were dead-lettered, from their latest x-death entry."""

    def theirs() -> list[Json]:
        searchable = [
            (item, f"{item['properties']} {b64decode(item['payload'])!r}") for item in broker.messages(DEAD_VISION)
        ]
        found = [item for item, text in searchable if any(scan.task_id in text for scan in scans)]
        return found if len(found) == len(scans) else []

    letters = wait_for("a dead letter of each scan", theirs)
    latest = [letter["properties"]["headers"]["x-death"][0] for letter in letters]
    return [(death["queue"], death["reason"]) for death in latest]


JSON = {"content_type": "application/json", "content_encoding": "utf-8"}
UNREADABLE: dict[str, Callable[[IdleScan], tuple[str | bytes, dict[str, Any]]]] = {
    "a body that is not JSON": lambda lone: (b"\x80\x04}{", {**JSON, "headers": lone.headers}),
    "a body of another form": lambda lone: ('{"task": 1}', {**JSON, "headers": lone.headers}),
    "another content type": lambda lone: (lone.body, {"content_type": "text/x-letter", "headers": lone.headers}),
    "a pickle": lambda lone: (
        b"\x80\x04N.",
        {"content_type": "application/x-python-serialize", "content_encoding": "binary", "headers": lone.headers},
    ),
    "no such task": lambda lone: (lone.body, {**JSON, "headers": {**lone.headers, "task": "scan.nothing"}}),
    "no headers": lambda lone: (lone.body, JSON),
    "no headers and no body": lambda lone: ("", {**JSON, "correlation_id": lone.task_id}),
    "a time to begin": lambda lone: (lone.body, {**JSON, "headers": {**lone.headers, "eta": "2999-01-01T00:00:00"}}),
    "a time to end": lambda lone: (lone.body, {**JSON, "headers": {**lone.headers, "expires": "2000-01-01T00:00:00"}}),
}


def test_undecodable_message_fails_its_scan(scans: Scans, broker: Broker, store: redis.Redis) -> None:
    lone = {fault: idle_scan(store) for fault in UNREADABLE}
    with ExitStack() as all_fail:
        for fault, scan in lone.items():
            all_fail.enter_context(assert_fails_soon(scans, scan.task_id, f"the scan whose message has {fault}"))
            body, properties = UNREADABLE[fault](scan)
            broker.publish(topology.SCAN.name, VISION, body, **properties)
    codes = {fault: scans.status(scan.task_id)["error"]["code"] for fault, scan in lone.items()}
    assert codes == dict.fromkeys(UNREADABLE, "undeliverable")
    assert deaths(broker, *lone.values()) == [(VISION, "rejected")] * len(lone)


def test_expiry_and_delivery_limit_fail_scan(
    scans: Scans, broker: Broker, store: redis.Redis, application: Application
) -> None:
    def give_back() -> bool:
        """Fetches and requeues the message through the management API, as if a worker had died."""
        body = {"count": 1, "ackmode": "reject_requeue_true", "encoding": "auto"}
        return bool(broker.http.post(f"/api/queues/{broker.vhost}/{VISION}/get", json=body).json())

    late = idle_scan(store)
    unlucky = idle_scan(store)
    with application.healthy_afterwards(), application.unreachable(BROKERS_PORT, WORKER):
        application.cut_off(WORKER)
        with assert_fails_soon(scans, late.task_id):
            broker.publish(topology.SCAN.name, VISION, late.body, **JSON, headers=late.headers, expiration="500")
        with assert_fails_soon(scans, unlucky.task_id):
            broker.publish(topology.SCAN.name, VISION, unlucky.body, **JSON, headers=unlucky.headers)
            deliveries = 0
            while give_back():
                deliveries += 1
                assert deliveries <= 2 * topology.WORK_DELIVERY_LIMIT
    assert scans.status(late.task_id)["error"]["code"] == "waited_too_long"
    assert scans.status(unlucky.task_id)["error"]["code"] == "undeliverable"
    assert deaths(broker, late, unlucky) == [(VISION, "expired"), (VISION, "delivery_limit")]


@pytest.mark.parametrize("task", topology.SCAN_TASKS, ids=lambda task: task.name)
def test_unroutable_message_fails_its_scan(
    task: topology.Task, scans: Scans, broker: Broker, model: ModelControl
) -> None:
    with model.set(vision_seconds=0.1), broker.unbound(task.exchange, task.queue, task.queue):
        task_id = scans.submit_url(CAN)
        with assert_fails_soon(scans, task_id):
            pass
    assert scans.status(task_id)["error"]["code"] == "undeliverable"
    assert_kept(unrouted(broker, task_id))


def unrouted(broker: Broker, task_id: str) -> Json:
    """Returns the scan's message from the queue of unroutable messages."""

    def found() -> Json:
        letters = broker.messages(topology.UNROUTED_QUEUE)
        return next(
            (letter for letter in letters if letter["properties"].get("headers", {}).get("root_id") == task_id), {}
        )

    return wait_for("its message among those without a queue", found)


def assert_kept(letter: Json) -> None:
    assert "expiration" not in letter["properties"], "the dead letter would expire early"


def test_unroutable_retry_fails_scan_and_is_dead_lettered(
    scans: Scans, broker: Broker, model: ModelControl, application: Application
) -> None:
    """The retry expires within seconds instead of waiting. The commands are from the ``UnroutedMessages`` runbook."""
    retry_queue = topology.SCAN_LADDER[0].name
    with (
        model.set(vision_seconds=0.1, fault="error500", fault_schema=VISION_SCHEMA),
        broker.unbound(retry_queue, retry_queue),
    ):
        task_id = scans.submit_url(CAN)
        with assert_fails_soon(scans, task_id):
            pass
    assert_kept(unrouted(broker, task_id))

    desk = ("python", "-m", "app.deadletters")
    queue = f"--queue={topology.UNROUTED_QUEUE}"
    shown = json.loads(application.exec(REWARDS, *desk, "show", queue).stdout)
    assert (shown["task_id"], shown["queue"], shown["reason"]) == (task_id, VISION, "unrouted")
    assert [(death["exchange"], death["routing-keys"]) for death in shown["headers"]["x-death"]] == [
        (retry_queue, [VISION])
    ]
    application.exec(REWARDS, *desk, "retry", queue, "--yes")
    assert scans.finish(task_id)["status"] == "completed"


def test_alternate_exchanges_drop_message_expiration(broker: Broker) -> None:
    exchanges = [exchange.name for exchange in topology.EXCHANGES if exchange.alternate]
    with ExitStack() as no_bindings:
        for binding in topology.BINDINGS:
            if binding.exchange in exchanges and not binding.routing_key:
                no_bindings.enter_context(broker.unbound(binding.exchange, binding.queue))
        for exchange in exchanges:
            broker.publish(exchange, "nobody", exchange, expiration="1")

    def letters() -> list[Json]:
        found = broker.messages(topology.UNROUTED_QUEUE)
        return found if len(found) == len(exchanges) else []

    for letter in wait_for("a letter from each exchange", letters):
        assert_kept(letter)


def test_scan_waits_for_missing_topology(
    scans: Scans, broker: Broker, model: ModelControl, application: Application
) -> None:
    """The broker confirms a message even if no binding or alternate exchange routes it, so it would be lost."""

    def refusals() -> int:
        return application.logs(API).count("scans wait in the outbox: the broker is not accepting messages")

    before = refusals()
    with ExitStack() as topology_before:
        topology_before.enter_context(broker.unbound(topology.ALTERNATE.name, topology.ALTERNATE.name))
        topology_before.enter_context(broker.unbound(topology.SCAN.name, VISION, VISION))
        task_id = scans.submit_url(CAN)
        wait_for("the API to see that its message found no queue", lambda: refusals() > before)
        assert scans.status(task_id)["status"] == "queued"
    assert scans.finish(task_id)["status"] == "completed"


@pytest.mark.long
def test_stale_dead_letter_changes_no_scan(
    scans: Scans, broker: Broker, model: ModelControl, application: Application
) -> None:
    """The letter refers to no scan, to a finished scan, or to a scan that another copy of the message is running."""

    def seen(fate: str = "") -> float:
        return application.metric(API, "scan_dead_letters_total", fate)

    done = scans.submit_url(CAN)
    end = scans.settle(done)
    seen_before = seen()
    failed_before = seen('scan="failed"')
    with model.set(vision_seconds=1.5):
        going_on = scans.submit_url(CAN)
        wait_for("the model call", lambda: scans.status(going_on)["status"] == "processing")
        broker.publish(topology.SCAN.name, VISION, "nothing at all", **JSON)
        for task_id in (done, going_on):
            broker.publish(topology.SCAN.name, VISION, "garbage", **JSON, headers=IdleScan(task_id).headers)
        assert scans.finish(going_on)["status"] == "completed"
    wait_for("the API to have seen all of them", lambda: seen() >= seen_before + 3)
    assert seen('scan="failed"') == failed_before
    assert scans.status(done) == end
