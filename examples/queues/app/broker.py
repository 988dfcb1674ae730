"""Connects to RabbitMQ with the variables of ``Vhost.client``."""

import os
import ssl
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from queue import Empty, SimpleQueue

import pika
from pika.adapters.thread_safe_connection import Channel
from pika.exceptions import ChannelWrongStateError, NackError, UnroutableError
from pika.spec import Basic, BasicProperties


@contextmanager
def open_channel() -> Iterator[Channel]:
    parameters = pika.URLParameters(os.environ["RABBITMQ_URL"])
    if certificates := os.environ.get("RABBITMQ_CA"):
        parameters.ssl_options = pika.SSLOptions(ssl.create_default_context(cadata=certificates), parameters.host)
    with pika.Connection(parameters) as connection:
        yield connection.channel()


class Publisher:
    """Publishes one message at a time. Do not call it from a pika callback, whose thread delivers the confirmations."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._answers: SimpleQueue[Basic.Ack | Basic.Nack | Basic.Return] = SimpleQueue()
        channel.add_on_return_callback(lambda _channel, method, *_: self._answers.put(method))
        channel.confirm_delivery(lambda frame: self._answers.put(frame.method))

    def publish(self, exchange: str, routing_key: str, body: bytes, properties: BasicProperties) -> None:
        """Returns when a queue has stored the message, and raises an error otherwise."""
        self._channel.basic_publish(exchange, routing_key, body, properties, mandatory=True)
        answer = self._wait_for_answer()
        if isinstance(answer, Basic.Return):
            self._wait_for_answer()  # The broker also confirms a message that it returns.
            raise UnroutableError([answer])
        if isinstance(answer, Basic.Nack):
            raise NackError([answer])

    def _wait_for_answer(self) -> Basic.Ack | Basic.Nack | Basic.Return:
        while self._channel.is_open:
            with suppress(Empty):
                return self._answers.get(timeout=1)
        raise ChannelWrongStateError("The channel was closed before the broker confirmed the message.")
