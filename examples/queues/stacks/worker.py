"""Consumes one queue: ``python -m shop.worker QUEUE``. Put your own code into ``work``."""

import sys
from typing import Any

from kombu import Connection, Queue
from kombu.message import Message
from kombu.mixins import ConsumerMixin

from app.messaging.broker import broker_connection
from app.runtime.health import ConsumerHealth, serve
from app.settings import BrokerSettings


class Worker(ConsumerMixin):
    def __init__(self, connection: Connection, queue: str, health: ConsumerHealth) -> None:
        self.connection = connection
        self.queue = queue
        self.health = health

    def get_consumers(self, consumer: Any, channel: Any) -> list[Any]:
        return [consumer([Queue(self.queue, no_declare=True)], callbacks=[self.work], prefetch_count=10)]

    def work(self, body: Any, message: Message) -> None:
        """Handles one message. A message that is rejected or fails too often becomes a dead letter."""
        sys.stdout.write(f"{self.queue}: {body!r}\n")
        message.ack()

    def on_consume_ready(self, *_: Any, **__: Any) -> None:
        self.health.consuming()

    def on_iteration(self) -> None:
        self.health.beat()

    def on_connection_error(self, *_: Any) -> None:
        self.health.connecting()


if __name__ == "__main__":
    health = ConsumerHealth()
    serve(health, port=9000)
    Worker(broker_connection(BrokerSettings()), sys.argv[1], health).run()
