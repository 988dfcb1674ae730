import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

from app.api.hub import Hub, ScanChange, TooManyStreams, Watch

NO_REDIS: Any = None


def make_hub(streams_max: int = 10) -> Hub:
    return Hub(NO_REDIS, streams_max=streams_max)


def publish_change(hub: Hub, task_id: str, version: int, status: str = "processing") -> None:
    hub._dispatch_change(f'{task_id} {version} {status} {{"progress": {version}}}'.encode())


async def collect_versions(watch: Watch) -> list[int | None]:
    versions: list[int | None] = []
    while True:
        change = await asyncio.wait_for(watch.next(), 60)
        versions.append(change.version if change else None)
        if change is None or change.is_final:
            return versions


def test_stream_gets_own_changes_in_order() -> None:
    event_hub = make_hub()
    watch = event_hub.watch_scan("a")
    _ = event_hub.watch_scan("b")
    for version in (2, 3):
        publish_change(event_hub, "a", version)
    publish_change(event_hub, "b", 9)
    publish_change(event_hub, "a", 4, "completed")
    assert asyncio.run(collect_versions(watch)) == [2, 3, 4]


def test_change_carries_published_status() -> None:
    event_hub = make_hub()
    watch = event_hub.watch_scan("a")
    publish_change(event_hub, "a", 2, "failed")
    assert asyncio.run(watch.next()) == ScanChange(2, True, '{"progress": 2}')


def test_stream_slots_are_bounded_and_released() -> None:
    event_hub = make_hub(streams_max=1)
    watch = event_hub.watch_scan("a")
    with pytest.raises(TooManyStreams):
        event_hub.watch_scan("b")
    event_hub.unwatch_scan(watch)
    event_hub.watch_scan("b")


class FakeSubscription:
    """A fake Redis subscription. The test decides when the confirmation and the change are delivered."""

    def __init__(self) -> None:
        self.steps: asyncio.Queue[dict[str, Any]] = asyncio.Queue()
        self.subscribed = 0

    def pubsub(self) -> "FakeSubscription":
        return self

    async def __aenter__(self) -> "FakeSubscription":
        return self

    async def __aexit__(self, *_: object) -> None: ...

    async def subscribe(self, _: str) -> None:
        self.subscribed += 1

    async def ping(self) -> None: ...

    async def listen(self) -> AsyncIterator[dict[str, Any]]:
        while True:
            yield await self.steps.get()


def test_subscribing_ends_earlier_streams_only() -> None:
    async def act() -> tuple[list[int | None], list[int | None]]:
        redis: Any = FakeSubscription()
        event_hub = Hub(redis, streams_max=10)
        running = asyncio.create_task(event_hub.run())
        early = event_hub.watch_scan("a")
        redis.steps.put_nowait({"type": "subscribe"})
        ended = await collect_versions(early)
        later = event_hub.watch_scan("a")
        redis.steps.put_nowait({"type": "message", "data": b"a 2 completed {}"})
        received = await collect_versions(later)
        running.cancel()
        return ended, received

    ended, received = asyncio.run(act())
    assert ended == [None], "a stream that may have missed events was not closed"
    assert received == [2]


def test_all_streams_share_one_subscription() -> None:
    async def act() -> tuple[int, list[list[int | None]]]:
        redis: Any = FakeSubscription()
        event_hub = Hub(redis, streams_max=100)
        running = asyncio.create_task(event_hub.run())
        await asyncio.sleep(0)
        watches = [event_hub.watch_scan(f"scan-{number}") for number in range(50)]
        for number in range(50):
            redis.steps.put_nowait({"type": "message", "data": f"scan-{number} 2 completed {{}}".encode()})
        received = [await collect_versions(watch) for watch in watches]
        running.cancel()
        return redis.subscribed, received

    subscribed, received = asyncio.run(act())
    assert subscribed == 1
    assert received == [[2]] * 50


def test_ping_timeout_resubscribes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("app.api.hub._PING_SECONDS", 0.001)
    monkeypatch.setattr("app.api.hub._AGAIN_SECONDS", 0)

    async def act() -> tuple[list[int | None], int]:
        redis: Any = FakeSubscription()
        event_hub = Hub(redis, streams_max=1)
        running = asyncio.create_task(event_hub.run())
        ended = await collect_versions(event_hub.watch_scan("a"))
        await asyncio.sleep(0.001)
        running.cancel()
        return ended, redis.subscribed

    ended, subscribed = asyncio.run(act())
    assert ended == [None], "the ping timeout did not close the stream"
    assert subscribed > 1


def test_closed_hub_ends_all_streams() -> None:
    event_hub = make_hub()
    early = event_hub.watch_scan("a")
    event_hub.close()
    assert asyncio.run(collect_versions(early)) == [None]
    assert asyncio.run(collect_versions(event_hub.watch_scan("a"))) == [None], (
        "a new stream on a closed hub did not end"
    )
