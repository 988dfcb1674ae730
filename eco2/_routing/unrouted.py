"""Recognises the objects with which a ``Vhost`` keeps the messages that a direct exchange cannot route.

They are a last resort, and no route that anyone intends. The checks therefore see a vhost without them, and still
report a message that would end there.
"""

from collections.abc import Iterator
from dataclasses import replace

from .objects import Binding, Declared, Destination, Exchange, Policy
from .vhost import VhostModel

PREFIX = "eco2.unrouted."
_ALTERNATE = "alternate-exchange"


def is_for_unrouted(name: str) -> bool:
    """Returns whether a queue, an exchange or a policy of this name only keeps unrouted messages."""
    return name.removeprefix("queue.").startswith(PREFIX)


def omit_unrouted(vhost: VhostModel) -> VhostModel:
    """Returns the model without these objects. Its field ``unrouted`` tells which exchanges use them."""
    omitted = set(filter(_is_omitted, vhost.objects))
    if not omitted:
        return vhost
    names = {item.name for item in omitted if isinstance(item, Exchange)}
    alternates = {name: vhost.settings[exchange].get(_ALTERNATE) for name, exchange in vhost.exchanges.items()}
    return replace(
        vhost,
        objects=[item for item in vhost.objects if item not in omitted],
        existing={*vhost.existing, *names},
        unrouted={name: target for name, target in alternates.items() if isinstance(target, str) and target in names},
    )


def _is_omitted(item: Declared) -> bool:
    if isinstance(item, Binding):
        return is_for_unrouted(item.source) or is_for_unrouted(item.destination)
    return isinstance(item, Destination | Policy) and is_for_unrouted(item.name)


def list_conflicts(vhost: VhostModel) -> Iterator[tuple[Exchange, str]]:
    """Yields the exchanges that can lose messages although they should keep them, each with a warning."""
    own = [policy for policy in vhost.list_objects(Policy) if policy.name.startswith(PREFIX)]
    for name, exchange in vhost.exchanges.items() if own else ():
        queue = next((policy.name for policy in vhost.list_matching_policies(exchange) if policy in own), None)
        if not queue or not (winner := vhost.find_policy(exchange)):
            continue
        if vhost.settings[exchange].get(_ALTERNATE) is None:
            yield exchange, _describe_other_policy(name, winner.name, queue)


def _describe_other_policy(exchange: str, policy: str, queue: str) -> str:
    return (
        f"The exchange {exchange!r} drops the messages that match no binding, because RabbitMQ applies only the policy "
        f"{policy!r} to it. Exclude the exchange from that policy, give it a policy with {_ALTERNATE}={queue!r}, or "
        "pass keep_unrouted=False to the Exchange."
    )
