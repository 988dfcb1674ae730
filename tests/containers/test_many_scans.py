"""Changing many scans takes few round trips to Redis, because each write waits for an fsync."""

import asyncio
import json
import uuid
from collections import Counter

import pytest
import redis

from app.domain.languages import LANGUAGES
from app.state.ending import EndingStore
from app.state.erasure import ErasureStore
from app.state.record import OUTBOX, WEBHOOKS, Reason, encode_error_field, task_key
from app.state.resuming import ResumeResult, ResumingStore
from app.state.scans import NewScan, ScanStore

TTL_SECONDS = 3600
SCANS = 450
MAX_ROUND_TRIPS = SCANS // 10
TIMEOUT_SECONDS = 120


@pytest.fixture
def address(application):
    """Selects a database that the application does not use."""
    options = application.redis().connection_pool.connection_kwargs
    return {name: options[name] for name in ("host", "port", "password")} | {"db": 1}


@pytest.fixture
def state(address):
    with redis.Redis(**address) as client:
        yield client
        client.flushdb()


@pytest.fixture
def task_ids(address, state):
    """Provides the scans of the user "importer", in alternating languages."""
    return accept(address, "importer", SCANS)


@pytest.fixture
def round_trips(monkeypatch):
    """Records what this process sends to Redis. A pipeline counts once."""
    sent = []
    for connection in (redis.Connection, redis.asyncio.Connection):

        def record(self, command, *args, send=connection.send_packed_command, **options):
            sent.append(command)
            return send(self, command, *args, **options)

        monkeypatch.setattr(connection, "send_packed_command", record)
    return sent


def accept(address, user, count):
    async def accept_one(store, number):
        language = LANGUAGES[number % len(LANGUAGES)]
        scan = NewScan(user=user, digest="d", photo=b"jpeg", callback_url="https://example.com", language=language)
        return await store.accept(str(uuid.uuid4()), scan, key=str(number))

    async def accept_all():
        async with redis.asyncio.Redis.from_pool(redis.asyncio.BlockingConnectionPool(**address)) as client:
            store = ScanStore(client, ttl_seconds=TTL_SECONDS, outbox_max_entries=2 * SCANS)
            return await asyncio.gather(*(accept_one(store, number) for number in range(count)))

    return asyncio.run(accept_all())


def erase(address, *users):
    """Erases the users concurrently."""

    async def erase_all():
        async with redis.asyncio.Redis(**address) as client:
            await asyncio.gather(*map(ErasureStore(client, ttl_seconds=TTL_SECONDS).erase_user, users))

    asyncio.run(erase_all())


def count_keys(state):
    """Counts the keys by the first part of their names."""
    return Counter(key.decode().partition(":")[0] for key in state.scan_iter(count=1000))


@pytest.mark.parametrize("reason", [Reason.CANCELLED, Reason.WAITED_TOO_LONG])
def test_scans_end_in_batches_and_in_their_own_language(state, task_ids, round_trips, reason):
    store = EndingStore(state, ttl_seconds=TTL_SECONDS)
    state.hset(task_key(task_ids[0]), "status", "completed")
    state.delete(task_key(task_ids[1]))
    if reason is Reason.CANCELLED:
        ended = list(store.cancel_each(task_ids))
    else:
        ended = list(store.fail_each(dict.fromkeys(task_ids, reason)))
    assert ended == task_ids[2:]
    assert len(round_trips) < MAX_ROUND_TRIPS
    errors = [json.loads(fields[b"document"])["error"] for _, fields in state.xrange(WEBHOOKS)]
    assert errors == [encode_error_field(reason, LANGUAGES[number % len(LANGUAGES)]) for number in range(2, SCANS)]


def test_scans_resume_in_batches(state, task_ids, round_trips):
    state.delete(OUTBOX)
    store = ResumingStore(state)
    results = {scan.task_id: result for scan, result in store.resume_each(store.list_queued())}
    assert results == dict.fromkeys(task_ids, ResumeResult.RESUMED)
    assert state.xlen(OUTBOX) == SCANS
    assert len(round_trips) < MAX_ROUND_TRIPS


def test_user_is_erased_in_batches(address, state, task_ids, round_trips):
    [kept] = accept(address, "bystander", 1)
    list(EndingStore(state, ttl_seconds=TTL_SECONDS).cancel_each([kept, *task_ids[::2]]))
    round_trips.clear()
    erase(address, "importer")
    assert len(round_trips) < MAX_ROUND_TRIPS
    assert count_keys(state) == {
        **dict.fromkeys(("task", "idempotency", "user-webhooks", OUTBOX, WEBHOOKS), 1),
        "erased": SCANS + 1,
    }
    assert [fields[b"task_id"].decode() for _, fields in state.xrange(WEBHOOKS)] == [kept]


def test_concurrent_erasures_of_one_user_do_not_multiply_the_load(address, state, task_ids, round_trips):
    erase(address, *["importer"] * 50)
    assert len(round_trips) < 2 * MAX_ROUND_TRIPS
    assert "task" not in count_keys(state)


def test_erasure_does_not_wait_for_the_deletions_of_another_user(address, state):
    [slow], [quick] = accept(address, "importer", 1), accept(address, "bystander", 1)
    is_held, may_continue = asyncio.Event(), asyncio.Event()

    class HoldingRedis(redis.asyncio.Redis):
        async def execute_command(self, *args, **options):
            if task_key(slow) in args:
                is_held.set()
                await may_continue.wait()
            return await super().execute_command(*args, **options)

    async def erase_both():
        async with HoldingRedis(**address) as client, asyncio.timeout(TIMEOUT_SECONDS):
            store = ErasureStore(client, ttl_seconds=TTL_SECONDS)
            held = asyncio.create_task(store.erase_user("importer"))
            await is_held.wait()
            await store.erase_user("bystander")
            assert (state.exists(task_key(slow)), state.exists(task_key(quick))) == (1, 0)
            may_continue.set()
            await held

    asyncio.run(erase_both())
    assert "task" not in count_keys(state)
