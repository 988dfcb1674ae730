"""Pieces of PromQL that alerts and dashboards share."""

import re
from collections.abc import Iterable


def of_queues(series: str, queues: Iterable[str]) -> str:
    return f"{series}{{{build_queue_matcher(queues)}}}"


def build_queue_matcher(queues: Iterable[str]) -> str:
    """The matcher for exactly these queues."""
    # A PromQL string must escape backslashes and quotes.
    pattern = "|".join(map(re.escape, queues)).replace("\\", "\\\\").replace('"', '\\"')
    return f'queue=~"{pattern}"'


def build_job_selector(metric: str, job: str, *matchers: str) -> str:
    """Returns a selector for the metric. An empty ``job`` matches all jobs."""
    chosen = ",".join((*([f'job="{job}"'] if job else []), *matchers))
    return f"{metric}{{{chosen}}}" if chosen else metric
