"""Decides where a retry sends each dead letter of a ``Vhost``."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from eco2._base.errors import CliError
from eco2._cli.broker_pod import BrokerPod
from eco2._cli.dead_letters.capacity import find_capacity
from eco2._cli.dead_letters.letter import Letter
from eco2._cli.dead_letters.unrouted import LiveRoutes
from eco2._cli.dead_letters.vhosts import DeployedVhost
from eco2._engine.kubectl import Object
from infra.library.rabbitmq.queue_defaults import inbound_exchange


class RetryRoute(NamedTuple):
    exchange: str
    queues: Sequence[str] = ()
    problem: str = ""
    """Why the letter cannot take the route."""


class Targets:
    """``required`` is the queue that gets all letters, if the user has named one. All methods raise ``CliError``."""

    def __init__(
        self, server: BrokerPod, vhost: DeployedVhost, listing: Mapping[str, Object], required: str | None
    ) -> None:
        self._addressable = [name for name in _list_addressable_queues(server, vhost.name) if name in listing]
        if required is not None and required not in self._addressable:
            raise CliError(f"--to must be one of these queues (got {required!r}): {', '.join(self._addressable)}.")
        self._required = required
        self._unrouted = vhost.unrouted
        self._routes = LiveRoutes(server, vhost.name)
        # An exclusive queue cannot be counted from another connection.
        shared = {name: queue for name, queue in listing.items() if not queue.get("exclusive")}
        self.capacities = {name: find_capacity(server, vhost.name, queue) for name, queue in shared.items()}

    def find_route(self, letter: Letter) -> RetryRoute:
        if letter.owner in self._unrouted and not self._required:
            return self._find_new_route(letter, self._unrouted[letter.owner])
        queue = self._required or letter.queue
        exchange = inbound_exchange(queue)
        if queue in self._addressable:
            return RetryRoute(exchange, [queue])
        problem = f"{exchange!r} must lead only to its queue; run `eco2 doctor`, or pass --to"
        return RetryRoute(exchange, problem=problem)

    def _find_new_route(self, letter: Letter, exchange: str) -> RetryRoute:
        """Starts at the exchange that could not route it. One before that may have delivered it to other queues."""
        if queues := self._routes.list_receivers(letter, exchange):
            return RetryRoute(exchange, queues)
        return RetryRoute(exchange, problem=f"{exchange!r} routes its key to no queue; add a binding, or pass --to")

    def reserve(self, letter: Letter, route: RetryRoute) -> str:
        """Returns why the letter does not fit into the route's queues, or an empty string."""
        for queue in route.queues:
            if (capacity := self.capacities.get(queue)) and not capacity.reserve(letter.size):
                return f"{queue} is full, and would drop a waiting message"
        return ""


def _list_addressable_queues(server: BrokerPod, vhost: str) -> list[str]:
    """Returns the queues whose inbound exchange leads to them and to nothing else."""
    destinations = defaultdict(set)
    bindings = server.list_bindings(vhost)
    for binding in bindings:
        destinations[binding["source_name"]].add((binding["destination_kind"], binding["destination_name"]))
    names = sorted({binding["destination_name"] for binding in bindings})
    return [name for name in names if destinations[inbound_exchange(name)] == {("queue", name)}]
