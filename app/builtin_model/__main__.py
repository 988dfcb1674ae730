"""Runs the built-in model: ``python -m app.builtin_model``."""

import asyncio
import gc
import logging
import signal
import socket
import sys
from pathlib import Path

from aiohttp import web
from pydantic import PositiveInt

from app.builtin_model import weights
from app.builtin_model.admission import Admission
from app.builtin_model.cores import count_allowed_cores
from app.builtin_model.recognition import Recogniser
from app.builtin_model.server import create_app
from app.photos.health import DecodingHealth
from app.runtime.health import LoopHealth, serve
from app.runtime.logs import configure_logging
from app.settings import Port, ProcessSettings

_BACKLOG = 2048
"""Each scan-worker may open 500 connections at once."""
_MAX_CORES_PER_PHOTO = 4
"""A photo's matrices are small, so further threads would mostly wait for each other."""
_SHUTDOWN_SECONDS = 50
"""This is longer than any call takes."""

logger = logging.getLogger(__name__)


class Settings(ProcessSettings):
    port: Port = 8000
    metrics_port: Port = 9000
    weights_folder: Path = Path("/weights")

    model_threads: PositiveInt = 1
    """The number of photos that are recognised at the same time."""

    drain_seconds: float = 5
    """How long the server accepts new calls after SIGTERM, while the nodes learn that this pod is terminating."""


def main() -> None:
    settings = Settings()
    configure_logging(settings.log_level)
    # Listen before loading the weights, so that early calls wait instead of using up their scans' retries.
    listener = socket.create_server(("", settings.port), backlog=_BACKLOG)
    cores = max(min(count_allowed_cores() // settings.model_threads, _MAX_CORES_PER_PHOTO), 1)
    try:
        recogniser = Recogniser(weights.ensure_weights(settings.weights_folder), cores)
    except weights.WeightsMissing as error:
        sys.exit(f"error: {error}")
    gc.collect()  # Resumes the garbage collection that app/__init__.py postpones.
    asyncio.run(_serve_model(recogniser, listener, settings))


async def _serve_model(recogniser: Recogniser, listener: socket.socket, settings: Settings) -> None:
    """Serves until SIGTERM, then finishes the calls in progress."""
    ending = asyncio.Event()
    health = LoopHealth()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, ending.set)
    app = create_app(Admission(recogniser, settings.model_threads))
    runner = web.AppRunner(app, access_log=None, shutdown_timeout=_SHUTDOWN_SECONDS)
    await runner.setup()
    await web.SockSite(runner, listener, backlog=_BACKLOG).start()
    serve(DecodingHealth(health, recogniser.decoders), settings.metrics_port)
    logger.info("%s is ready", weights.REPOSITORY)
    while not ending.is_set():
        health.beat()
        await asyncio.sleep(0.5)
    await asyncio.sleep(settings.drain_seconds)
    await runner.cleanup()


if __name__ == "__main__":
    main()
