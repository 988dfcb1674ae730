"""The RabbitMQ dashboard."""

from ....library.monitoring.brokers import build_broker_panels
from ....library.monitoring.panels import Dashboard, by_queue
from ..queries import CONSUMED_QUEUES, CONSUMERS, READY, RETRY_QUEUES, UNACKED
from ..targets import BROKER

BROKERS = Dashboard(
    name="broker",
    title="Broker",
    panels=build_broker_panels(
        BROKER,
        measured_by="",
        queue_panels=(
            by_queue("Ready messages", READY, CONSUMED_QUEUES),
            by_queue("Unacknowledged messages", UNACKED, CONSUMED_QUEUES),
            by_queue("Consumers", CONSUMERS, CONSUMED_QUEUES),
            by_queue("Messages awaiting a retry", READY, RETRY_QUEUES),
        ),
    ),
)
