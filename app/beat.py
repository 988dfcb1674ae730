"""celery-beat (``python -m app.beat``), which schedules the replay of dead letters every few minutes.

The message has no expiry, because workers reject that option (app/messaging/unsupported.py). Messages that pile up
while no worker is running are harmless, because the task takes a lock.
"""

from typing import Any

from celery.apps import beat
from celery.beat import PersistentScheduler

from app import topology
from app.celery import app
from app.messaging import command_line
from app.messaging.configuration import build_broker_config, check_config
from app.messaging.start_checks import check_application
from app.runtime.health import LoopHealth, serve
from app.runtime.startup import configure_untraced_process, freeze_gc
from app.settings import BeatSettings

_LONGEST_SLEEP_SECONDS = 5


def make_health_reporting_scheduler(health: LoopHealth) -> type[PersistentScheduler]:
    """Returns a scheduler class that updates ``health`` on every tick, even while the broker is unavailable."""

    class ReportingScheduler(PersistentScheduler):
        # Celery's own producer would wait forever for the broker. Each publish uses a pooled connection instead.
        producer = None

        def tick(self, *args: Any, **kwargs: Any) -> Any:
            health.beat()
            return super().tick(*args, **kwargs)

    return ReportingScheduler


def build_beat_schedule(replay_seconds: int) -> dict[str, Any]:
    """Returns Celery's ``beat_schedule``."""
    return {"replay-dead-letters": {"task": topology.REPLAY_TASK.name, "schedule": replay_seconds}}


class Beat(beat.Beat):
    """The scheduler of ``celery -A app beat``. Its options override the corresponding environment variables."""

    def __init__(self, **options: Any) -> None:
        # This imports the tasks, which may change the settings and assign a schedule of their own.
        check_application(self.app)
        check_config(self.app.conf, build_broker_config(self.app.settings))
        self.settings = BeatSettings(**command_line.options_to_settings(command_line.drop_defaults(options)))
        self.health = LoopHealth()
        replay = build_beat_schedule(self.settings.deadletter_replay_seconds)
        self.app.conf.beat_schedule = self.app.conf.beat_schedule | replay
        super().__init__(
            scheduler_cls=make_health_reporting_scheduler(self.health),
            schedule=self.settings.schedule_file,
            max_interval=_LONGEST_SLEEP_SECONDS,
            loglevel=self.settings.log_level,
            quiet=True,
        )

    def run(self) -> None:
        """Runs until SIGTERM."""
        configure_untraced_process(self.settings)
        serve(self.health, self.settings.metrics_port)
        freeze_gc()
        super().run()


if __name__ == "__main__":
    app.Beat().run()
