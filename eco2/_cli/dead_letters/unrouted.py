"""The messages that a ``Vhost`` keeps because they matched no binding of a direct exchange."""

from datetime import datetime
from functools import cached_property
from typing import Any

from eco2._base.errors import CliError
from eco2._cli.broker_pod import BrokerPod
from eco2._cli.dead_letters.letter import Letter
from eco2._routing.exports import build_vhost_model
from eco2._routing.files import InputError
from eco2._routing.keys import parse_key
from eco2._routing.router import Message, Router
from eco2._routing.unrouted import is_for_unrouted, omit_unrouted
from infra.library.rabbitmq.dead_letters import dead_letter_queue


def holding_queue(owner: str) -> str:
    """Returns the queue that has an owner's letters. A queue of unrouted messages is its own owner."""
    return owner if is_for_unrouted(owner) else dead_letter_queue(owner)


class UnroutedLetter(Letter):
    """It has failed in no queue. Any record of a failure was copied from another message by its publisher."""

    @property
    def queue(self) -> str:
        return self.owner

    @property
    def routing_key(self) -> str:
        return self.delivery_key

    @property
    def died_at(self) -> datetime | None:
        return None

    @cached_property
    def summary(self) -> dict[str, Any]:
        return super().summary | {"reason": "unrouted"}


class LiveRoutes:
    """Predicts where a message would go. The broker also confirms one that returns to the unrouted messages."""

    def __init__(self, server: BrokerPod, vhost: str) -> None:
        self._server = server
        self._vhost = vhost

    def list_receivers(self, letter: Letter, exchange: str) -> list[str]:
        """Returns the queues that would get the letter. Raises ``CliError``."""
        message = Message(exchange, parse_key(letter.routing_key))
        route = self._router.route(message, letter.properties.decode_headers())
        # An export omits exclusive queues, but has their bindings.
        return sorted({*(arrival.queue.name for arrival in route.arrivals), *route.missing_queues})

    @cached_property
    def _router(self) -> Router:
        try:
            return Router(omit_unrouted(build_vhost_model(self._server.export_definitions(), self._vhost)))
        except InputError as error:
            raise CliError(f"Cannot read the bindings of the vhost {self._vhost}: {error}. Pass --to.") from None
