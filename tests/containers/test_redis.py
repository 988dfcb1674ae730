"""When Redis is down, full or frozen, clients are told when to retry, and no accepted scan is lost."""

import asyncio
import json
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

import httpx
import pytest

from app.messaging.failures import Postponed
from app.steps.chain import ANSWER_FORM, CLASSIFICATION_FORM
from tests.common.clients import Json, ModelControl, Scans, wait_for
from tests.common.load import ENDS, Load
from tests.common.processes import frozen
from tests.common.rewards import CAN
from tests.containers.support.application import WORKER, Application

ANSWER_SECONDS = 6.0
"""A client must learn that Redis is unavailable before it gives up: after one Redis timeout, not two."""

TIMEOUT_SECONDS = 90


def assert_retry_after(response: httpx.Response, status: int) -> None:
    assert response.status_code == status, response.text
    assert response.headers["content-type"] == "application/problem+json"
    assert response.headers["retry-after"].isdigit()
    assert response.elapsed.total_seconds() <= ANSWER_SECONDS, "the error response took too long"


async def follow(base_url: httpx.URL, task_id: str) -> list[Json]:
    """Returns the states that a client receives until the scan ends. It reconnects if the stream is refused or ends."""
    states: list[Json] = []
    seen = "0"
    try:
        async with asyncio.timeout(TIMEOUT_SECONDS), httpx.AsyncClient(base_url=base_url, timeout=30) as http:
            while not states or states[-1]["status"] not in ENDS:
                with suppress(httpx.HTTPError):
                    address = f"/task/{task_id}/events"
                    headers = {"Last-Event-ID": seen}
                    async with http.stream("GET", address, headers=headers) as response:
                        async for line in response.aiter_lines():
                            field, _, value = line.partition(":")
                            seen = value.strip() if field == "id" else seen
                            states += [json.loads(value)] if field == "data" else []
                await asyncio.sleep(0.3)
    except TimeoutError as error:
        raise AssertionError(f"the stream of {task_id} has no final event; last state: {states[-1:]}") from error
    return states


@contextmanager
def running_scans(scans: Scans, photo: Path, model: ModelControl) -> Iterator[list[str]]:
    """Starts scans that are in their first model call when the block begins. They and their streams must finish."""
    with ThreadPoolExecutor() as pool:
        with model.set(vision_seconds=3.0):
            under_way = [scans.submit(photo) for _ in range(4)]
            streams = [pool.submit(asyncio.run, follow(scans.http.base_url, task_id)) for task_id in under_way]
            wait_for(
                "model calls", lambda: {scans.status(task_id)["status"] for task_id in under_way} == {"processing"}
            )
        yield under_way
        for stream in streams:
            received = stream.result()
            assert received[-1]["status"] == "completed", received[-1]
            progress = [state["progress"] for state in received]
            assert progress == sorted(progress), "progress decreased"


def wait_until_answered(model: ModelControl) -> None:
    """Waits until the model has no pending requests."""
    wait_for("the model's answers", lambda: model.read_counters()["counters"]["in_flight"] == 0, TIMEOUT_SECONDS)


def test_redis_outage_is_reported_and_loses_no_scan(
    scans: Scans, photo: Path, model: ModelControl, application: Application
) -> None:
    with application.healthy_afterwards(), running_scans(scans, photo, model) as under_way:
        with Load(scans, per_second=5, seconds=8, photo=photo) as load:
            wait_for("a scan to be taken", lambda: load.accepted)
            with application.without("redis"):
                # An upload could get 429 first, while the load's photos occupy the decoders.
                assert_retry_after(scans.post_url(CAN), 503)
                assert_retry_after(scans.http.get(f"/task/{under_way[0]}/status"), 503)
                unready = scans.http.get("/readyz")
                assert_retry_after(unready, 503)
                assert "Redis" in unready.json()["detail"]
                assert scans.http.get("/livez").status_code == 200, "the Redis outage failed the liveness check"
            wait_for("Redis to be back", lambda: scans.http.get("/readyz").status_code == 200)
            just_taken = [scans.submit(photo) for _ in range(4)]
            application.kill("redis")
        wait_for("Redis to be back", lambda: scans.http.get("/readyz").status_code == 200)
    impolite = [str(post) for post in load.refused if not post.has_retry_after]
    assert not impolite, f"POSTs failed without a retryable response: {impolite}"
    left = load.not_completed(timeout_seconds=90)
    assert not left, f"{len(left)} of {len(load.accepted)} accepted scans did not complete: {left}"
    assert {scans.finish(task_id)["status"] for task_id in just_taken} == {"completed"}


@pytest.mark.parametrize(
    "begun",
    [pytest.param("", marks=pytest.mark.long), "*1\r\n$5\r\nMULTI\r\n*2\r\n$3\r\nDEL\r\n$40\r\ntask"],
    ids=["zeros", "torn"],
)
def test_redis_starts_with_damaged_aof(scans: Scans, photo: Path, application: Application, begun: str) -> None:
    task_id = scans.submit(photo)
    scans.finish(task_id)
    # exec needs a running container. While clients are paused, Redis appends nothing after the corrupted data.
    damage = """
        REDISCLI_AUTH=$REDIS_PASSWORD redis-cli client pause 60000 write
        sleep 1
        { printf %s "$0"; head -c 600 /dev/zero; } >>"$(ls /data/appendonlydir/*.incr.aof)"
    """
    with application.healthy_afterwards():
        application.exec("redis", "sh", "-ec", damage, begun)
        application.kill("redis")
        wait_for("the repair", lambda: f"{len(begun) + 600} bytes were cut" in application.logs("redis"))
    assert scans.status(task_id)["status"] == "completed"


@pytest.mark.long
def test_message_is_redelivered_when_redis_is_unreachable(scans: Scans, photo: Path, application: Application) -> None:
    deferred = partial(application.metric, WORKER, "scan_tasks_ended_total", Postponed.outcome)
    before = deferred()
    with application.healthy_afterwards(), application.unreachable(6379, WORKER):
        task_id = scans.submit(photo)
        wait_for("the message to be put off twice", lambda: deferred() >= before + 2)
    state = scans.finish(task_id)
    assert state["status"] == "completed", state


@pytest.mark.long
def test_frozen_redis_fails_fast_without_repeating_model_calls(
    scans: Scans, photo: Path, model: ModelControl, application: Application
) -> None:
    before = Counter(model.read_counters()["counters"]["calls"])
    redis = application.processes("redis")
    with application.healthy_afterwards(), running_scans(scans, photo, model) as under_way, frozen(redis):
        assert_retry_after(scans.post(photo), 503)
        assert_retry_after(scans.http.get(f"/task/{under_way[0]}/status"), 503)
        wait_until_answered(model)
        time.sleep(4)  # The first attempt to store the model's response times out meanwhile.

    def as_many_answers_as_classifications() -> bool:
        """Redis was frozen during classification, so a scan that got an error response may have been stored anyway."""
        calls = Counter(model.read_counters()["counters"]["calls"]) - before
        return calls[CLASSIFICATION_FORM] == calls[ANSWER_FORM] >= len(under_way)

    wait_for("one classification a scan", as_many_answers_as_classifications)


@contextmanager
def memory_limiter(application: Application) -> Iterator[Callable[[float], None]]:
    """Yields a function that sets maxmemory so that Redis uses a given fraction of it. Above 1, Redis is full."""
    with application.redis() as store:
        before = store.config_get("maxmemory")["maxmemory"]
        try:
            yield lambda share: store.config_set("maxmemory", int(store.info("memory")["used_memory"] / share))
        finally:
            store.config_set("maxmemory", before)


def test_full_redis_rejects_new_scans_and_resumes_running_ones(
    scans: Scans, photo: Path, model: ModelControl, application: Application
) -> None:
    with running_scans(scans, photo, model) as under_way, memory_limiter(application) as fill:
        fill(2.0)
        assert_retry_after(scans.post(photo), 429)
        wait_until_answered(model)
        assert_retry_after(scans.post(photo), 429)
        states = [scans.status(task_id)["status"] for task_id in under_way]
        assert states == ["processing"] * len(under_way), "a scan finished although Redis should be full"
        fill(0.93)
        for task_id in under_way:
            assert scans.finish(task_id)["status"] == "completed", (
                "an accepted scan did not complete after memory was freed"
            )
        fill(0.93)
        wait_for("a refusal", lambda: scans.post(photo).status_code != 202)
        assert_retry_after(scans.post(photo), 429)
    wait_for("scans to be taken again", lambda: scans.post(photo).status_code == 202)
