"""Topologies with findings."""

from typing import Any

from eco2._routing.findings import group_problems, list_problems
from eco2._routing.objects import Binding, Declared, Exchange, Queue
from eco2._routing.vhost import VhostModel

EVENTS = Exchange(name="events", type="topic")


def queue(name: str, source: str = "", key: str = "", **settings: Any) -> list[Declared]:
    arguments = {f"x-{setting.replace('_', '-')}": value for setting, value in settings.items()}
    bindings = [Binding(source=source, destination=name, key=key)] if source else []
    return [Queue(name=name, arguments=arguments), *bindings]


def delay(name: str, exchange: str = "events", key: str = "paid") -> list[Declared]:
    return queue(name, message_ttl=5000, dead_letter_exchange=exchange, dead_letter_routing_key=key)


def check(*objects: Declared) -> list[str]:
    findings = group_problems(list_problems(VhostModel(objects=objects, series=(4, 2), plugins=["random_exchange"])))
    return [f"{'certain' if found.is_certain else 'advisory'} {found.cause.id}: {found.text}" for found in findings]
