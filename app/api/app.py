"""The API as an ASGI application."""

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

from fastapi import FastAPI

from app.api import classify, items, me, metrics, openapi, page, progress
from app.api.caching import NoStoreMiddleware
from app.api.dead_letters import HEARTBEAT_SECONDS, DeadLetterConsumer, FailScan
from app.api.event_stream import StreamingApp
from app.api.hub import Hub
from app.api.problems import HANDLERS
from app.api.relay import Relay
from app.api.resumer import Resumer
from app.api.services import MemoryWatch, Services
from app.api.uploads import Uploads
from app.api.url_limits import UrlLimitMiddleware
from app.api.users import UsersClient
from app.api.version import VERSION
from app.api.webhooks import WebhookRelay, Webhooks
from app.celery import app as celery
from app.messaging.broker import broker_connection
from app.messaging.publishing import Publisher
from app.messaging.start_checks import check_application
from app.runtime.startup import freeze_gc
from app.settings import ApiSettings, ImageDownloader
from app.state.connection import connect_async, connect_redis
from app.state.ending import EndingStore
from app.state.erasure import ErasureStore
from app.state.record import FinishResult
from app.state.resuming import ResumingStore
from app.state.scans import ScanStore, UserLimits
from app.tracing import close as close_tracing

logger = logging.getLogger(__name__)

_REDIS_CONNECTIONS = 64
_WEBHOOK_THREADS = 2
_BROKER_CONNECTIONS = _WEBHOOK_THREADS + 1
"""One connection remains for scans even if the webhook queue blocks all webhook threads."""
_RESTART_SECONDS = 1.0
_FAIL_SCAN_SECONDS = 10.0


def create_app(settings: ApiSettings) -> FastAPI:
    """Creates the API. It connects on startup, and also starts while Redis or the broker is unavailable."""
    app = StreamingApp(
        title="Eco²",
        version=VERSION,
        lifespan=_make_lifespan(settings),
        exception_handlers=HANDLERS,
        docs_url=None,
        redoc_url=None,
        # A redirect would echo the untrusted Host header.
        redirect_slashes=False,
    )
    app.state.uploads = Uploads(accepts_urls=settings.image_url_downloader is not ImageDownloader.NONE)
    app.state.polls = progress.poll_limiter()
    app.state.searches = items.create_search_limiter()
    app.state.features = page.list_enabled_features(settings)
    for module in (classify, progress, items, me, metrics, page, openapi):
        app.include_router(module.router)
    app.mount("/web", page.PageFiles(), name="web")
    app.add_middleware(UrlLimitMiddleware)
    app.add_middleware(NoStoreMiddleware)
    app.add_middleware(metrics.RequestMetricsMiddleware)
    app.openapi = partial(openapi.build_openapi_document, app)  # type: ignore[method-assign]
    return app


def _make_lifespan(settings: ApiSettings) -> Callable[[FastAPI], Any]:
    @asynccontextmanager
    async def lifespan(app: FastAPI) -> AsyncIterator[dict[str, Services]]:
        check_application(celery)
        redis = connect_async(settings, _REDIS_CONNECTIONS)
        waiting = connect_async(settings, 1, listens=True)
        scans = ScanStore(
            redis,
            ttl_seconds=settings.state_ttl_seconds,
            outbox_max_entries=settings.outbox_max_entries,
            limits=UserLimits(open_scans=settings.user_open_scans, scans_per_day=settings.user_scans_per_day),
        )
        services = Services(
            scans=scans,
            uploads=app.state.uploads,
            hub=Hub(waiting, streams_max=settings.streams_max),
            memory=MemoryWatch(scans, share=settings.redis_memory_share),
            users=UsersClient(settings.character_host, settings.character_port),
            webhooks=Webhooks(settings),
            erasure=ErasureStore(redis, ttl_seconds=settings.state_ttl_seconds),
        )
        services.uploads.start()
        app.state.hub = services.hub
        celery.use_publisher(Publisher(settings, _BROKER_CONNECTIONS))
        outbox = connect_redis(settings, 3, repeats=False)
        relays = [Relay(outbox, threads=settings.publisher_threads)]
        if services.webhooks.is_enabled:
            relays.append(WebhookRelay(outbox, threads=_WEBHOOK_THREADS))
        dead_letters = DeadLetterConsumer(
            broker_connection(settings, heartbeat_seconds=HEARTBEAT_SECONDS, awaits_confirms=False),
            _threadsafe_fail_scan(scans),
        )
        endings = EndingStore(outbox, ttl_seconds=settings.state_ttl_seconds)
        resumer = Resumer(ResumingStore(outbox), endings, broker_connection(settings, heartbeat_seconds=0))
        runs = (services.hub.run, services.hub.send_keepalives, services.memory.run)
        loops = [asyncio.create_task(run_forever(run)) for run in runs]
        for relay in relays:
            relay.start()
        dead_letters.start()
        resumer.start()
        freeze_gc()
        try:
            yield {"services": services}
        finally:
            resumer.stop()
            dead_letters.stop()
            await asyncio.gather(*map(stop_loop, loops))
            await asyncio.gather(*(asyncio.to_thread(relay.stop) for relay in relays))
            outbox.close()
            services.uploads.close()
            await services.users.close()
            await waiting.aclose()
            await redis.aclose()
            # Spans are flushed here, because uvicorn re-raises the signal and exit handlers do not run.
            await asyncio.to_thread(close_tracing)

    return lifespan


def _threadsafe_fail_scan(scans: ScanStore) -> FailScan:
    """Wraps ``fail_scan`` for the dead-letter thread, because the store may only be used from the event loop."""
    loop = asyncio.get_running_loop()

    def fail_scan(*scan: Any) -> FinishResult:
        failing = scans.fail_scan(*scan)
        return asyncio.run_coroutine_threadsafe(failing, loop).result(_FAIL_SCAN_SECONDS)

    return fail_scan


async def stop_loop(loop: asyncio.Task[None]) -> None:
    """Cancels a task until it ends. A failing clean-up can swallow a cancellation, as can redis-py on Python 3.11."""
    while loop.cancel():
        await asyncio.wait([loop], timeout=1)


async def run_forever(run: Callable[[], Awaitable[None]]) -> None:
    """Runs a background loop, and logs and restarts it after an exception."""
    while True:
        try:
            await run()
        except Exception:
            logger.exception("%s failed and will be restarted", run)
        await asyncio.sleep(_RESTART_SECONDS)
