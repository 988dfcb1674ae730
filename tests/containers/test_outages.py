"""The broker fails under load: accepted scans are only delayed, and no message is lost or processed twice."""

import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from uuid import uuid4

import httpx
import pytest
from amqp import Message
from kombu import Connection
from kombu.transport.pyamqp import Channel

from app import topology
from app.deadletters.broker import ConfirmingPublisher
from app.messaging.confirms import CONFIRM_SECONDS, Publication
from app.settings import ApiSettings
from app.state.record import OUTBOX
from app.steps.chain import ANSWER_FORM, CLASSIFICATION_FORM
from lab.clients.processes import kill_processes
from lab.clients.rewards import RewardRows
from tests.common.clients import ModelControl, Scans, wait_for
from tests.common.load import Load
from tests.common.processes import frozen
from tests.common.rewards import assert_all_granted_once, submit
from tests.containers.support.application import API, Application
from tests.containers.support.fault_hooks import Action, Point
from tests.containers.support.faults import Faults, fault_url

PER_SECOND = 4
ONCE_PER_STEP = {CLASSIFICATION_FORM: 1, ANSWER_FORM: 1}
SECOND_API = "scan-api-2"
OUTBOX_MAX_ENTRIES = 20
"""The outbox limit of the second API."""

EXPIRING = 1000
EXPIRE_SECONDS = 5
"""Long enough to publish all messages (about 0.3 s) before the first expires, even on a slow machine."""
FORWARD_AGAIN_SECONDS = 180
"""A starting broker may look for the dead-letter exchange too early, and retries after this time."""
RUNG = topology.REWARD_LADDER[0]
TARGET = topology.archive_queue(topology.DEFAULT_QUEUE)
"""A queue without consumers. A retry queue forwards each message to the queue named by its routing key."""


def outbox_entries(application: Application) -> float:
    return application.metric(API, "scan_outbox_entries")


def assert_only_delayed(load: Load, application: Application, model: ModelControl) -> None:
    assert load.accepted
    left = load.not_completed(timeout_seconds=120)
    assert not left, f"{len(left)} of {len(load.accepted)} accepted scans did not complete: {left}"
    wait_for("an empty outbox", lambda: outbox_entries(application) == 0)
    calls = load.model_calls(model)
    assert calls == [ONCE_PER_STEP] * len(calls), "the model was not called exactly once per step"


def assert_posts_unaffected(load: Load) -> None:
    assert not load.refused, f"the broker fault made POSTs fail: {[str(post) for post in load.refused[:5]]}"
    slowest = max(load.posts, key=lambda post: post.seconds)
    assert slowest.seconds < CONFIRM_SECONDS, f"a POST took longer than the broker's confirm timeout: {slowest}"


class ExpiringMessages:
    """Messages with unique IDs that all expire at once in a retry queue, which forwards them to the target."""

    def __init__(self, application: Application, connection: Connection) -> None:
        self.ids = {f"{uuid4().hex}-{number}" for number in range(EXPIRING)}
        self._application = application
        self._channel = connection.channel()
        self._before = self._count()
        self._moment = time.time() + EXPIRE_SECONDS
        assert all(ConfirmingPublisher(connection).publish([self._publication(message_id) for message_id in self.ids]))
        assert time.time() < self._moment, "messages began to expire before all were published"

    def wait_until_some_have_arrived(self) -> int:
        """Returns the number of messages at the first poll that finds any."""
        time.sleep(max(0.0, self._moment - time.time()))
        while (arrived := self._count() - self._before) == 0:
            pass
        return arrived

    def wait_until_all_have_arrived(self) -> None:
        """Consumes the messages from the target. Unrelated messages are requeued when the connection closes."""
        found: set[str] = set()

        def are_all_there() -> bool:
            with amqp_connection(self._application) as connection:
                found.update(self._taken_out(connection.channel()))
            return found == self.ids

        try:
            wait_for("all messages", are_all_there, FORWARD_AGAIN_SECONDS + 60)
        except AssertionError as error:
            raise AssertionError(f"{len(self.ids - found)} of {EXPIRING} messages are lost") from error

    def _publication(self, message_id: str) -> Publication:
        left_ms = int((self._moment - time.time()) * 1000)
        message = Message(message_id.encode(), message_id=message_id, delivery_mode=2, expiration=str(left_ms))
        return Publication(RUNG.name, TARGET, message)

    def _count(self) -> int:
        return int(self._channel.queue_declare(TARGET, passive=True).message_count)

    def _taken_out(self, channel: Channel) -> Iterator[str]:
        while message := channel.basic_get(TARGET):
            if (message_id := message.properties.get("message_id")) in self.ids:
                channel.basic_ack(message.delivery_tag)
                yield message_id


@contextmanager
def amqp_connection(application: Application) -> Iterator[Connection]:
    connection = application.amqp()
    try:
        yield connection
    finally:
        connection.collect()  # skip the close handshake: the broker may be dead


def test_broker_crash_loses_no_scan_reward_or_expiring_message(
    application: Application, scans: Scans, photo: Path, model: ModelControl, rows: RewardRows
) -> None:
    """The broker is killed while it dead-letters messages, and is unavailable until it has restarted."""
    restarts = application.restarts("rabbitmq")
    some = 10
    with application.healthy_afterwards(), amqp_connection(application) as connection:
        expiring = ExpiringMessages(application, connection)
        rewarded = submit(scans, rows, some)
        processes = application.processes("rabbitmq")
        with Load(scans, PER_SECOND, 2 * EXPIRE_SECONDS, photo) as load:
            arrived = expiring.wait_until_some_have_arrived()
            kill_processes(processes)
            rewarded += submit(scans, rows, some, first=some)
            wait_for("the metric to tell what waits", lambda: outbox_entries(application) >= some)
    assert arrived < EXPIRING, "all messages had arrived before the broker crashed"
    assert application.restarts("rabbitmq") == restarts + 1, "the broker did not restart exactly once"
    assert_posts_unaffected(load)
    assert_only_delayed(load, application, model)
    expiring.wait_until_all_have_arrived()
    with amqp_connection(application) as connection:
        wait_for("an empty retry queue", lambda: ConfirmingPublisher(connection).count(RUNG.name)[0] == 0)
    assert_all_granted_once(scans, rows, rewarded, 180)


@pytest.mark.long
def test_frozen_broker_only_delays_scans(
    application: Application, scans: Scans, photo: Path, model: ModelControl
) -> None:
    with application.healthy_afterwards(), Load(scans, PER_SECOND, CONFIRM_SECONDS + 3, photo) as load:
        wait_for("a scan to be taken", lambda: load.accepted)
        with frozen(application.processes("rabbitmq")):
            load.wait()
    assert_posts_unaffected(load)
    assert_only_delayed(load, application, model)


@pytest.fixture(scope="module")
def second_api(application: Application) -> Iterator[Scans]:
    """Runs a second API with a low outbox limit."""
    with (
        application.running(SECOND_API, OUTBOX_MAX_ENTRIES=str(OUTBOX_MAX_ENTRIES)),
        httpx.Client(base_url=application.url(SECOND_API, 8000), timeout=30) as http,
    ):
        yield Scans(http)


@pytest.mark.long
def test_outbox_is_bounded(application: Application, second_api: Scans, photo: Path, model: ModelControl) -> None:
    count = OUTBOX_MAX_ENTRIES + 1
    with application.healthy_afterwards(), frozen(application.processes("rabbitmq")):
        with Load(second_api, 1000, count / 1000, photo) as load:
            load.wait()
        assert [len(load.accepted), len(load.refused)] == [OUTBOX_MAX_ENTRIES, 1]
        [refused] = load.refused
        assert refused.status == 429
        assert refused.has_retry_after, str(refused)
    assert_only_delayed(load, application, model)


def test_outbox_entries_of_killed_relay_are_taken_over(
    application: Application, scans: Scans, second_api: Scans, model: ModelControl
) -> None:
    """Some entries were published but not acknowledged. They are published again, but processed only once."""
    threads = ApiSettings.model_fields["publisher_threads"].default
    before = Counter(model.read_counters()["counters"]["calls"])
    with application.healthy_afterwards(), application.redis() as state:
        faults = Faults(scans, state)
        # One relay pauses on the first scan and the other on the second, so neither takes the remaining scans.
        occupying = [faults.pause_at(Point.RELAYED)[0] for _ in range(2)]
        held = [scans.submit_url(fault_url(Point.RELAYED, Action.PAUSE)) for _ in range(threads + 4)]
        faults.resume(occupying[:1])

        def published() -> list[str]:
            return [task_id for task_id in held if faults.times_seen(task_id, Point.RELAYED)]

        wait_for("a relay to hold the rest", lambda: len(published()) == threads)
        [dead] = [
            consumer["name"] for consumer in state.xinfo_consumers(OUTBOX, "relay") if consumer["pending"] == len(held)
        ]
        [service] = [
            service
            for service in (API, SECOND_API)
            if application.container(service).startswith(dead.partition(":")[0])
        ]
        application.kill(service)
        entries = [entry["message_id"] for entry in state.xpending_range(OUTBOX, "relay", "-", "+", 100, dead)]
        # Otherwise it takes 20 s until the relay is considered dead.
        state.xclaim(OUTBOX, "relay", dead, 0, entries, idle=60_000, justid=True)
        twice = published()
        faults.resume([*occupying, *held])
        survivor = scans if service == SECOND_API else second_api
        assert {survivor.finish(task_id)["status"] for task_id in (*occupying, *held)} == {"completed"}
        wait_for("an empty outbox", lambda: state.xlen(OUTBOX) == 0)
        # A container ignores the stop signal while its program is starting.
        wait_for("both to be ready", lambda: application.is_ready(service))
        assert {task_id: faults.times_seen(task_id, Point.RELAYED) for task_id in held} == {
            task_id: 2 if task_id in twice else 1 for task_id in held
        }
    calls = Counter(model.read_counters()["counters"]["calls"]) - before
    assert calls == Counter(dict.fromkeys(ONCE_PER_STEP, len(occupying) + len(held)))
