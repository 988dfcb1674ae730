import time
from collections.abc import Callable
from typing import Any

import pytest
from grpc_health.v1.health import OVERALL_HEALTH, HealthServicer
from grpc_health.v1.health_pb2 import HealthCheckRequest, HealthCheckResponse
from sqlalchemy.exc import OperationalError

from app.character.catalogue.snapshot import Catalogue
from app.character.client import SERVICE
from app.character.readiness import Readiness
from app.db.database import DatabaseWatch


class FakeListener:
    silence_seconds = 0.0


class ServingStatus:
    """A callable that returns whether the server as a whole and the decision service are reported as serving."""

    def __init__(self) -> None:
        self.servicer = HealthServicer()

    def __call__(self) -> tuple[bool, bool]:
        context: Any = None
        answers = [self.servicer.Check(HealthCheckRequest(service=name), context) for name in (OVERALL_HEALTH, SERVICE)]
        over_all, decisions = (response.status == HealthCheckResponse.SERVING for response in answers)
        return over_all, decisions


@pytest.fixture
def serving_status() -> ServingStatus:
    return ServingStatus()


@pytest.fixture
def listener() -> Any:
    return FakeListener()


Check = Callable[[], bool]


def failing_check() -> bool:
    raise OperationalError("SELECT", {}, Exception("refused"))


def checked_watch(check: Check) -> DatabaseWatch:
    """Returns a watch that has completed its first check."""
    watch = DatabaseWatch(check, pause_seconds=1, patience_seconds=3)
    watch.check_database()
    return watch


@pytest.mark.parametrize(
    ("check", "expected"),
    [(lambda: True, (True, True)), (lambda: False, (True, False)), (failing_check, (True, False))],
)
def test_decision_health_follows_database_writability(
    serving_status: ServingStatus, catalogue: Catalogue, listener: Any, check: Check, expected: tuple[bool, bool]
) -> None:
    ready = Readiness(serving_status.servicer, catalogue, listener, checked_watch(check))
    assert serving_status() == (False, False)
    ready.update_readiness()
    assert serving_status() == expected
    assert ready.is_ready, "the database outage made the service unready"


def test_readiness_does_not_block_on_frozen_database(
    serving_status: ServingStatus, catalogue: Catalogue, listener: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = [1000.0]
    monkeypatch.setattr(time, "monotonic", lambda: now[0])
    database = checked_watch(lambda: True)
    ready = Readiness(serving_status.servicer, catalogue, listener, database)
    ready.update_readiness()
    assert serving_status() == (True, True)
    now[0] += 3
    ready.update_readiness()
    assert serving_status() == (True, False), "a frozen database must disable decisions but keep the service ready"
    database.check_database()
    ready.update_readiness()
    assert serving_status() == (True, True)


def test_readiness_requires_catalogue(serving_status: ServingStatus, listener: Any) -> None:
    ready = Readiness(serving_status.servicer, Catalogue(), listener, checked_watch(lambda: True))
    ready.update_readiness()
    assert serving_status() == (False, False)
    assert not ready.is_ready
    assert "catalogue" in ready.complaint


def test_readiness_fails_during_shutdown(serving_status: ServingStatus, catalogue: Catalogue, listener: Any) -> None:
    ready = Readiness(serving_status.servicer, catalogue, listener, checked_watch(lambda: True))
    ready.update_readiness()
    ready.begin_shutdown()
    ready.update_readiness()
    assert serving_status() == (False, False), "a check in progress restored readiness during the shutdown"
    assert not ready.is_ready


def test_stalled_listener_fails_liveness_except_during_shutdown(
    serving_status: ServingStatus, catalogue: Catalogue, listener: Any
) -> None:
    ready = Readiness(serving_status.servicer, catalogue, listener, checked_watch(lambda: True))
    assert ready.is_alive
    listener.silence_seconds = 1000.0
    assert not ready.is_alive
    ready.begin_shutdown()
    assert ready.is_alive
