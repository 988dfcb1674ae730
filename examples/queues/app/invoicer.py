"""Consumes the queue ``invoices``. If the connection is lost, the process exits and Kubernetes restarts it."""

import logging
import signal
import sys
import threading
from pathlib import Path
from queue import Empty, SimpleQueue

from pika.adapters.thread_safe_connection import Channel
from pika.spec import Basic, BasicProperties

from .broker import Publisher, open_channel

QUEUE = "invoices"
MAX_RETRIES = 3
HEARTBEAT = Path("/tmp/heartbeat")
"""The pod's probes check the age of this file."""
OUTAGE = Path("/tmp/outage")
"""Create this file to see retries and dead letters."""

log = logging.getLogger("invoicer")


def write_invoice(event: str, order: int) -> None:
    """Put your own code here. It must be idempotent, because a message can arrive twice."""
    if OUTAGE.exists():
        raise ConnectionError("the accounting system is unavailable")
    log.info("%s: wrote the invoice for order %d", event, order)


def handle(
    channel: Channel, publisher: Publisher, delivery: Basic.Deliver, properties: BasicProperties, body: bytes
) -> None:
    headers = properties.headers or {}
    retries = headers.get("retries", 0)
    try:
        write_invoice(delivery.routing_key, int(body))
    except Exception as error:
        if not isinstance(error, ConnectionError) or retries >= MAX_RETRIES:
            log.error("giving up: %s", error)
            channel.basic_reject(delivery.delivery_tag, requeue=False)
            return
        log.warning("retry %d of %d: %s", retries + 1, MAX_RETRIES, error)
        properties.headers = headers | {"retries": retries + 1}
        properties.user_id = None  # RabbitMQ refuses a message that names another user.
        publisher.publish(f"retry.{QUEUE}", delivery.routing_key, body, properties)
    channel.basic_ack(delivery.delivery_tag)


def main() -> None:
    logging.basicConfig(format="%(message)s")
    log.setLevel(logging.INFO)
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    # pika receives messages in another thread. This one handles them, so that it can wait for confirmations.
    deliveries: SimpleQueue[tuple[Basic.Deliver, BasicProperties, bytes]] = SimpleQueue()
    with open_channel() as channel:
        publisher = Publisher(channel)
        channel.add_on_cancel_callback(lambda _: stopping.set())
        channel.basic_qos(prefetch_count=1)
        channel.basic_consume(QUEUE, lambda _channel, *message: deliveries.put(message))
        while not stopping.is_set():
            if not channel.is_open:
                sys.exit("The channel to the broker was closed.")
            HEARTBEAT.touch()
            try:
                message = deliveries.get(timeout=1)
            except Empty:
                continue
            handle(channel, publisher, *message)


if __name__ == "__main__":
    main()
