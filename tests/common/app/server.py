"""Runs the API on a real socket."""

import asyncio
import contextlib
import signal
import socket
import time
from types import SimpleNamespace
from typing import Any

from app.api.__main__ import Server, create_server_config
from app.runtime.health import LoopHealth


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
