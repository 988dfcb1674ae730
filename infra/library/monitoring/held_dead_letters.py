"""The alert for dead letters that a quorum queue cannot forward. A retry also leaves its queue as a dead letter."""

from .rules import Alert, critical
from .targets import INTERVAL_SECONDS

_MAX_DECREASES = 3
"""Under heavy traffic, every sample can have dead letters in transit. About half of the samples are then decreases."""


def build_held_alert(prefix: str, matcher: str, *, may_delay: bool = False) -> Alert:
    """``matcher`` selects the queues' series. With ``may_delay``, the family ``queue_metrics`` must be scraped too."""
    count = _query_held(matcher)
    # A delayed redelivery is counted like a held dead letter, but its bytes count as ready.
    amount = _query_held(matcher, "_bytes") if may_delay else count
    conditions = (
        f"{count} > 0",
        *([f"{amount} > 0"] if may_delay else []),
        f"resets({amount}[5m:{INTERVAL_SECONDS}s]) <= {_MAX_DECREASES}",
    )
    return critical(
        name=f"{prefix}DeadLettersHeld",
        expr=" and ".join(conditions),
        lasting="5m",
        summary="{{ $labels.queue }} cannot forward {{ $value }} retries or dead letters",
        description="Their route is missing, or their target refuses them. Deleting the queue's policy deletes them.",
    )


def _query_held(matcher: str, unit: str = "") -> str:
    """RabbitMQ has no metric for held dead letters, but they are neither ready nor unacknowledged."""
    total, ready, unacked = (
        f"rabbitmq_detailed_queue_messages{state}{unit}{{{matcher}}}" for state in ("", "_ready", "_unacked")
    )
    return f"max by (queue) ({total} - {ready} - {unacked})"
