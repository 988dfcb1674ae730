"""Stores scans and ends them, with the release that is on PYTHONPATH. many_scans.py runs it and reads its figures."""

import asyncio
import contextlib
import io
import json
import logging
import os
import sys
import time
import uuid
from pathlib import Path

from kombu import Connection
from redis import Redis

from app import cancellation
from app.api.resumer import Resumer
from app.settings import RedisSettings
from app.state.connection import connect_async
from app.state.ending import EndingStore
from app.state.erasure import ErasureStore
from app.state.resuming import ResumingStore
from app.state.scans import NewScan, ScanStore

USER = "importer"
TTL_SECONDS = 3600
CONNECTIONS = 50
PHOTO_BYTES = 10_000

Figures = dict[str, float]


async def accept(count: int) -> None:
    scan = NewScan(user=USER, digest="d", photo=os.urandom(PHOTO_BYTES), callback_url="https://example.com")
    async with connect_async(RedisSettings(), CONNECTIONS) as redis:
        store = ScanStore(redis, ttl_seconds=TTL_SECONDS, outbox_max_entries=count)
        for first in range(0, count, CONNECTIONS):
            numbers = range(first, min(first + CONNECTIONS, count))
            await asyncio.gather(*(store.accept(str(uuid.uuid4()), scan, key=str(number)) for number in numbers))


async def erase() -> Figures:
    """Erases the user, and another one as soon as the first deletion has happened."""
    async with connect_async(RedisSettings(), CONNECTIONS) as redis:
        store = ErasureStore(redis, ttl_seconds=TTL_SECONDS)
        keys = await redis.dbsize()
        large = asyncio.create_task(store.erase_user(USER))
        while not large.done() and await redis.dbsize() == keys:
            await asyncio.sleep(0.01)
        start = time.monotonic()
        await store.erase_user("bystander")
        seconds = time.monotonic() - start
        await large
    return {"seconds for another user": round(seconds, 2)}


def end_scans(operation: str, redis: Redis) -> Figures:
    if operation == "erase":
        return asyncio.run(erase())
    if operation == "cancel":
        with contextlib.redirect_stdout(io.StringIO()):
            cancellation.main(["--all", "--yes"])
    else:
        # With a TTL of a second, every scan is overdue. Their failure leaves nothing to ask the broker about.
        Resumer(ResumingStore(redis), EndingStore(redis, ttl_seconds=1), Connection("memory://")).search()
    return {}


def main() -> None:
    operation, scans, port, fsync_log = sys.argv[1:]
    os.environ.update(REDIS_HOST="127.0.0.1", REDIS_PORT=port, REDIS_PASSWORD="")
    logging.disable()
    asyncio.run(accept(int(scans)))
    time.sleep(1)
    with Redis("127.0.0.1", int(port)) as redis:
        redis.config_set("slowlog-log-slower-than", 100)
        redis.config_set("slowlog-max-len", 1_000_000)
        redis.slowlog_reset()
        fsyncs = Path(fsync_log).read_text().count("fdatasync(")
        start = time.monotonic()
        others = end_scans(operation, redis)
        figures = {
            "seconds": round(time.monotonic() - start, 2),
            "fsyncs": Path(fsync_log).read_text().count("fdatasync(") - fsyncs,
            "longest command in ms": max(entry["duration"] for entry in redis.slowlog_get(-1)) / 1000,
        }
        if unfinished := EndingStore(redis, ttl_seconds=TTL_SECONDS).list_unfinished():
            sys.exit(f"{len(unfinished)} scans are still unfinished.")
    json.dump(figures | others, sys.stdout)


if __name__ == "__main__":
    main()
