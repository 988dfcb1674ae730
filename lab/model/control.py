"""Lets tests set the stand-in's latency and faults, and read its counters."""

import re
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from enum import StrEnum
from typing import Any

from pydantic import BaseModel, ConfigDict, Field

from lab.model.answers import ANSWER_SCHEMA, VISION_SCHEMA
from lab.model.chat import ChatRequest


class Fault(StrEnum):
    """The ways in which a call can fail. Those in ``server.REFUSALS`` fail immediately."""

    ERROR_500 = "error500"
    ERROR_429 = "error429"
    ERROR_401 = "error401"
    ERROR_403 = "error403"
    ERROR_404 = "error404"
    QUOTA = "quota"
    DOWNLOAD_TIMEOUT = "download_timeout"
    HANG = "hang"
    """The server sends nothing until the client disconnects."""
    NONSENSE = "nonsense"
    """Status 200, with content that is not the requested JSON."""
    CLOSE_MID_BODY = "close_mid_body"
    """Status 200, but the connection closes in the middle of the body."""
    HUGE = "huge"
    """Status 200, with a valid answer that contains 10 MB of text."""
    CONTENT_FILTER = "content_filter"
    """Status 200, without content, as if the provider's filter had removed it."""
    LENGTH = "length"
    """Status 200, with half of the content, unless the call sets a token limit."""
    UNKNOWN_FIELDS = "unknown_fields"
    """Status 200, with a valid answer that has fields and values which OpenAI does not send."""


class Settings(BaseModel):
    """How calls are answered from now on. Seconds count from the arrival of the request."""

    model_config = ConfigDict(extra="forbid")

    vision_seconds: float = Field(default=3.5, ge=0, le=3600)
    answer_seconds: float = Field(default=7.0, ge=0, le=3600)
    has_one_slot: bool = False
    """If set, a call's seconds begin only when the previous call has ended, as on a small local server."""
    fault: Fault | None = None
    fault_calls: int | None = None
    """The number of further calls that fail. None means all calls."""
    fault_marker: str | None = None
    """If set, only calls whose prompt or picture URL contains this text fail."""
    fault_schema: str | None = None
    """If set, only calls that request the JSON schema with this name fail."""
    retry_after_seconds: int = 60
    """The Retry-After value of a 429 response."""

    def delay_seconds(self, schema_name: str) -> float:
        return {VISION_SCHEMA: self.vision_seconds, ANSWER_SCHEMA: self.answer_seconds}.get(schema_name, 0.0)

    def with_changes(self, values: dict[str, Any]) -> "Settings":
        """Returns these settings updated by ``values``. Setting ``fault`` resets its filters. Raises ``ValueError``."""
        limits = {"fault_calls": None, "fault_marker": None, "fault_schema": None} if "fault" in values else {}
        return Settings.model_validate({**self.model_dump(), **limits, **values})


_MARKER = re.compile(r"\bmarker-[A-Za-z0-9_-]{1,64}")
_MAX_MARKERS = 100_000
"""Further markers are not counted, so that a long load test cannot exhaust the memory."""


class Counters(BaseModel):
    """Counts calls by schema name. Calls that contain a word ``marker-…`` are also counted by that word."""

    calls: Counter[str] = Counter()
    faulty: Counter[str] = Counter()
    markers: dict[str, Counter[str]] = {}
    in_flight: int = 0
    most_in_flight: int = 0


class Control:
    """Holds the current settings, and the counters since the last ``reset``. Use it from only one event loop."""

    def __init__(self, start: Settings) -> None:
        self._start = start
        self.settings = start
        self.counters = Counters()

    def reset(self) -> None:
        in_flight = self.counters.in_flight
        self.settings = self._start
        self.counters = Counters(in_flight=in_flight, most_in_flight=in_flight)

    def report_state(self) -> dict[str, Any]:
        return {**self.settings.model_dump(), "counters": self.counters.model_dump()}

    @contextmanager
    def track_in_flight(self) -> Iterator[None]:
        """Counts a request as being in flight."""
        self.counters.in_flight += 1
        self.counters.most_in_flight = max(self.counters.most_in_flight, self.counters.in_flight)
        try:
            yield
        finally:
            self.counters.in_flight -= 1

    def record_call(self, call: ChatRequest) -> Fault | None:
        """Counts the call and returns its fault, if any. This decrements ``fault_calls``."""
        self.counters.calls[call.schema_name] += 1
        searched = "\n".join((call.text, *(picture for picture in call.pictures if isinstance(picture, str))))
        for marker in set(_MARKER.findall(searched)):
            if marker in self.counters.markers or len(self.counters.markers) < _MAX_MARKERS:
                self.counters.markers.setdefault(marker, Counter())[call.schema_name] += 1
        settings = self.settings
        if (
            settings.fault is None
            or settings.fault_calls == 0
            or (settings.fault_marker or "") not in searched
            or settings.fault_schema not in (None, call.schema_name)
        ):
            return None
        if settings.fault_calls is not None:
            settings.fault_calls -= 1
        self.counters.faulty[call.schema_name] += 1
        return settings.fault
