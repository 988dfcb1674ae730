"""Works on events in batches, whatever has brought them: what could be saved, what was refused, and how both count."""

import time
from collections.abc import Callable, Sequence
from typing import Any

from prometheus_client import Counter, Histogram

from app.events import Event

FLUSH_SECONDS = Histogram("batch_flush_seconds", "Time that saving a batch took, data refused included.", ["queue"])
OUTAGES = Counter("batch_outages_total", "Attempts to save a batch that failed for the store's sake.", ["queue"])
SAVED = Counter("batch_saved_total", "Messages whose event was saved.", ["queue"])
REJECTED = Counter("batch_rejected_total", "Messages that were dead-lettered, by why.", ["queue", "reason"])
LAG_SECONDS = Histogram(
    "batch_lag_seconds",
    "Time from an event to its being saved.",
    ["queue"],
    buckets=(0.5, 1, 2, 3, 4, 5, 6, 7, 10, 15, 30, 60, 300, 1800, 7200, 86400),
)

Save = Callable[[Sequence[Any]], None]
"""Saves events of one kind or more, all or none. May be given the same ones again. Raises ``Outage``."""


class Outage(Exception):
    """The store cannot save anything now, whatever it is given. Any other error is taken to be the data's fault."""


def save_what_can_be(queue: str, save: Save, events: Sequence[Event]) -> dict[int, str]:
    """The positions of the events that were refused, and why. Raises ``Outage``: then all are to be saved again."""
    begun = time.monotonic()
    try:
        refused = _refused(save, events)
    except Outage:
        OUTAGES.labels(queue).inc()
        raise
    FLUSH_SECONDS.labels(queue).observe(time.monotonic() - begun)
    REJECTED.labels(queue, "refused").inc(len(refused))
    SAVED.labels(queue).inc(len(events) - len(refused))
    for position, event in enumerate(events):
        if position not in refused:
            LAG_SECONDS.labels(queue).observe(max(0.0, time.time() - event.time.timestamp()))
    return refused


def _refused(save: Save, events: Sequence[Event]) -> dict[int, str]:
    try:
        save(events)
    except Outage:
        raise
    except Exception as error:
        if len(events) == 1:
            return {0: _kind(error)}
        # One by one, the others can be saved.
        return {position: why for position, event in enumerate(events) for why in _refused(save, [event]).values()}
    return {}


def _kind(error: BaseException) -> str:
    """Of a store's error only the kind, and that of its cause: its text quotes the data."""
    return type(error).__name__ + (f" from {_kind(error.__cause__)}" if error.__cause__ else "")
