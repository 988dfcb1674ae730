"""Tests how a process keeps its blocklist in sync, and what its probes report."""

from typing import Any

import pytest
from grpc_health.v1.health import OVERALL_HEALTH
from grpc_health.v1.health_pb2 import HealthCheckResponse

from app.authz import __main__ as command_line
from app.authz.blocklist import BlockList
from app.authz.sync import BlockListSync


class FakeHealthServicer:
    def __init__(self) -> None:
        self.words: dict[str, int] = {}

    def set(self, service: str, word: int) -> None:
        self.words[service] = word

    def enter_graceful_shutdown(self) -> None:
        self.words[OVERALL_HEALTH] = HealthCheckResponse.NOT_SERVING


class FakeStore:
    def load(self) -> tuple[dict[str, float], int]:
        return {"a": 2e9}, 7


@pytest.fixture
def health_servicer() -> Any:
    return FakeHealthServicer()


@pytest.fixture
def sync(health_servicer: Any) -> BlockListSync:
    store: Any = FakeStore()
    broker: Any = None
    return BlockListSync(BlockList(), store, broker, health_servicer)


def synchronize(sync: BlockListSync) -> None:
    sync._load_blocklist()
    sync._on_synced()


def test_readiness_requires_blocklist(sync: BlockListSync, health_servicer: Any) -> None:
    assert not sync.is_ready
    assert health_servicer.words[OVERALL_HEALTH] == HealthCheckResponse.NOT_SERVING
    assert "Redis" in sync.complaint
    synchronize(sync)
    assert sync.is_ready
    assert health_servicer.words[OVERALL_HEALTH] == HealthCheckResponse.SERVING


def test_broker_outage_only_marks_blocklist_stale(sync: BlockListSync, health_servicer: Any) -> None:
    synchronize(sync)
    assert sync.stale_seconds == 0
    sync._on_lost()
    assert sync.stale_seconds > 0, "the blocklist is not reported as stale"
    assert sync.is_ready, "the broker outage made authz unready"
    synchronize(sync)
    assert sync.stale_seconds == 0


def test_unreadable_message_triggers_reload(sync: BlockListSync) -> None:
    assert not sync.apply(b"garbage")
    assert sync.apply(b'{"type": "block", "jti": "a", "until": 5, "version": 8}')


@pytest.mark.parametrize("text", ["soon", "1.5e3", "inf", "nan", "2020-01-01T00:00:00Z", "2999-01-01T00:00:00"])
def test_until_rejects_past_or_ambiguous_times(text: str) -> None:
    with pytest.raises(SystemExit):
        command_line.parse_arguments(["block", "a", "--until", text])


@pytest.mark.parametrize("text", ["2999-01-01T00:00:00Z", "2999-01-01T09:00:00+09:00", "32472144000"])
def test_until_accepts_time_formats(text: str) -> None:
    assert command_line.build_parser().parse_args(["block", "a", "--until", text]).until == 32472144000
