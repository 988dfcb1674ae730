"""Connects to RabbitMQ with the variables of ``Vhost.client``."""

import os
import ssl
from collections.abc import Iterator
from contextlib import contextmanager

import pika
from pika.adapters.blocking_connection import BlockingChannel


@contextmanager
def open_channel() -> Iterator[BlockingChannel]:
    """Provides a channel on which each publish waits for the broker's confirmation."""
    parameters = pika.URLParameters(os.environ["RABBITMQ_URL"])
    if certificates := os.environ.get("RABBITMQ_CA"):
        parameters.ssl_options = pika.SSLOptions(ssl.create_default_context(cadata=certificates), parameters.host)
    with pika.BlockingConnection(parameters) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel
