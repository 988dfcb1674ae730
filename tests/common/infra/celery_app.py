"""Records a ``CeleryApp``."""

import base64
from typing import Any

from eco2 import CeleryApp, RabbitMQ

from tests.common.recording import RecordedResource

IMAGE = "registry.example/shop:1.4"
NAME = "kubernetes.io/metadata.name"


def existing_broker(**arguments: Any) -> RabbitMQ:
    return RabbitMQ.existing("mq", namespace="mq", **{"network_policies": True, **arguments})


def app(name: str = "shop", **arguments: Any) -> CeleryApp:
    broker = arguments.pop("broker", None) or existing_broker()
    return CeleryApp(name, broker=broker, **{"image": IMAGE, "app": "shop.tasks:app", **arguments})


def secret_values(secret: RecordedResource) -> dict[str, str]:
    return {key: base64.b64decode(value).decode() for key, value in secret.inputs["data"].items()}
