"""The API's probes and metrics."""

import time
from contextlib import suppress
from http import HTTPStatus

from fastapi import APIRouter, HTTPException, Request, Response
from prometheus_client import CONTENT_TYPE_LATEST, Counter, Gauge, Histogram, generate_latest
from pydantic import BaseModel
from redis.exceptions import RedisError
from starlette.requests import ClientDisconnect
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from app.api.problems import error_responses
from app.api.services import ServicesOfApp

router = APIRouter()

REQUESTS = Counter("http_requests_total", "Requests, by route and response status.", ["route", "status"])
SECONDS = Histogram(
    "http_request_seconds",
    "Time from the request headers to the response headers.",
    ["route"],
    buckets=(0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60),
)
ACCEPTED = Counter("scans_accepted_total", "Accepted scans, excluding repeated requests.")
OUTBOX_ENTRIES = Gauge("scan_outbox_entries", "Accepted scans that are waiting for the broker.")
OUTBOX_OLDEST_SECONDS = Gauge("scan_outbox_oldest_seconds", "Age of the oldest scan in the outbox.")
DEAD_LETTERS = Counter("scan_dead_letters_total", "Dead letters of scans, by the outcome for the scan.", ["scan"])
STREAMS = Gauge("scan_event_streams", "Event streams that are open.")

UNKNOWN_ROUTE = "other"

POST_ROUTE = "/classify/async"
for _status in (202, 500, 503):
    # Each series starts at 0, because Prometheus would not count its first event as an increase.
    REQUESTS.labels(POST_ROUTE, _status)
SECONDS.labels(POST_ROUTE)


class RequestMetricsMiddleware:
    """Middleware that counts requests and measures the time until the response starts."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        start = time.monotonic()

        async def send_counted(message: Message) -> None:
            if message["type"] == "http.response.start":
                route = getattr(scope.get("route"), "path", UNKNOWN_ROUTE)
                REQUESTS.labels(route, message["status"]).inc()
                SECONDS.labels(route).observe(time.monotonic() - start)
            await send(message)

        # A client that has disconnected needs no error response.
        with suppress(ClientDisconnect):
            await self._app(scope, receive, send_counted)


class Fine(BaseModel):
    status: str = "ok"


@router.get("/livez")
async def livez() -> Fine:
    """Reports that the process is alive."""
    return Fine()


@router.get("/readyz", responses=error_responses(HTTPStatus.SERVICE_UNAVAILABLE))
async def readyz(services: ServicesOfApp) -> Fine:
    """Reports whether Redis and the photo decoder are available. Scans are accepted even without the broker.

    With Sentinels, the process stays ready for 30 s after Redis last responded, which outlasts a failover.
    """
    await services.scans.ping()
    await services.uploads.check()
    return Fine()


@router.get("/metrics", include_in_schema=False)
async def metrics(request: Request, services: ServicesOfApp) -> Response:
    """Returns the process's metrics in the Prometheus text format, but not through a gateway of the user's own."""
    if "x-forwarded-for" in request.headers or "forwarded" in request.headers:
        raise HTTPException(HTTPStatus.NOT_FOUND)
    STREAMS.set(services.hub.streams)
    try:
        OUTBOX_ENTRIES.set(await services.scans.outbox_length())
        OUTBOX_OLDEST_SECONDS.set(await services.scans.outbox_age_seconds())
    except RedisError:
        OUTBOX_ENTRIES.set(float("nan"))
        OUTBOX_OLDEST_SECONDS.set(float("nan"))
    return Response(generate_latest(), media_type=CONTENT_TYPE_LATEST)
