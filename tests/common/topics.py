"""Reads the events of selected users from the Kafka topics.

It also runs inside a pod, because the brokers are reachable only there: ``python - SERVERS PREFIX``.
"""

import json
import sys
from collections.abc import Iterator

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

from app import topology

_SECONDS = 30
"""The timeout for a broker's response."""


def published(servers: str, prefix: str) -> Iterator[tuple[str, str]]:
    """Returns the type and scan of every event published for users whose name starts with ``prefix``."""
    consumer = Consumer(
        {"bootstrap.servers": servers, "group.id": "test", "enable.auto.commit": False, "enable.partition.eof": True}
    )
    unread = {(topic.name, partition) for topic in topology.TOPICS for partition in range(topic.partitions)}
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for topic, partition in unread])
    while unread:
        [message] = consumer.consume(1, timeout=_SECONDS) or [None]
        assert message is not None, "the topics cannot be read"
        if message.error():
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
            unread.remove((message.topic(), message.partition()))
            continue
        event = json.loads(message.value())
        if event["subject"].startswith(prefix):
            assert message.key().decode() == event["subject"], "the message is not keyed by its user"
            assert event["type"].startswith(message.topic())
            yield event["type"], event["id"]
    consumer.close()


if __name__ == "__main__":
    json.dump(list(published(*sys.argv[1:])), sys.stdout)
