"""Tests how step outputs are stored when Redis responds late. The lab tests cover the Redis scripts."""

from typing import Any

import pytest
import redis

from app.state import steps
from app.state.record import FinishResult, Step
from app.state.steps import Lease, StepStore
from tests.common.app.fakes import STEP_INPUT

LEASE = Lease(task_id="3f2b8f9e-8f0a-4a53-9f4e-0d6b6c1a2b3c", step=Step.VISION, fence=1, given=STEP_INPUT)


class FaultyRedis:
    """A fake Redis whose scripts raise ``errors``, one per call, and then report that the output is stored."""

    def __init__(self, *errors: Exception) -> None:
        self.errors = list(errors)
        self.calls: list[Any] = []

    def register_script(self, _: str) -> Any:
        return self._run

    def _run(self, *call: Any) -> bytes:
        self.calls.append(call)
        if self.errors:
            raise self.errors.pop(0)
        return b"stored"


def finish(monkeypatch: pytest.MonkeyPatch, client: Any, patience_seconds: float) -> FinishResult:
    monkeypatch.setattr(steps, "_PAUSE_SECONDS", 0.001)
    monkeypatch.setattr(steps, "_OUTPUT_PATIENCE_SECONDS", patience_seconds)
    return StepStore(client, owner="a worker", ttl_seconds=60).finish(LEASE, {"seen": "can"}, [{"progress": 33}])


def test_step_output_write_is_retried_on_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    client = FaultyRedis(redis.TimeoutError(), redis.ConnectionError())
    assert finish(monkeypatch, client, patience_seconds=60) is FinishResult.STORED
    assert client.calls == [client.calls[0]] * 3


def test_step_output_retries_are_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(redis.TimeoutError):
        finish(monkeypatch, FaultyRedis(*[redis.TimeoutError()] * 10), patience_seconds=0)


def test_out_of_memory_error_is_not_retried(monkeypatch: pytest.MonkeyPatch) -> None:
    client = FaultyRedis(redis.OutOfMemoryError())
    with pytest.raises(redis.OutOfMemoryError):
        finish(monkeypatch, client, patience_seconds=60)
    assert len(client.calls) == 1
