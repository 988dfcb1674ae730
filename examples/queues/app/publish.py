"""Publishes one event: python -m app.publish ROUTING_KEY ORDER"""

import logging
import sys

import pika
from pika.exceptions import UnroutableError

from .broker import Publisher, open_channel


def publish(routing_key: str, order: str) -> None:
    persistent = pika.BasicProperties(delivery_mode=pika.DeliveryMode.Persistent)
    with open_channel() as channel:
        try:
            Publisher(channel).publish("events", routing_key, order.encode(), persistent)
        except UnroutableError:
            sys.exit(f"No queue receives {routing_key}. Try order.paid.")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    logging.basicConfig()  # pika logs why the broker has closed a channel.
    publish(*sys.argv[1:])
