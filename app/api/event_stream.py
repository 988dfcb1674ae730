"""Sends a scan's changes as server-sent events, cheaply enough for thousands of open streams.

FastAPI's own streams need three tasks and two channels each, and a model instance per event. In ``make bench
ONLY=streams`` they used 72 kB per stream and delayed events by seconds. Here a stream needs two tasks, and outlives its
request so that the middleware stack can be freed.
"""

import asyncio
from typing import Any, Literal

from fastapi import FastAPI
from fastapi.sse import KEEPALIVE_COMMENT, format_sse_event
from pydantic import BaseModel, Field
from starlette.responses import StreamingResponse
from starlette.types import Receive, Scope, Send

from app.api.hub import SILENCE, Hub, ScanChange, Watch


class ProgressEvent(BaseModel):
    """A change of a scan."""

    event: Literal["progress"]
    id: str = Field(pattern=r"^\d+$", description="The number of the change. It increases.")
    data: str = Field(description="The scan's status.", json_schema_extra={"contentMediaType": "application/json"})


DOCUMENTED_EVENT: dict[str, Any] = {"content": {"text/event-stream": {"schema": ProgressEvent.model_json_schema()}}}
"""The schema describes one event. OpenAPI 3.2 has a keyword for that, but most client generators only read 3.1."""
_HEADERS = {"x-accel-buffering": "no"}
_OPEN_STREAM_KEY = "eco2.event_stream"
"""The scope key under which a request leaves its open stream."""


class StreamingApp(FastAPI):
    """FastAPI whose requests end before the event streams that they have opened."""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        # The request gets a copy of the scope, because whatever is added to the original lives as long as the stream.
        request = dict(scope)
        is_head = scope.get("method") == "HEAD"
        if is_head:
            # Monitors and proxies send HEAD for any page. The server omits the body.
            request["method"] = "GET"
        await super().__call__(request, receive, send)
        stream: EventStream | None = request.pop(_OPEN_STREAM_KEY, None)
        del request
        if stream is not None:
            if is_head:
                stream.end()
            await stream.run(receive, send)


class EventStream(StreamingResponse):
    """Sends the current state unless the client has seen it, then each change up to the final one.

    As a response, it sends only the headers. ``StreamingApp`` then calls ``run``, which releases the watch at the end.
    """

    media_type = "text/event-stream"

    def __init__(self, hub: Hub, watch: Watch, present: ScanChange, *, seen_version: int) -> None:
        self._hub = hub
        self._watch = watch
        self._present = present
        self._seen_version = seen_version
        super().__init__((), headers=_HEADERS)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await send({"type": "http.response.start", "status": self.status_code, "headers": self.raw_headers})
        scope[_OPEN_STREAM_KEY] = self

    def end(self) -> None:
        """Limits the stream to the current state."""
        self._watch.close()

    async def run(self, receive: Receive, send: Send) -> None:
        """Sends the events."""
        leaving = asyncio.create_task(self.listen_for_disconnect(receive))
        leaving.add_done_callback(lambda _: self._watch.close())
        change: ScanChange | None = self._present
        try:
            while change is not None:
                if frame := self._encode_frame(change):
                    await send({"type": "http.response.body", "body": frame, "more_body": True})
                change = None if change.is_final else await self._watch.next()
            await send({"type": "http.response.body"})
        finally:
            leaving.cancel()
            self._hub.unwatch_scan(self._watch)

    def _encode_frame(self, change: ScanChange) -> bytes:
        """Returns the bytes to send, which are empty if the client already has this version."""
        if change is SILENCE:
            return KEEPALIVE_COMMENT
        if change.version <= self._seen_version:
            return b""
        self._seen_version = change.version
        return format_sse_event(event="progress", id=str(change.version), data_str=change.document)
