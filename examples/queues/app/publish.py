"""Publishes one event: python -m app.publish ROUTING_KEY ORDER"""

import sys

import pika
from pika.exceptions import UnroutableError

from .broker import open_channel


def publish(routing_key: str, order: str) -> None:
    persistent = pika.BasicProperties(delivery_mode=pika.DeliveryMode.Persistent)
    with open_channel() as channel:
        try:
            channel.basic_publish("events", routing_key, order, persistent, mandatory=True)
        except UnroutableError:
            sys.exit(f"No queue receives {routing_key}. Try order.paid.")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    publish(*sys.argv[1:])
