"""Since 4.2.7 and 4.3.1, RabbitMQ allows a passive declare only if the user has a permission on that queue."""

import re
from collections.abc import Callable, Iterable
from pathlib import Path

import pytest

from app import topology

APP = Path(topology.__file__).parent


def inspected_queues(service: topology.Service) -> Iterable[str]:
    """Returns the queues that the search for lost messages, the replay and the dead-letter command inspect."""
    if service.name == "scan-api":
        return [task.queue for task in topology.CHAIN]
    if service.name != "reward-worker":
        return ()
    return (*topology.REPLAYED_QUEUES, *(queue.name for queue in (*topology.DEAD_LETTER_QUEUES, *topology.ARCHIVES)))


def listener_queues(service: topology.Service) -> Iterable[str]:
    return map(topology.anonymous_queue, service.listens)


DECLARED: dict[str, Callable[[topology.Service], Iterable[str]]] = {
    "deadletters/broker.py": inspected_queues,
    "deadletters/reading.py": inspected_queues,
    "messaging/fanout.py": listener_queues,
}
"""Maps each file that declares queues passively to a function that returns those queues for a service."""


def test_every_passive_declare_is_known() -> None:
    files = {str(file.relative_to(APP)) for file in APP.rglob("*.py") if "passive=" in file.read_text()}
    assert files == set(DECLARED)


@pytest.mark.parametrize("service", topology.SERVICES, ids=lambda service: service.name)
def test_service_has_permission_for_passive_declares(service: topology.Service) -> None:
    permissions = re.compile("|".join((service.configure, service.write, service.read)))
    assert [queue for queues in DECLARED.values() for queue in queues(service) if not permissions.search(queue)] == []


@pytest.mark.parametrize("service", topology.SERVICES, ids=lambda service: service.name)
def test_service_has_no_unneeded_count_permission(service: topology.Service) -> None:
    assert set(service.counts) <= set(inspected_queues(service)) - set(service.consumes)
