"""The checks in Redis when a scan is accepted: per-user limits, and whether the scan is persisted to disk.

Most tests use the API's store in a separate database, where no worker sees their scans. Each call has its own
connection, like calls from different pods.
"""

import asyncio
import time
import uuid
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx
import pytest
from redis import Redis

from app.settings import RedisSettings
from app.state.connection import connect_async
from app.state.record import OUTBOX, Reason, Status, Step, encode_error_field, task_key, user_limit_keys
from app.state.scans import (
    KeyReused,
    NewScan,
    OutboxFull,
    ScanStore,
    TooManyOpenScans,
    TooManyScansPerDay,
    UserLimits,
)
from app.state.steps import Lease, StepStore
from tests.common.clients import ModelControl, Scans, wait_for
from tests.containers.support.application import API, Application

DATABASE = 1
DAY_SECONDS = 24 * 3600
USER = "minji"


@dataclass
class ApiPods:
    redis: Redis
    settings: RedisSettings
    limits: UserLimits
    outbox_max_entries: int = 1000

    @asynccontextmanager
    async def _store(self) -> AsyncIterator[ScanStore]:
        async with connect_async(self.settings, 1) as redis:
            redis.connection_pool.connection_kwargs["db"] = DATABASE
            yield ScanStore(
                redis,
                ttl_seconds=600,
                outbox_max_entries=self.outbox_max_entries,
                limits=self.limits,
            )

    def call(self, method: str, *arguments: object) -> Any:
        async def called() -> Any:
            async with self._store() as store:
                return await getattr(store, method)(*arguments)

        return asyncio.run(called())

    def accept(self, user: str = USER, key: str | None = None, *, task_id: str = "", digest: str = "can") -> str:
        scan = NewScan(user=user, digest=digest, photo=b"photo")
        return str(self.call("accept", task_id or str(uuid.uuid4()), scan, key))

    def refuses(self, refusal: type[Exception]) -> None:
        """Asserts that the scan is rejected both before and after the photo is read."""
        with pytest.raises(refusal):
            self.call("check_limits", USER, "a-new-key")
        with pytest.raises(refusal):
            self.accept(key="a-new-key")


@pytest.fixture
def pods(application: Application) -> Iterator[ApiPods]:
    with application.redis() as usual:
        login = usual.get_connection_kwargs()
    host = login["host"]
    port = login["port"]
    password = login["password"]
    with Redis(host, port, DATABASE, password) as redis:
        yield ApiPods(redis, RedisSettings(redis_host=host, redis_port=port, redis_password=password), UserLimits())
        redis.flushdb()


@pytest.mark.parametrize(
    ("limits", "refusal"), [(UserLimits(5, 0), TooManyOpenScans), (UserLimits(0, 5), TooManyScansPerDay)]
)
def test_user_limits_are_exact_under_concurrency(pods: ApiPods, limits: UserLimits, refusal: type[Exception]) -> None:
    pods.limits = limits
    with ThreadPoolExecutor(20) as threads:
        futures = [threads.submit(pods.accept) for _ in range(20)]
    assert Counter(type(future.exception()) for future in futures) == {type(None): 5, refusal: 15}
    assert pods.redis.xlen(OUTBOX) == 5
    pods.refuses(refusal)
    pods.call("check_limits", "jisu", None)
    pods.accept("jisu")


@pytest.mark.long
def test_idempotent_retry_does_not_count_toward_limit(pods: ApiPods) -> None:
    pods.limits = UserLimits(2, 2)
    first = pods.accept(key="first")
    assert pods.accept(key="first") == pods.accept(task_id=first) == first
    pods.accept()
    pods.refuses(TooManyScansPerDay)
    pods.call("check_limits", USER, "first")
    assert pods.accept(key="first") == pods.accept(task_id=first) == first


@pytest.mark.long
def test_rejected_request_does_not_count_toward_limit(pods: ApiPods) -> None:
    pods.limits = UserLimits(2, 3)
    pods.outbox_max_entries = 1
    first = pods.accept(key="first")
    with pytest.raises(OutboxFull):
        pods.accept()
    with pytest.raises(KeyReused):
        pods.accept(key="first", digest="bottle")
    pods.outbox_max_entries = 10
    pods.accept()
    pods.refuses(TooManyOpenScans)
    die(pods, first)
    pods.accept(key="a-new-key")


def end_in_worker(pods: ApiPods, task_id: str, end: Callable[[StepStore, Lease], object]) -> None:
    """Ends a scan as a worker does. Workers ignore the limits, so those of an earlier release behave the same."""
    steps = StepStore(pods.redis, owner="worker", ttl_seconds=600)
    with steps.lease(task_id, Step.ANSWER, 66) as lease:
        assert isinstance(lease, Lease)
        pods.refuses(TooManyOpenScans)
        end(steps, lease)


def complete(pods: ApiPods, task_id: str) -> None:
    end_in_worker(pods, task_id, lambda steps, lease: steps.finish(lease, {}, [{"status": Status.COMPLETED}]))


def fail(pods: ApiPods, task_id: str) -> None:
    end_in_worker(pods, task_id, lambda steps, lease: steps.fail(lease, encode_error_field(Reason.MODEL_REJECTED)))


def die(pods: ApiPods, task_id: str) -> None:
    pods.call("fail_scan", task_id, Step.VISION, Reason.UNDELIVERABLE)


def expire(pods: ApiPods, task_id: str) -> None:
    pods.redis.pexpire(task_key(task_id), 0)


@pytest.mark.long
@pytest.mark.parametrize("end", [complete, fail, die, expire])
def test_any_scan_outcome_frees_one_slot(pods: ApiPods, end: Callable[[ApiPods, str], None]) -> None:
    pods.limits = UserLimits(open_scans=2)
    _ = pods.accept()
    second = pods.accept()
    pods.refuses(TooManyOpenScans)
    end(pods, second)
    pods.call("check_limits", USER, None)
    pods.accept()
    pods.refuses(TooManyOpenScans)
    assert pods.redis.scard(user_limit_keys(USER)[0]) == 2, "finished scans still count towards the user's limit"


@pytest.mark.long
def test_daily_limit_reopens_at_retry_after(pods: ApiPods) -> None:
    pods.limits = UserLimits(scans_per_day=2)
    pods.accept()
    pods.accept()
    _, times = user_limit_keys(USER)

    def wait_seconds() -> int:
        with pytest.raises(TooManyScansPerDay) as refused:
            pods.accept()
        return refused.value.wait_seconds

    assert DAY_SECONDS - 60 < wait_seconds() <= DAY_SECONDS
    pods.redis.lset(times, -1, str(int((time.time() - DAY_SECONDS + 2) * 1000)))
    promised = wait_seconds()
    assert promised <= 2
    time.sleep(promised)
    pods.accept()
    assert wait_seconds() > DAY_SECONDS - 60, "Retry-After ignores the second scan of the day"
    assert pods.redis.llen(times) == 2


@pytest.mark.long
def test_changed_limit_applies_immediately(pods: ApiPods) -> None:
    pods.limits = UserLimits(3, 3)
    first = pods.accept()
    _ = pods.accept()
    pods.limits = UserLimits(3, 1)
    pods.refuses(TooManyScansPerDay)
    pods.limits = UserLimits(1, 3)
    die(pods, first)
    pods.refuses(TooManyOpenScans)
    pods.limits = UserLimits(2, 3)
    pods.accept()


@pytest.mark.long
def test_limit_counters_expire_and_omit_user_id(pods: ApiPods) -> None:
    def counts() -> list[bytes]:
        return [key for key in pods.redis.scan_iter() if not key.startswith((b"task:", b"photo:", OUTBOX.encode()))]

    pods.accept()
    assert not counts()
    pods.limits = UserLimits(5, 5)
    pods.accept()
    assert len(counts()) == 2
    for key in counts():
        assert USER.encode() not in key
        assert pods.redis.ttl(key) == pytest.approx(DAY_SECONDS, abs=60)


def refusal_of(response: httpx.Response) -> tuple[str, int]:
    assert response.status_code == 429, response.text
    return response.json()["type"].rpartition(":")[2], int(response.headers["Retry-After"])


@pytest.mark.long
def test_api_enforces_configured_user_limits(
    application: Application, scans: Scans, model: ModelControl, photo: Path, tmp_path: Path
) -> None:
    large = tmp_path / "large.jpg"
    large.write_bytes(photo.read_bytes() + bytes(9_000_000))
    key = {"Idempotency-Key": "first"}
    with application.env(API, USER_OPEN_SCANS="1", USER_SCANS_PER_DAY="2"):
        wait_for("the gateway to find the API", lambda: scans.http.get("/openapi.json").is_success)
        with model.set(vision_seconds=15.0):
            first = scans.post(photo, "eager", **key).json()["task_id"]
            for _ in range(5):
                # The API answers before it has read the photo.
                assert refusal_of(scans.post(large, "eager")) == ("too-many-open-scans", 5)
            assert scans.post(photo, "eager", **key).json()["task_id"] == first
            other = scans.submit(photo, "patient")
        assert {scans.finish(task_id)["status"] for task_id in (first, other)} == {"completed"}
        scans.finish(scans.submit(photo, "eager"))
        name, seconds = refusal_of(scans.post(photo, "eager"))
        assert name == "too-many-scans-per-day"
        assert DAY_SECONDS - 300 < seconds < DAY_SECONDS
    wait_for("the gateway to find the API", lambda: scans.http.get("/openapi.json").is_success)
