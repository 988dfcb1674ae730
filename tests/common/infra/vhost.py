"""Records a ``Vhost``."""

from dataclasses import replace

from eco2 import Exchange, Queue, RabbitMQ, Vhost

from tests.common.recording import Recording
from tests.common.stacks import PINNED

INVOICES = Queue(name="invoices", bindings={"events": ["order.*"]}, delivery_limit=5, retry_after="30s")


def shop(*queues: Queue, name: str = "shop", broker: RabbitMQ | None = None, **arguments) -> Vhost:
    arguments.setdefault("exchanges", [Exchange(name="events", type="topic")])
    broker = broker or RabbitMQ.existing("mq", namespace="mq")
    return Vhost(name, broker=broker, queues=queues or [INVOICES], **arguments)


def own_broker(tag: str) -> RabbitMQ:
    images = replace(PINNED.images, rabbitmq=f"rabbitmq:{tag}")
    return RabbitMQ("mq", cluster=replace(PINNED, images=images, prometheus_namespace="metrics"))


def specs(stack: Recording, kind: str) -> dict:
    return {resource.spec["name"]: resource.spec for resource in stack.of_kind(kind)}
