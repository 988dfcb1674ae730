"""Fakes of the application's stores and clients."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any
from unittest.mock import patch

import pytest
from fastapi import FastAPI
from fastapi.testclient import TestClient
from opentelemetry.sdk.trace import ReadableSpan
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from app import clients, tracing
from app.api.app import create_app
from app.api.hub import Hub
from app.api.services import MemoryWatch, Services
from app.api.uploads import Uploads
from app.api.webhooks import Webhooks
from app.character import character_pb2
from app.model_client.chat import AnswerForm, Message
from app.settings import ApiSettings, ImageDownloader
from app.state.record import FinishResult, Record, Status, Step
from app.state.scans import KeyReused, NewScan, UserLimits
from app.state.steps import Change, Lease, LeaseResult, StepInput
from app.steps.running import StepOutcome, Work
from app.tracing.sdk import create_tracer_provider

ENVIRONMENT = {
    "RABBITMQ_HOST": "broker",
    "RABBITMQ_USERNAME": "scan-api",
    "RABBITMQ_PASSWORD": "b@/ker",
    "REDIS_HOST": "redis",
    "REDIS_PASSWORD": "r@/dis",
    "WEBHOOK_SECRET": "a-secret-of-the-stack",
}


STEP_INPUT = StepInput(user="u1", image_url="https://example.com/can.jpg", outputs={})


class Clock:
    now = 0.0

    def __call__(self) -> float:
        return self.now


@pytest.fixture
def environment(monkeypatch: pytest.MonkeyPatch) -> Mapping[str, str]:
    """Sets the minimal environment that the API needs."""
    for name, value in ENVIRONMENT.items():
        monkeypatch.setenv(name, value)
    return ENVIRONMENT


class FakeModel:
    """Answers each call with the next item of ``answers``: a document in the requested format, or an error."""

    def __init__(self, *answers: Mapping[str, Any] | Exception) -> None:
        self._answers = list(answers)
        self.calls: list[dict[str, Any]] = []

    def raise_if_held(self, *, model: str, name: str) -> None:
        """Holds no call back."""

    def complete(
        self, *, model: str, name: str, messages: Sequence[Message], answer: type[AnswerForm], probe: bool
    ) -> AnswerForm:
        self.calls.append({"model": model, "name": name, "messages": messages, "probe": probe})
        reply = self._answers.pop(0)
        if isinstance(reply, Exception):
            raise reply
        return answer.model_validate(reply)


def run_with_model(work: Work, model: Any, inputs: StepInput, scan_id: str = "id") -> StepOutcome:
    """Runs a step's work with ``model`` as its client."""
    with patch.object(clients, "models", lambda: clients.Models(model, "eyes", "mouth", ImageDownloader.MODEL)):
        return work(scan_id, inputs)


@dataclass
class FakeSteps:
    """An in-memory step store. Its fields configure its responses and record its calls."""

    beginning: LeaseResult = LeaseResult.BEGUN
    ending: FinishResult = FinishResult.STORED
    losses: int = 0
    retries: int = 0
    interruptions: int = 0
    probed: int = 0
    given: StepInput = STEP_INPUT
    fault: Exception | None = None
    """The error to raise when the outcome is stored."""
    outputs: dict[Step, dict[str, Any]] = field(default_factory=dict)
    stored: list[tuple[dict[str, Any], list[Change], bool]] = field(default_factory=list)
    errors: list[dict[str, str]] = field(default_factory=list)
    released: int = 0
    waits: list[float] = field(default_factory=list)
    notice: Mapping[str, str] = field(default_factory=dict)
    ended: int = 0
    erased: bool = False
    has_input_expired: bool = False

    @contextmanager
    def lease(self, task_id: str, step: str, progress: int, *, with_photo: bool) -> Iterator[Lease | LeaseResult]:
        try:
            if self.beginning is LeaseResult.BEGUN:
                yield Lease(
                    task_id=task_id,
                    step=step,
                    fence=1,
                    losses=self.losses,
                    retries=self.retries,
                    waits=len(self.waits),
                    interruptions=self.interruptions,
                    probed=self.probed,
                    has_input_expired=self.has_input_expired,
                    given=self.given,
                )
            else:
                yield self.beginning
        finally:
            self.ended += 1

    def finish(
        self, lease: Lease, output: Mapping[str, Any], changes: Sequence[Change], *, drops_input: bool = False
    ) -> FinishResult:
        if self.fault:
            raise self.fault
        self.stored.append((dict(output), list(changes), drops_input))
        return self.ending

    def release(self, lease: Lease, *, uses_retry: bool = False) -> None:
        self.retries += uses_retry
        self.released += 1

    def wait(
        self, lease: Lease, seconds: float, notice: Mapping[str, str], *, has_called: bool, is_interrupted: bool
    ) -> FinishResult:
        self.notice = notice
        self.probed = self.interruptions if has_called else self.probed
        self.interruptions += is_interrupted
        self.waits.append(seconds)
        return self.ending

    def fail(self, lease: Lease, error: Mapping[str, str]) -> FinishResult:
        self.errors.append(dict(error))
        return FinishResult.FAILED if self.ending is FinishResult.STORED else self.ending

    def output(self, task_id: str, step: Step) -> dict[str, Any] | None:
        return self.outputs.get(step)

    def has_ended(self, task_id: str) -> bool:
        return self.erased or bool(self.errors)

    def is_erased(self, task_id: str) -> bool:
        return self.erased


class FakeScans:
    """An in-memory replacement for the API's scan store."""

    def __init__(self) -> None:
        self.scans: dict[str, NewScan] = {}
        self.records: dict[str, Record] = {}
        self.vision_outputs: dict[str, dict[str, Any]] = {}
        self.keys: dict[tuple[str, str], str] = {}
        self.traceparents: list[str | None] = []
        self.fault: Exception | None = None
        self.limits = UserLimits()
        self.limit_reached: Exception | None = None

    async def check_limits(self, user: str, key: str | None) -> None:
        if self.limit_reached:
            raise self.limit_reached

    async def accept(
        self, task_id: str, scan: NewScan, key: str | None = None, *, traceparent: str | None = None
    ) -> str:
        if self.fault:
            raise self.fault
        self.traceparents.append(traceparent)
        first = self.keys.setdefault((scan.user, key), task_id) if key else task_id
        if first != task_id:
            if self.scans[first].digest != scan.digest:
                raise KeyReused
            return first
        self.scans[task_id] = scan
        self.records[task_id] = Record(task_id=task_id, version=1, status=Status.QUEUED, step=Step.PENDING, progress=0)
        return task_id

    async def read(self, task_id: str) -> Record | None:
        return self.records.get(task_id)

    async def read_vision_output(self, task_id: str) -> dict[str, Any] | None:
        return self.vision_outputs.get(task_id)

    async def erase_user(self, user: str) -> None:
        if self.fault:
            raise self.fault
        self.scans = {task_id: scan for task_id, scan in self.scans.items() if scan.user != user}

    async def outbox_length(self) -> int:
        return len(self.scans)

    async def outbox_age_seconds(self) -> float:
        return 90.0 if self.scans else 0.0

    async def ping(self) -> None:
        if self.fault:
            raise self.fault


class FakeUsers:
    """A fake Character client that returns the users in ``known``, or raises ``fault``."""

    def __init__(self) -> None:
        self.known: dict[str, character_pb2.GetUserResponse] = {}
        self.fault: Exception | None = None

    async def get(self, user_id: str) -> character_pb2.GetUserResponse:
        if self.fault:
            raise self.fault
        return self.known.get(user_id, character_pb2.GetUserResponse())

    async def erase_user(self, user_id: str, last_completed_at: object) -> None:
        if self.fault:
            raise self.fault
        self.known.pop(user_id, None)


@dataclass
class Api:
    """A test client for the API, with the fakes behind it."""

    client: TestClient
    scans: FakeScans
    hub: Hub
    memory: MemoryWatch
    users: FakeUsers

    def post(self, *, headers: Mapping[str, str] | None = None, **request: Any) -> Any:
        """Starts a scan as user u1."""
        return self.client.post("/classify/async", headers={"X-User-ID": "u1", **(headers or {})}, **request)


@contextmanager
def create_app_with_fakes() -> Iterator[tuple[FastAPI, Any]]:
    """Yields the API's app, and its services."""
    settings = ApiSettings()
    scans: Any = FakeScans()
    users: Any = FakeUsers()
    no_redis: Any = None
    services = Services(
        scans=scans,
        uploads=Uploads(),
        hub=Hub(no_redis, streams_max=2),
        memory=MemoryWatch(scans, share=0.5),
        users=users,
        webhooks=Webhooks(settings),
        erasure=scans,
    )
    yield create_app(settings), services
    services.uploads.close()


class SpanRecorder:
    """Records spans in memory, as if a collector endpoint were configured."""

    def __init__(self) -> None:
        self._exporter = InMemorySpanExporter()
        tracing.start_tracing(create_tracer_provider("test", self._exporter))

    def all(self) -> tuple[ReadableSpan, ...]:
        """Stops recording, and returns the spans in the order in which they ended."""
        tracing.close()
        return self._exporter.get_finished_spans()

    def finished(self) -> dict[str, ReadableSpan]:
        """Stops recording, and returns the spans by name. The names must be unique."""
        spans = self.all()
        by_name = {span.name: span for span in spans}
        assert len(by_name) == len(spans), "two spans have the same name"
        return by_name
