"""Runs the API: ``python -m app.api``."""

from types import FrameType

import uvicorn
from fastapi import FastAPI

from app.api.app import create_app
from app.api.url_limits import UrlLimitProtocol
from app.photos.health import DecodingHealth
from app.runtime.health import LoopHealth, serve
from app.runtime.loop import Loop
from app.runtime.startup import configure_process
from app.settings import ApiSettings

_KEEP_ALIVE_SECONDS = 75
"""The gateway closes idle connections first, so no request is in flight when this server closes one."""
_GRACE_SECONDS = 60

_SHUTDOWN_DELAY_SECONDS = 4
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


def create_server_config(app: FastAPI, port: int) -> uvicorn.Config:
    return uvicorn.Config(
        app,
        host="0.0.0.0",
        port=port,
        loop=f"{Loop.__module__}:{Loop.__name__}",
        http=UrlLimitProtocol,
        ws="none",
        access_log=False,
        log_config=None,
        server_header=False,
        # The application does not use the client's address.
        proxy_headers=False,
        timeout_keep_alive=_KEEP_ALIVE_SECONDS,
        timeout_lame_duck=_SHUTDOWN_DELAY_SECONDS,
        timeout_graceful_shutdown=_GRACE_SECONDS,
    )


def main() -> None:
    """Serves until SIGTERM, then finishes the running requests."""
    settings = ApiSettings()
    configure_process("scan-api", settings)
    app = create_app(settings)
    config = create_server_config(app, settings.port)
    health = LoopHealth()
    # Probes have their own port. Behind thousands of requests they would time out, and kubelet would kill the busiest
    # process.
    serve(DecodingHealth(health, app.state.uploads.decoders), settings.health_port)
    Server(config, health).run()


if __name__ == "__main__":
    main()
