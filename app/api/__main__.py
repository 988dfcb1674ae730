"""Runs the API: ``python -m app.api``."""

import asyncio
import socket
import time
from types import FrameType

import uvicorn

from app.api.app import create_app
from app.runtime.health import LoopHealth, serve
from app.runtime.loop import Loop
from app.runtime.startup import configure_process
from app.settings import ApiSettings

_KEEP_ALIVE_SECONDS = 75
"""The gateway closes idle connections first, so no request is in flight when this server closes one."""
_GRACE_SECONDS = 60

_SHUTDOWN_DELAY_SECONDS = 4.0
"""How long the server keeps accepting requests after SIGTERM. Nodes learn of the shutdown slightly later and keep
sending new connections until then. Responses during this time close their keep-alive connections. A client that stays
idle throughout may still find its connection closed just as it sends."""


class Server(uvicorn.Server):
    """Closes the event streams on shutdown, because uvicorn would wait for them. It also reports loop health."""

    def __init__(self, config: uvicorn.Config, health: LoopHealth) -> None:
        super().__init__(config)
        self._health = health

    async def on_tick(self, counter: int) -> bool:
        self._health.beat()
        return await super().on_tick(counter)

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        self.config.app.state.hub.close()  # type: ignore[union-attr]
        super().handle_exit(sig, frame)

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Keeps serving for a moment, with ``Connection: close`` on every response.

        uvicorn alone would refuse new connections and close idle ones at once, even with a request in flight.
        """
        self.server_state.default_headers = [*self.server_state.default_headers, (b"connection", b"close")]
        deadline = time.monotonic() + _SHUTDOWN_DELAY_SECONDS
        while not self.force_exit and time.monotonic() < deadline:
            await asyncio.sleep(0.1)
        await super().shutdown(sockets)


def main() -> None:
    """Serves until SIGTERM, then finishes the running requests."""
    settings = ApiSettings()
    configure_process("scan-api", settings)
    config = uvicorn.Config(
        create_app(settings),
        host="0.0.0.0",
        port=settings.port,
        loop=f"{Loop.__module__}:{Loop.__name__}",
        http="httptools",
        ws="none",
        access_log=False,
        log_config=None,
        server_header=False,
        # The application does not use the client's address.
        proxy_headers=False,
        timeout_keep_alive=_KEEP_ALIVE_SECONDS,
        timeout_graceful_shutdown=_GRACE_SECONDS,
    )
    health = LoopHealth()
    # Probes have their own port. Behind thousands of requests they would time out, and kubelet would kill the busiest
    # process.
    serve(health, settings.health_port)
    Server(config, health).run()


if __name__ == "__main__":
    main()
