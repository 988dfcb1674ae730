from typing import Any

import pytest
from amqp.exceptions import ConnectionForced
from celery.beat import ScheduleEntry, Scheduler

from app import topology
from app.beat import build_beat_schedule, make_health_reporting_scheduler
from app.celery import Application
from app.runtime.health import STILL_SECONDS, LoopHealth
from tests.common.app.brokers import FakeBroker
from tests.common.app.fakes import Clock


def test_beat_schedules_replay_on_permitted_exchange() -> None:
    [entry] = build_beat_schedule(300).values()
    assert entry == {"schedule": 300, "task": topology.REPLAY_TASK.name}
    [beat] = [service for service in topology.SERVICES if service.name == "celery-beat"]
    assert topology.REPLAY_TASK.exchange in beat.publishes


@pytest.fixture
def health(clock: Clock) -> LoopHealth:
    return LoopHealth(clock)


@pytest.fixture
def scheduler(celery: Application, tmp_path: Any, health: LoopHealth) -> Any:
    scheduler_class = make_health_reporting_scheduler(health)
    return scheduler_class(celery, lazy=True, schedule_filename=str(tmp_path / "schedule"))


@pytest.mark.parametrize("failures", [0, 1])
def test_beat_retries_on_stale_connection(scheduler: Any, monkeypatch: pytest.MonkeyPatch, failures: int) -> None:
    broker = FakeBroker(failures, ConnectionForced()).serve(monkeypatch)
    scheduler.apply_entry(ScheduleEntry("replay", topology.REPLAY_TASK.name, schedule=300, app=scheduler.app))
    [sent] = broker.sent
    assert (sent.headers["task"], sent.delivered().payload[:2]) == (topology.REPLAY_TASK.name, [[], {}])


def test_beat_liveness_follows_ticks(
    scheduler: Any, clock: Clock, health: LoopHealth, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Scheduler, "tick", lambda *_, **__: 0)
    clock.now += STILL_SECONDS
    assert not health.is_alive
    scheduler.tick()
    assert health.is_alive
