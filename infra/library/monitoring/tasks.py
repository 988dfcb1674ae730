"""The alert and panels for a Celery app's tasks. Flower derives their metrics from the workers' events."""

from collections.abc import Iterator

from .panels import Panel, Unit, quantiles
from .queries import build_job_selector
from .rules import Alert, warning

FLOWER_PORT = 5555
_FAILING_SHARE = 0.05


def build_task_alert(job: str) -> Alert:
    failed, finished = (_count_events(job, kinds, "15m") for kinds in ("failed", "failed|succeeded"))
    return warning(
        name="CeleryTasksFailing",
        expr=f"{failed} / {finished} > {_FAILING_SHARE}",
        lasting="5m",
        summary="{{ $value | humanizePercentage }} of the recent runs of {{ $labels.task }} have failed",
        description="The task raised an exception or exceeded its time limit, and has no retries left.",
    )


def build_task_panels(job: str) -> Iterator[Panel]:
    for kind in ("succeeded", "failed", "retried"):
        queries = {"{{task}}": _count_events(job, kind, "5m")}
        yield Panel(f"{kind.capitalize()} tasks", Unit.COUNT, queries, "The number in the last five minutes.")
    durations = quantiles("flower_task_runtime_seconds", where=f'job="{job}"', by="task")
    yield Panel("Task duration", Unit.SECONDS, durations, "Only tasks that succeed report their duration.")


def _count_events(job: str, kinds: str, window: str) -> str:
    """Counts recent events by task. A series starts at its first event, which ``increase`` alone would miss."""
    events = build_job_selector("flower_events_total", job, f'type=~"task-({kinds})"')
    new = f"max_over_time({events}[{window}]) unless last_over_time({events}[1h] offset {window})"
    return f"sum by (task) (({new}) or increase({events}[{window}]))"
