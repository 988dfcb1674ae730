"""All allowed span attributes. Traces never contain user ids, photo contents or model responses.

The MESSAGING names are OpenTelemetry's: https://opentelemetry.io/docs/specs/semconv/messaging/rabbitmq/
"""

TASK_ID = "eco2.task_id"
"""The first eight characters of the scan's id, as in the logs."""
STEP = "eco2.step"
"""The name of the task, or of the response schema in a model call."""
QUEUE = "eco2.queue"
ATTEMPT = "eco2.attempt"
"""The number of the task's attempt, starting at 1."""
DELIVERY = "eco2.delivery"
"""The number of the message's delivery, starting at 1. It increases when a consumer is lost."""
OUTCOME = "eco2.outcome"
"""The outcome in one word. For an exception, this is its class name, because its text may quote data."""

MESSAGING_SYSTEM = "messaging.system"
MESSAGING_DESTINATION = "messaging.destination.name"
"""For RabbitMQ, ``exchange:routing_key``. The routing key is the queue's name."""
MESSAGING_OPERATION = "messaging.operation.name"
MESSAGING_OPERATION_TYPE = "messaging.operation.type"
MESSAGING_BATCH_COUNT = "messaging.batch.message_count"
