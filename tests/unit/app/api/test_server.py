"""Tests graceful shutdown over real sockets: keep-alive clients must not lose a request."""

import asyncio
import contextlib
from typing import Any

import httpx

from app.api import __main__ as program
from app.runtime.health import STILL_SECONDS
from tests.common.app.server import RunningServer


async def request_until_closed(http: httpx.AsyncClient) -> None:
    """Sends requests on one connection until a response has ``Connection: close``."""
    while True:
        response = await http.post("/", content=b"{}")
        assert response.status_code == 202
        if response.headers.get("connection") == "close":
            return
        await asyncio.sleep(0.05)


def test_shutdown_drains_keepalive_connections(monkeypatch: Any) -> None:
    monkeypatch.setattr(program, "_SHUTDOWN_DELAY_SECONDS", 60)

    async def run() -> None:
        async with RunningServer() as serving, contextlib.AsyncExitStack() as clients:
            https = [
                await clients.enter_async_context(httpx.AsyncClient(base_url=serving.url, timeout=60))
                for _ in range(20)
            ]
            for http in https:
                assert "connection" not in (await http.post("/", content=b"{}")).headers
            asking = [asyncio.create_task(request_until_closed(http)) for http in https]
            await asyncio.sleep(0.3)
            assert not any(task.done() for task in asking), "a connection was closed before the shutdown"
            serving.end()
            await asyncio.gather(*asking)
            assert serving.app.closed

    asyncio.run(run())


def test_shutdown_still_serves_late_connections(monkeypatch: Any) -> None:
    monkeypatch.setattr(program, "_SHUTDOWN_DELAY_SECONDS", 60)

    async def run() -> None:
        async with RunningServer() as serving:
            serving.end()
            await asyncio.sleep(0.3)
            async with httpx.AsyncClient(base_url=serving.url, timeout=60) as http:
                response = await http.post("/", content=b"{}")
            assert (response.status_code, response.headers["connection"]) == (202, "close")

    asyncio.run(run())


def test_idle_connection_does_not_delay_shutdown(monkeypatch: Any) -> None:
    """The server never closes the idle connection for its age, so waiting for that would time out."""
    monkeypatch.setattr(program, "_SHUTDOWN_DELAY_SECONDS", 1)

    async def run() -> None:
        async with RunningServer() as serving, httpx.AsyncClient(base_url=serving.url, timeout=60) as http:
            await http.post("/", content=b"{}")
            serving.end()
            assert await serving.ended() > 0.9

    asyncio.run(run())


def test_liveness_follows_event_loop() -> None:
    async def run() -> None:
        async with RunningServer() as serving:
            serving.seconds = STILL_SECONDS
            assert not serving.health.is_alive, "a stalled event loop is reported as alive"
            await asyncio.sleep(0.3)
            assert serving.health.is_alive

    asyncio.run(run())
