"""Checks the queues of a stack's ``Vhost`` components. Their consumers are the user's own pods."""

import re
from collections.abc import Iterator, Mapping, Sequence

from eco2._cli.doctor.snapshot import join_names
from eco2._cli.findings import Finding, failed_finding, ok_finding, warning_finding
from eco2._cli.stack import Stack
from eco2._engine.kubectl import Object, namespaced_name
from eco2._routing.unrouted import is_for_unrouted
from infra.library.rabbitmq.dead_letters import dead_letter_queue

_PARENT_TYPE = "eco2:rabbitmq:Vhost$"


def select_vhost_objects(stack: Stack, objects: Sequence[Object]) -> list[Object]:
    """Returns the objects that belong to a ``Vhost`` component of this stack."""
    children = (resource for resource in stack.resources if _PARENT_TYPE in resource.get("urn", ""))
    declared = {(child["type"].rpartition(":")[2], child.get("id")) for child in children}
    return [obj for obj in objects if (obj["kind"], namespaced_name(obj)) in declared]


def check_vhost(
    vhost: str, objects: Sequence[Object], queues: Mapping[str, Object], list_command: str
) -> Iterator[Finding]:
    """Checks the consumers and dead letters of the broker's ``queues`` that ``objects`` declare."""
    specs = {obj["spec"]["name"]: obj["spec"] for obj in objects if obj["kind"] == "Queue"}
    present = {name: queues[name] for name in specs if name in queues}
    readable = [obj["spec"]["permissions"]["read"] for obj in objects if obj["kind"] == "Permission"]
    dead = {*map(dead_letter_queue, specs), *filter(is_for_unrouted, specs)} & present.keys()
    work = {
        name: queue
        for name, queue in present.items()
        if name not in dead and specs[name].get("type") != "stream"
        if dead_letter_queue(name) in dead or any(re.search(pattern, name) for pattern in readable)
    }
    if idle := {name: queue for name, queue in work.items() if not get_queue_counter(queue, "consumers")}:
        yield _describe_idle_queues(vhost, idle)
    else:
        text = f"The vhost {vhost} has {len(present)} of its {len(specs)} queues."
        yield ok_finding("queues", f"{text} All {len(work)} work queues have consumers." if work else text)
    if held := describe_dead_letters(vhost, {name: present[name] for name in dead}):
        yield warning_finding("queues", f"{held} See docs/how-to/queues.md#replay-dead-letters.", command=list_command)


def _describe_idle_queues(vhost: str, queues: Mapping[str, Object]) -> Finding:
    """The consumers of an empty queue may have been scaled to zero."""
    waiting = sum(get_queue_counter(queue, "messages") for queue in queues.values())
    text = (
        f"There is no consumer of {join_names(queues)} in the vhost {vhost} (waiting messages: {waiting}). Check the "
        "clients' logs, and that their pods have the labels given to Vhost.client."
    )
    return failed_finding("queues", text) if waiting else warning_finding("queues", text)


def describe_dead_letters(vhost: str, queues: Mapping[str, Object]) -> str:
    """Returns an empty string if these queues are empty."""
    held = [f"{name} ({count})" for name, queue in queues.items() if (count := get_queue_counter(queue, "messages"))]
    return f"The vhost {vhost} has dead letters in {join_names(held)}." if held else ""


def get_queue_counter(queue: Object, counter: str) -> int:
    """Returns a queue's counter. RabbitMQ reports "" for a queue without a leader."""
    return int(queue.get(counter) or 0)
