"""The dashboard of failed messages."""

from ....application import topology
from ....library.monitoring.panels import Dashboard, Panel, Unit, by_queue
from .. import queries

DEAD_LETTERS = Dashboard(
    name="dead-letters",
    title="Dead letters",
    panels=(
        by_queue("Failed scans", queries.MESSAGES, queries.DEAD_LETTERS_FOR_PEOPLE, "Retry these manually."),
        by_queue("Replayed automatically", queries.MESSAGES, queries.REPLAYED_DEAD_LETTERS),
        by_queue("Unrouted", queries.MESSAGES, [topology.UNROUTED_QUEUE]),
        by_queue("Archived", queries.MESSAGES, queries.ARCHIVES, "Deleted after 30 days."),
        Panel("Rewards awaiting a retry", Unit.COUNT, {"{{queue}}": queries.waiting_rewards()}),
        Panel(
            "Dead-lettered messages",
            Unit.PER_SECOND,
            {
                "rejected": "sum(rate(rabbitmq_global_messages_dead_lettered_rejected_total[5m]))",
                "expired": "sum(rate(rabbitmq_global_messages_dead_lettered_expired_total[5m]))",
                "delivered too often": "sum(rate(rabbitmq_global_messages_dead_lettered_delivery_limit_total[5m]))",
            },
        ),
        Panel(
            "Malformed messages",
            Unit.PER_SECOND,
            {"{{job}}": "sum by (job) (rate(scan_messages_buried_total[5m]))"},
        ),
    ),
)
