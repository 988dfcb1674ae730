"""Tests graceful shutdown over real sockets: keep-alive clients must not lose a request."""

import asyncio
import contextlib
import signal
import socket
import time
from types import SimpleNamespace
from typing import Any

import httpx

from app.api import __main__ as program
from app.api.__main__ import Server, create_server_config
from app.runtime.health import STILL_SECONDS, LoopHealth


class App:
    """An ASGI app that answers every request, and records when its streams are closed."""

    def __init__(self) -> None:
        self.closed = False
        self.scopes: list[Any] = []
        self.state = SimpleNamespace(hub=SimpleNamespace(close=self._close))

    def _close(self) -> None:
        self.closed = True

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        self.scopes.append(scope)
        await send({"type": "http.response.start", "status": 202, "headers": [(b"content-length", b"2")]})
        await send({"type": "http.response.body", "body": b"{}"})


class RunningServer:
    """A context manager that runs a server. Call ``end`` to start the shutdown."""

    seconds = 0.0
    """The time that the health check's fake clock returns."""

    async def __aenter__(self) -> "RunningServer":
        self.app = App()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self._listener.getsockname()[1]}"
        config = create_server_config(self.app, port=0)
        config.lifespan = "off"
        config.timeout_keep_alive = 3600
        self.health = LoopHealth(lambda: self.seconds)
        self.server = Server(config, self.health)
        self._served = asyncio.create_task(self.server._serve([self._listener]))
        while not self.server.started:
            await asyncio.sleep(0.01)
        return self

    def end(self) -> None:
        self.server.handle_exit(signal.SIGTERM, None)

    async def ended(self) -> float:
        """Waits for the server to stop, and returns the seconds waited."""
        start = time.monotonic()
        await asyncio.wait_for(self._served, 60)
        return time.monotonic() - start

    async def __aexit__(self, *_: object) -> None:
        self.server.should_exit = self.server.force_exit = True
        with contextlib.suppress(asyncio.CancelledError):
            await self._served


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
