"""A ready-made topology for the vhost of another service.

It has its own exchanges and limits, so that a change to the application's topology does not change such a vhost.
"""

from datetime import timedelta

from .definitions import Definitions
from .queues import MIB, DeadLetters, Queue
from .routing import Binding, Exchange, ExchangeType
from .template import QueueTemplate, dead_letter_queue

_ALTERNATE = Exchange(name="alternate", type=ExchangeType.FANOUT)
_UNROUTED = Exchange(name="unrouted", type=ExchangeType.FANOUT)
_DLX = Exchange(name="dlx", type=ExchangeType.DIRECT, alternate=_ALTERNATE.name)
_TEMPLATE = QueueTemplate(
    dead_letter_exchange=_DLX.name,
    dead_letter_ttl=timedelta(days=7),
    archive_ttl=timedelta(days=30),
    work_bytes=256 * MIB,
    dead_letter_bytes=512 * MIB,
)
_ALTERNATE_QUEUE = Queue(
    name=_ALTERNATE.name,
    message_ttl=timedelta(milliseconds=1),
    dead_letters=DeadLetters(exchange=_UNROUTED.name),
    max_length_bytes=_TEMPLATE.dead_letter_bytes,
)

WORK = Exchange(name="work", type=ExchangeType.DIRECT, alternate=_ALTERNATE.name)
"""Routes to each queue of ``work_queues``, with the queue's name as the routing key."""


def work_queues(vhost: str, *names: str, message_ttl: timedelta = timedelta(hours=24)) -> Definitions:
    """Returns a topology for your own service: work queues, dead-letter queues, archives and ``dlq.unrouted``.

    A message that stays in a work queue for longer than ``message_ttl`` is dead-lettered.
    """
    sources = (*names, _UNROUTED.name)
    dead = (*map(_TEMPLATE.dead_letter_queue, sources), *map(_TEMPLATE.archive, sources))
    return Definitions(
        vhost=vhost,
        exchanges=(WORK, _DLX, _ALTERNATE, _UNROUTED),
        queues=(*(_TEMPLATE.work_queue(name, message_ttl) for name in names), *dead, _ALTERNATE_QUEUE),
        bindings=(
            *(Binding(exchange=WORK.name, queue=name, routing_key=name) for name in names),
            *(Binding(exchange=_DLX.name, queue=queue.name, routing_key=queue.name) for queue in dead),
            Binding(exchange=_ALTERNATE.name, queue=_ALTERNATE.name),
            Binding(exchange=_UNROUTED.name, queue=dead_letter_queue(_UNROUTED.name)),
        ),
    )
