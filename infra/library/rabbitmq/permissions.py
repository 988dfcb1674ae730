"""Turns what a client of a ``Vhost`` does into RabbitMQ's three permissions."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from difflib import get_close_matches

import pulumi

from ..engine.checks import check_strings, check_type
from ..engine.errors import SettingsError
from .checks import list_usable_exchanges
from .definitions import Definitions, Rights, any_of
from .queue_defaults import retry_queue

_DEFAULT_EXCHANGE = "amq.default"
_TEMPORARY_QUEUES = (r"amq\.gen-[\w-]{22}", r"spring\.gen-[\w-]{22}", "amq_[0-9a-f]{32}")
"""The random names that the broker, Spring AMQP and aio-pika's robust connections give to a queue."""


@dataclass(frozen=True, kw_only=True)
class ClientAccess:
    """The arguments of ``Vhost.client`` that decide its permissions."""

    consumes: Sequence[str]
    publishes: Sequence[str]
    declares: Sequence[str]
    subscribes: Sequence[str]
    temporary_queues: bool
    replies: bool

    def check(self, client: str, expanded: Definitions) -> None:
        queues = {queue.name for queue in expanded.queues}
        exchanges = list_usable_exchanges(expanded)
        for argument, names, kind, known in (
            ("consumes", self.consumes, "queue", queues),
            ("publishes", self.publishes, "exchange", exchanges | {_DEFAULT_EXCHANGE}),
            ("declares", self.declares, "queue or exchange", queues | exchanges),
            ("subscribes", self.subscribes, "exchange", exchanges),
        ):
            _check_names(f"The argument {argument} of the client {client!r}", names, kind, known)
        check_type(f"The argument temporary_queues of the client {client!r}", self.temporary_queues, bool)
        check_type(f"The argument replies of the client {client!r}", self.replies, bool)
        if not (self.consumes or self.publishes or self.subscribes):
            raise SettingsError(f"The client {client!r} needs consumes, publishes or subscribes.")

    def build_rights(self, name: str, namespace: pulumi.Input[str], given: Definitions) -> Rights:
        """``given`` has the queues in their short form. A binding needs write on its queue and read on its exchange."""
        retried = {queue.name for queue in given.queues if queue.retry_after}
        retry_exchanges = [retry_queue(queue) for queue in self.consumes if queue in retried]
        reply_exchanges = [_DEFAULT_EXCHANGE] if self.replies else []
        bindings = [(exchange, queue) for exchange, queue in _list_bindings(given) if queue in self.declares]
        bound_exchanges = sorted({exchange for exchange, _ in bindings})
        bound_queues = sorted({queue for _, queue in bindings})
        temporary = _TEMPORARY_QUEUES if self.temporary_queues or self.subscribes else ()
        bound_temporary = temporary if self.subscribes else ()
        return Rights(
            name=name,
            namespace=namespace,
            configure=any_of(self.declares, temporary),
            write=any_of([*self.publishes, *retry_exchanges, *reply_exchanges, *bound_queues], bound_temporary),
            read=any_of([*self.consumes, *self.subscribes, *bound_exchanges], temporary),
        )


def _list_bindings(given: Definitions) -> list[tuple[str, str]]:
    """Returns the exchange and the queue of each binding that the user wrote."""
    short = [(exchange, queue.name) for queue in given.queues for exchange in queue.bindings]
    return short + [(binding.exchange, binding.queue) for binding in given.bindings]


def _check_names(argument: str, names: Sequence[str], kind: str, known: Collection[str]) -> None:
    check_strings(argument, names)
    for name in names:
        if name not in known:
            hint = "".join(f" Did you mean {match!r}?" for match in get_close_matches(name, known, n=1))
            raise SettingsError(f"{argument} names the {kind} {name!r}, which the Vhost does not have.{hint}")
