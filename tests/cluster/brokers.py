"""Helpers for the lab's RabbitMQ brokers."""

from collections.abc import Iterator
from contextlib import contextmanager

import amqp

from app import topology
from lab.clients.brokers import BROKER, connect_management_api
from lab.clients.shell import Shell
from tests.common.clients import Broker, wait_for


@contextmanager
def connect_broker(shell: Shell) -> Iterator[Broker]:
    with connect_management_api(shell) as http:
        yield Broker(http, topology.VHOST)


def assert_stream_replicates(shell: Shell, broker: Broker) -> None:
    """A stream confirms a message only after a majority of the brokers have received it on their replication ports."""
    user = shell.read_secret("rabbitmq", f"{BROKER}-default-user")
    path = "/api/queues/%2F/test.stream"
    with amqp.Connection(shell.get_cluster_ip("rabbitmq", BROKER), user["username"], user["password"]) as connection:
        channel = connection.channel()
        channel.queue_declare("test.stream", durable=True, auto_delete=False, arguments={"x-queue-type": "stream"})
        try:
            wait_for("the stream's replicas", lambda: len(broker.http.get(path).json().get("online", ())) == 3, 120)
            for number in range(20):
                channel.basic_publish_confirm(amqp.Message(str(number)), routing_key="test.stream", confirm_timeout=60)
        finally:
            broker.http.delete(path).raise_for_status()
