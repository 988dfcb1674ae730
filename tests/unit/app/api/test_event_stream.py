"""Tests an event stream at the ASGI level: what it sends, and when it releases its slot."""

import asyncio
from typing import Any

import pytest
from fastapi.sse import KEEPALIVE_COMMENT

from app.api import hub as hub_module
from app.api.event_stream import EventStream
from app.api.hub import Hub, ScanChange

NO_REDIS: Any = None
PRESENT = ScanChange(2, False, "{}")


class Client:
    """An ASGI client that records what it receives, and disconnects when ``leaves`` is set."""

    def __init__(self) -> None:
        self.sent: list[bytes] = []
        self.leaves = asyncio.Event()

    async def receive(self) -> dict[str, Any]:
        await self.leaves.wait()
        return {"type": "http.disconnect"}

    async def send(self, message: Any) -> None:
        self.sent.append(message.get("body", b""))

    async def has(self, pieces: int) -> None:
        while len([body for body in self.sent if body]) < pieces:
            await asyncio.sleep(0.01)


class Stream:
    """A running stream with its hub and client."""

    def __init__(self, *, seen_version: int = 0) -> None:
        self.hub = Hub(NO_REDIS, streams_max=1)
        self.client = Client()
        watch = self.hub.watch_scan("a")
        response = EventStream(self.hub, watch, PRESENT, seen_version=seen_version)
        self.running = asyncio.create_task(self._run(response))

    async def _run(self, response: EventStream) -> None:
        """Runs the response the way ``StreamingApp`` does."""
        await response({"type": "http"}, self.client.receive, self.client.send)
        await response.run(self.client.receive, self.client.send)

    async def end(self) -> str:
        await asyncio.wait_for(self.running, 60)
        assert self.hub.streams == 0, "the finished stream is still registered"
        return b"".join(self.client.sent).decode()


def test_stream_sends_changes_as_server_sent_events() -> None:
    async def act() -> str:
        stream = Stream()
        await stream.client.has(1)
        stream.hub._dispatch_change(b'a 3 processing {"progress": 50}')
        await stream.client.has(2)
        stream.hub._dispatch_change(b"a 4 completed {}")
        return await stream.end()

    frames = asyncio.run(act()).split("\n\n")[:-1]
    assert [dict(line.split(": ", 1) for line in frame.splitlines()) for frame in frames] == [
        {"event": "progress", "id": "2", "data": "{}"},
        {"event": "progress", "id": "3", "data": '{"progress": 50}'},
        {"event": "progress", "id": "4", "data": "{}"},
    ]


def test_idle_client_disconnect_releases_slot() -> None:
    async def act() -> None:
        stream = Stream()
        await stream.client.has(1)
        stream.client.leaves.set()
        await stream.end()

    asyncio.run(act())


def test_idle_stream_sends_keepalives(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hub_module, "_SILENCE_SECONDS", 0.01)

    async def act() -> list[bytes]:
        stream = Stream(seen_version=2)
        breaking = asyncio.create_task(stream.hub.send_keepalives())
        await stream.client.has(2)
        breaking.cancel()
        stream.hub._dispatch_change(b"a 3 failed {}")
        await stream.end()
        return stream.client.sent

    sent = asyncio.run(act())
    assert sent.count(KEEPALIVE_COMMENT) >= 2
    assert any(b"id: 3" in piece for piece in sent)
