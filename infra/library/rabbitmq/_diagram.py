"""Draws a topology as a Mermaid flowchart."""

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Any

from ._policies import PolicyIndex, find_policy
from .definitions import Binding, Definitions, Exchange, Queue

_ROUTE = "-->"
_DETOUR = "-.->"
_UNITS = {"d": 86_400_000, "h": 3_600_000, "min": 60_000, "s": 1000}


def draw_topology(definitions: Definitions, retries: Mapping[str, Sequence[str]]) -> str:
    """Returns Mermaid text. ``retries`` lists, for each queue, the exchanges to which its consumers send retries."""
    chart = _Chart(definitions)
    for binding in definitions.bindings:
        chart.add_binding(binding)
    for exchange in definitions.exchanges:
        chart.add_alternate(exchange)
    for queue in definitions.queues:
        chart.add_dead_letters(queue)
    for name, exchanges in retries.items():
        chart.add_retries(name, exchanges)
    return chart.format()


class _Chart:
    """Exchanges are hexagons, and queues are boxes. Bindings are solid arrows, and all other routes are dotted."""

    def __init__(self, definitions: Definitions) -> None:
        self._policies = PolicyIndex(definitions.policies)
        self._nodes: list[str] = []
        self._exchanges: dict[str, str] = {}
        self._queues: dict[str, str] = {}
        self._arrows: defaultdict[tuple[str, str, str], list[str]] = defaultdict(list)
        for exchange in definitions.exchanges:
            self._find_or_add_exchange(exchange.name, "" if exchange.existing else exchange.type)
        for queue in definitions.queues:
            self._add_queue(queue)

    def add_binding(self, binding: Binding) -> None:
        source = self._find_or_add_exchange(binding.exchange)
        target = self._queues[binding.queue] if binding.queue else self._find_or_add_exchange(binding.to_exchange)
        headers = (f"{key}={value}" for key, value in binding.arguments.items())
        self._arrows[source, _ROUTE, target] += [binding.routing_key, *headers]

    def add_alternate(self, exchange: Exchange) -> None:
        alternate = self._read_settings(exchange).get("alternate-exchange")
        if alternate is not None:
            self._add_detour(self._exchanges[exchange.name], alternate, "unroutable")

    def add_dead_letters(self, queue: Queue) -> None:
        settings = self._read_settings(queue)
        exchange = settings.get("dead-letter-exchange")
        key = str(settings.get("dead-letter-routing-key", ""))
        if exchange is None or queue.type == "stream":
            return
        self._add_detour(self._queues[queue.name], exchange, "dead letters", key)
        if exchange == "" and key in self._queues:
            # The default exchange has an implicit binding for every queue.
            self.add_binding(Binding(exchange="", queue=key, routing_key=key))

    def add_retries(self, queue: str, exchanges: Sequence[str]) -> None:
        for exchange in exchanges:
            self._add_detour(self._queues[queue], exchange, "retries")

    def format(self) -> str:
        lines = ["flowchart LR", *self._nodes]
        for (source, arrow, target), labels in self._arrows.items():
            label = f"|{_quote(*dict.fromkeys(labels))}|" if any(labels) else ""
            lines.append(f"{source} {arrow}{label} {target}")
        return "\n  ".join(lines) + "\n"

    def _add_detour(self, source: str, exchange: object, *labels: str) -> None:
        self._arrows[source, _DETOUR, self._find_or_add_exchange(str(exchange))] += labels

    def _find_or_add_exchange(self, name: str, kind: str = "") -> str:
        if name not in self._exchanges:
            node = self._exchanges[name] = f"e{len(self._exchanges)}"
            label = _quote(name, kind) if name else _quote("default exchange", "to the queue in the key")
            self._nodes.append(node + "{{" + label + "}}")
        return self._exchanges[name]

    def _add_queue(self, queue: Queue) -> None:
        ttl = self._read_settings(queue).get("message-ttl")
        details = f"{queue.type}, TTL {_format_duration(ttl)}" if isinstance(ttl, int) else queue.type
        node = self._queues[queue.name] = f"q{len(self._queues)}"
        self._nodes.append(f"{node}[{_quote(queue.name, details)}]")

    def _read_settings(self, item: Queue | Exchange) -> dict[str, Any]:
        """An argument overrides the policy, except that the lower of two numbers applies."""
        policy = find_policy(self._policies.list_candidates(item), item)
        settings: dict[str, Any] = dict(policy.definition) if policy else {}
        for argument, value in item.arguments.items():
            key = argument.removeprefix("x-")
            other = settings.get(key)
            settings[key] = min(value, other) if isinstance(value, int) and isinstance(other, int) else value
        return settings


def _format_duration(milliseconds: int) -> str:
    for unit, size in _UNITS.items():
        if milliseconds and milliseconds % size == 0:
            return f"{milliseconds // size} {unit}"
    return f"{milliseconds} ms"


def _quote(*lines: str) -> str:
    """Returns a label. Mermaid reads HTML and Markdown in labels, so other characters become entities."""
    escaped = (re.sub(r"[^\w .,/=-]|\b_|_\b", lambda found: f"#{ord(found[0])};", line) for line in lines if line)
    return '"' + "<br>".join(escaped) + '"'
