"""Queues, exchanges and bindings for the tests of policies."""

from typing import Any

from policies.resources import Resource
from policies.topology.style import DEAD
from tests.common.policies.pack import kubernetes

DEAD_WORK = f"{DEAD}work"


def queue(name: str, **spec: Any) -> Resource:
    return kubernetes("Queue", name, {"name": name, "vhost": "v", "type": "quorum", "durable": True, **spec})


def binding(source: str, destination: str, key: str = "") -> Resource:
    spec = {"vhost": "v", "source": source, "destination": destination, "destinationType": "queue", "routingKey": key}
    return kubernetes("Binding", f"{source}-{destination}", spec)


def exchange(name: str, kind: str = "direct") -> Resource:
    return kubernetes("Exchange", name, {"vhost": "v", "name": name, "type": kind})
