"""Finds the objects that must exist before a policy may send messages to them."""

from collections import defaultdict
from collections.abc import Iterator, Mapping

from .definitions import Binding, Definitions, Policy
from .objects import RabbitmqObject


class Routes:
    def __init__(
        self, definitions: Definitions, exchanges: Mapping[str, RabbitmqObject], queues: Mapping[str, RabbitmqObject]
    ) -> None:
        self._exchanges = exchanges
        self._queues = queues
        self._direct = {item.name for item in definitions.exchanges if item.type == "direct" and not item.existing}
        self._bindings: defaultdict[str, list[tuple[Binding, RabbitmqObject]]] = defaultdict(list)

    def add_binding(self, binding: Binding, resource: RabbitmqObject) -> None:
        self._bindings[binding.exchange].append((binding, resource))

    def list_needed_by(self, policy: Policy) -> Iterator[RabbitmqObject]:
        """Yields the policy's dead-letter and alternate exchanges, and the bindings that lead on from them."""
        settings = policy.definition
        key = settings.get("dead-letter-routing-key")
        yield from self._follow(settings.get("dead-letter-exchange"), key if isinstance(key, str) else None)
        yield from self._follow(settings.get("alternate-exchange"), None)

    def _follow(self, start: object, key: str | None) -> Iterator[RabbitmqObject]:
        """``start`` can be an Output, which may name any exchange. Without a ``key``, any binding may match."""
        if start is None:
            return
        if start == "" and key and key in self._queues:
            yield self._queues[key]
        reached = [start] if isinstance(start, str) else list(self._bindings)
        for exchange in reached:
            if exchange in self._exchanges:
                yield self._exchanges[exchange]
            for binding, resource in self._bindings[exchange]:
                if exchange not in self._direct or key in (None, binding.routing_key):
                    yield resource
                    if binding.to_exchange and binding.to_exchange not in reached:
                        reached.append(binding.to_exchange)
