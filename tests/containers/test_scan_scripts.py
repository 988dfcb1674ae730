"""Tests the Redis scripts that give interrupted steps their turns, and that resume, fail and cancel scans."""

import asyncio
import json
import uuid

import pytest
import redis

from app.api import resumer
from app.state.ending import EndingStore
from app.state.record import (
    NEXT_TURN,
    OUTBOX,
    REWARD_PENDING,
    WEBHOOKS,
    WORKER_STEPS,
    Reason,
    photo_key,
    read_record,
    task_key,
    worker_heartbeat_key,
)
from app.state.reopening import ReopeningStore, ReopenResult
from app.state.resuming import MAX_RESUMPTIONS, ResumeResult, ResumingStore, ScanMessage
from app.state.scans import NewScan, OutboxFull, ScanStore
from app.state.steps import Lease, LeaseResult, StepStore

TTL_SECONDS = 3600
INPUT_SECONDS = 50 * 60
OUTBOX_MAX_ENTRIES = 9
FIRST, SECOND, *_ = WORKER_STEPS
NOTICE = {"code": "model_unavailable"}


class Stores:
    def __init__(self, address, broker):
        self._broker = broker
        self._address = address
        self.redis = redis.Redis(**address)
        self.steps = StepStore(self.redis, owner="worker", ttl_seconds=TTL_SECONDS)
        self.resuming = ResumingStore(self.redis)
        self.endings = EndingStore(self.redis, ttl_seconds=TTL_SECONDS)
        self.reopening = ReopeningStore(self.redis, ttl_seconds=TTL_SECONDS)

    def accept(self, *, interruptions=0, callback_url="https://example.com", **picture):
        """Returns a new scan that has left the outbox."""
        scan = NewScan(user="u1", digest="d", callback_url=callback_url, **(picture or {"photo": b"jpeg"}))
        task_id = asyncio.run(self._accept(scan))
        self.redis.delete(OUTBOX)
        for _ in range(interruptions):
            self.steps.wait(self.begin(task_id), 1, NOTICE, has_called=True, is_interrupted=True)
        return task_id

    async def _accept(self, scan):
        async with redis.asyncio.Redis(**self._address) as client:
            store = ScanStore(client, ttl_seconds=TTL_SECONDS, outbox_max_entries=OUTBOX_MAX_ENTRIES)
            return await store.accept(str(uuid.uuid4()), scan)

    def begin(self, task_id, step=FIRST):
        with self.steps.lease(task_id, step, 0) as lease:
            return lease

    def fail(self, task_id, reason):
        return task_id in self.endings.fail_each({task_id: reason})

    def cancel(self, task_id):
        return task_id in self.endings.cancel_each([task_id])

    def age(self, task_id, seconds):
        """Changes the record as if this much time had passed."""
        key = task_key(task_id)
        self.redis.hincrby(key, "updated_at", -seconds * 1000)
        self.redis.expire(key, self.redis.ttl(key) - seconds)

    def search(self):
        self.redis.delete(OUTBOX)
        resumer.Resumer(self.resuming, self.endings, self._broker).search()

    def read(self, task_id):
        return read_record(self.redis.hgetall(task_key(task_id)))

    def list_webhook_codes(self):
        return [json.loads(fields[b"document"])["error"]["code"] for _, fields in self.redis.xrange(WEBHOOKS)]


@pytest.fixture
def stores(application, monkeypatch):
    """Uses a database that the application does not. Its scans have no messages in the application's idle queues."""
    monkeypatch.setattr(resumer, "_CONFIRM_SECONDS", 0)
    monkeypatch.setattr(resumer, "_PUBLISH_SECONDS", 0)
    options = application.redis().connection_pool.connection_kwargs
    stores = Stores({name: options[name] for name in ("host", "port", "password")} | {"db": 1}, application.amqp())
    with stores.redis:
        stores.redis.set(worker_heartbeat_key("worker"), 1)
        yield stores
        stores.redis.flushdb()


@pytest.mark.parametrize(
    ("running", "starting", "may_start"),
    [(1, 1, True), (2, 2, True), (2, 3, False), (3, 2, False), (3, 3, False), (3, 1, True), (1, 3, True)],
)
def test_interrupted_steps_take_turns(stores, running, starting, may_start):
    first, second = stores.accept(interruptions=running), stores.accept(interruptions=starting)
    lease = stores.begin(first)
    assert isinstance(stores.begin(second), Lease) is may_start
    stores.steps.finish(lease, {}, [])
    assert stores.begin(second).interruptions == starting


@pytest.mark.parametrize(("interruptions", "deferred"), [(1, 0), (2, 2), (3, 33)])
def test_turns_limit_the_group(stores, interruptions, deferred):
    interrupted = [stores.accept(interruptions=interruptions) for _ in range(34)]
    assert [stores.begin(task_id) for task_id in interrupted].count(LeaseResult.NOT_ITS_TURN) == deferred


def test_oldest_waiting_scan_gets_the_next_turn(stores):
    running, old, young = (stores.accept(interruptions=count) for count in (2, 3, 2))
    stores.redis.hincrby(task_key(old), "created_at", -1000)
    lease = stores.begin(running)
    assert (stores.begin(old), stores.begin(young)) == (LeaseResult.NOT_ITS_TURN,) * 2
    stores.steps.finish(lease, {}, [])
    assert stores.begin(young) is LeaseResult.NOT_ITS_TURN
    assert stores.redis.pttl(NEXT_TURN) > 0, "a cancelled scan would keep its place for ever"
    stores.steps.finish(stores.begin(old), {}, [])
    assert isinstance(stores.begin(young), Lease)


def test_probe_counts_until_the_step_is_interrupted_or_waits_for_a_turn(stores):
    task_id, other = stores.accept(interruptions=2), stores.accept(interruptions=3)
    for has_called, probed in ((False, 1), (True, 2)):
        stores.steps.wait(stores.begin(task_id), 1, NOTICE, has_called=has_called, is_interrupted=False)
        assert stores.begin(task_id).probed == probed
    stores.steps.release(stores.begin(task_id))
    lease = stores.begin(other)
    assert stores.begin(task_id) is LeaseResult.NOT_ITS_TURN
    stores.steps.finish(lease, {}, [])
    assert stores.begin(task_id).probed == 0


def test_turn_ends_with_its_worker(stores):
    first, second = stores.accept(interruptions=3), stores.accept(interruptions=3)
    stores.begin(first)
    stores.redis.delete(worker_heartbeat_key("worker"))
    assert isinstance(stores.begin(second), Lease)


def test_counts_survive_a_resumption_but_not_a_reopening(stores):
    task_id = stores.accept(interruptions=2)
    stores.steps.wait(stores.begin(task_id), 1, NOTICE, has_called=True, is_interrupted=False)
    lease = stores.begin(task_id)
    for _ in range(2):  # The client repeats a call whose response was lost.
        stores.steps.release(lease, uses_retry=True)
    stores.search()
    lease = stores.begin(task_id)
    assert (lease.retries, lease.interruptions, lease.waits) == (1, 2, 3)
    stores.steps.fail(lease, {})
    stores.reopening.reopen(task_id)
    lease = stores.begin(task_id)
    assert (lease.retries, lease.interruptions, lease.waits) == (0, 0, 0)


def test_searches_read_all_pages_of_keys(stores):
    stores.redis.mset({f"other:{number}": 1 for number in range(5000)})
    accepted = {stores.accept() for _ in range(20)}
    assert {scan.task_id for scan in stores.resuming.list_queued()} == accepted
    assert {scan.task_id for scan in stores.endings.list_unfinished()} == accepted


def test_running_delayed_and_failed_scans_are_in_no_queue(stores):
    running, delayed, failed, advanced = (stores.accept() for _ in range(4))
    stores.begin(running)
    for seconds in (600, 0):
        stores.resuming.report_absences({ScanMessage(delayed, 1): seconds})
    stores.fail(failed, Reason.INTERNAL)
    stores.steps.finish(stores.begin(advanced), {}, [])
    assert [(scan.task_id, scan.position) for scan in stores.resuming.list_queued()] == [(advanced, 2)]


def test_report_of_a_later_message_does_not_hide_a_step_that_redis_has_lost(stores):
    task_id = stores.accept()
    stores.steps.finish(stores.begin(task_id), {}, [])
    stores.resuming.report_absences({ScanMessage(task_id, len(WORKER_STEPS) + 1): 10**9})
    stores.search()
    assert stores.redis.xlen(OUTBOX) == 1


def read_input(stores, task_id):
    fields = stores.redis.hmget(task_key(task_id), "image_url", "user_input")
    return {value for value in (stores.redis.get(photo_key(task_id)), *fields) if value}


@pytest.mark.parametrize("picture", [{"photo": b"jpeg"}, {"image_url": "https://example.com/can.jpg"}])
@pytest.mark.parametrize("state", ["queued", "failed", "reopened"])
def test_input_is_deleted_50_minutes_after_the_scan_was_accepted(stores, picture, state):
    task_id = stores.accept(user_input="Is this mine?", **picture)
    assert stores.redis.ttl(photo_key(task_id)) <= INPUT_SECONDS
    stores.redis.hincrby(task_key(task_id), "created_at", -(INPUT_SECONDS - 300) * 1000)
    if state != "queued":
        stores.fail(task_id, Reason.INTERNAL)
    if state == "reopened":
        assert stores.reopening.reopen(task_id) is ReopenResult.REOPENED
    stores.search()
    assert len(read_input(stores, task_id)) == 2
    stores.redis.hincrby(task_key(task_id), "created_at", -300 * 1000)
    stores.search()
    assert read_input(stores, task_id) == set()


def test_step_learns_that_its_input_has_expired_and_does_not_wait_beyond_that(stores):
    task_id = stores.accept(user_input="Is this mine?", photo=b"jpeg")
    stores.redis.hincrby(task_key(task_id), "created_at", -(INPUT_SECONDS - 120) * 1000)
    lease = stores.begin(task_id)
    assert not lease.has_input_expired
    assert stores.steps.wait(lease, 180, NOTICE, has_called=True, is_interrupted=False) == "late"
    stores.redis.hincrby(task_key(task_id), "created_at", -120 * 1000)
    assert stores.begin(task_id).has_input_expired


def test_scan_that_has_moved_is_not_resumed(stores):
    task_id = stores.accept()
    stores.age(task_id, 1)
    [seen] = stores.resuming.list_queued()
    stores.steps.release(stores.begin(task_id))
    assert list(stores.resuming.resume_each([seen])) == [(seen, ResumeResult.MOVED)]


def test_resumed_scan_is_expected_in_each_queue_again(stores):
    task_id = stores.accept()
    stores.steps.finish(stores.begin(task_id), {}, [])
    stores.search()
    assert stores.resuming.list_queued() == [], "the scan is still in the outbox"
    stores.redis.delete(OUTBOX)
    assert stores.resuming.list_queued()[0].position == 1
    assert stores.begin(task_id) is LeaseResult.DONE
    assert stores.resuming.list_queued()[0].position == 2


def test_scan_fails_when_its_fourth_message_is_lost(stores):
    task_id = stores.accept()
    stores.steps.finish(stores.begin(task_id), {}, [])
    stores.steps.release(stores.begin(task_id, SECOND))
    for _ in range(3):
        stores.search()
        assert (stores.read(task_id).status, stores.redis.xlen(OUTBOX)) == ("processing", 1)
    stores.search()
    assert (stores.read(task_id).status, stores.list_webhook_codes()) == ("failed", ["undeliverable"])


def test_waiting_scan_fails_when_its_fourth_message_is_lost(stores):
    task_id = stores.accept(interruptions=1)
    stores.resuming.report_absences({ScanMessage(task_id, 1): 0})
    for _ in range(4):
        stores.search()
    assert (stores.read(task_id).status, stores.redis.xlen(OUTBOX)) == ("failed", 0)


def test_pending_reward_is_resumed_however_often_its_message_is_lost(stores):
    task_id = stores.accept()
    for step in WORKER_STEPS:
        stores.steps.finish(stores.begin(task_id, step), {}, [])
    stores.redis.hset(task_key(task_id), mapping={"status": "completed", "reward": json.dumps(REWARD_PENDING)})
    for _ in range(MAX_RESUMPTIONS + 2):
        stores.search()
        assert stores.redis.xlen(OUTBOX) == 1


def test_ending_scan_displaces_no_waiting_webhook(stores):
    task_id = stores.accept()
    with stores.redis.pipeline(transaction=False) as pipeline:
        for number in range(11_000):
            pipeline.xadd(WEBHOOKS, {"id": number})
        pipeline.execute()
    stores.fail(task_id, Reason.WAITED_TOO_LONG)
    assert stores.redis.xlen(WEBHOOKS) == 11_001


def test_scan_with_a_callback_is_refused_while_too_many_webhooks_wait(stores):
    for _ in range(OUTBOX_MAX_ENTRIES):
        stores.fail(stores.accept(), Reason.WAITED_TOO_LONG)
    with pytest.raises(OutboxFull):
        stores.accept()
    stores.accept(callback_url=None)
    stores.redis.xtrim(WEBHOOKS, OUTBOX_MAX_ENTRIES - 1, approximate=False)
    stores.accept()


@pytest.mark.parametrize(("interruptions", "code"), [(0, "waited_too_long"), (1, "model_unavailable")])
def test_overdue_scan_fails_before_its_record_expires(stores, interruptions, code):
    task_id = stores.accept(interruptions=interruptions)
    stores.age(task_id, TTL_SECONDS + 120)
    stores.search()
    assert (stores.read(task_id).status, stores.list_webhook_codes()) == ("failed", [code])
    assert 0 < stores.redis.ttl(photo_key(task_id)) <= stores.redis.ttl(task_key(task_id)) <= TTL_SECONDS


def test_overdue_scan_does_not_fail_while_its_step_runs(stores):
    task_id = stores.accept()
    stores.begin(task_id)
    stores.age(task_id, TTL_SECONDS)
    stores.search()
    assert stores.read(task_id).status == "processing"


def test_record_of_an_earlier_release_is_kept_until_it_is_overdue(stores):
    task_id = stores.accept()
    stores.redis.expire(task_key(task_id), TTL_SECONDS)
    for seconds, status in ((TTL_SECONDS - 60, "queued"), (120, "failed")):
        stores.age(task_id, seconds)
        stores.search()
        assert stores.read(task_id).status == status


@pytest.mark.parametrize("picture", [{"photo": b"jpeg"}, {"image_url": "https://example.com/can.jpg"}])
def test_cancellation_is_final_even_for_a_running_step(stores, picture):
    task_id = stores.accept(**picture)
    lease = stores.begin(task_id)
    assert stores.cancel(task_id)
    cancelled = stores.read(task_id)
    stores.steps.wait(lease, 1, NOTICE, has_called=True, is_interrupted=False)
    stores.steps.finish(lease, {}, [{"status": "completed"}])
    assert not stores.cancel(task_id)
    assert stores.reopening.reopen(task_id) is ReopenResult.EXPIRED
    assert stores.begin(task_id) is LeaseResult.FAILED
    assert (stores.read(task_id), stores.list_webhook_codes()) == (cancelled, ["cancelled"])


def test_cancellation_leaves_a_failed_scan_ready_for_a_retry(stores):
    task_id = stores.accept()
    stores.fail(task_id, Reason.INTERNAL)
    assert not stores.cancel(task_id)
    assert stores.reopening.reopen(task_id) is ReopenResult.REOPENED


def test_cancellation_works_when_redis_is_full(stores):
    stores.accept()
    limit = stores.redis.config_get("maxmemory")["maxmemory"]
    stores.redis.config_set("maxmemory", 1)
    try:
        assert [stores.cancel(scan.task_id) for scan in stores.endings.list_unfinished()] == [True]
    finally:
        stores.redis.config_set("maxmemory", limit)
