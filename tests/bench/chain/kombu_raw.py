"""The baseline: plain kombu, with one thread that consumes, publishes and acknowledges. Steps take no time."""

import signal
import time
from threading import local

from kombu import Connection, Consumer, Exchange, Producer, Queue
from kombu.message import Message

from tests.bench.chain.common import STEPS, Config, Moments, main, publish_at_rate

EXCHANGE = Exchange("bench.direct", "direct", durable=True)
QUEUES = [Queue(name, EXCHANGE, routing_key=name, queue_arguments={"x-queue-type": "quorum"}) for name in STEPS]
PREFETCH = 100


def connection(config: Config) -> Connection:
    return Connection(config.url, transport_options={"confirm_publish": True})


def publish(producer: Producer, moments: Moments, step: int) -> None:
    producer.publish(moments, exchange=EXCHANGE, routing_key=STEPS[step], serializer="json", delivery_mode=2)


def work() -> None:
    config = Config.from_environment()
    signal.signal(signal.SIGTERM, lambda *_: exit(0))
    # Publish on a separate connection, so that no delivery starts a nested wait while a confirm is pending.
    with connection(config) as opened, connection(config) as publishing:
        producer = Producer(publishing.channel())
        channel = opened.channel()

        def on_message(moments: Moments, message: Message) -> None:
            step = STEPS.index(message.delivery_info["routing_key"])
            start = time.time()
            if step == config.last:
                config.write([*moments, start, time.time()])
            else:
                publish(producer, [*moments, start], step + 1)
            message.ack()

        with Consumer(channel, QUEUES, callbacks=[on_message], accept=["json"], prefetch_count=PREFETCH):
            while True:
                opened.drain_events()


def drive(count: int, per_second: float) -> None:
    config = Config.from_environment()
    thread_state = local()

    def first(sent: float) -> None:
        if not hasattr(thread_state, "producer"):
            thread_state.producer = Producer(connection(config).channel())
        publish(thread_state.producer, [sent], 0)

    publish_at_rate(count, per_second, first)


if __name__ == "__main__":
    main(work, drive)
