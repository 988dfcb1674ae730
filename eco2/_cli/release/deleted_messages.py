"""Asks the brokers how many messages an update would delete with its queues, vhosts and brokers.

A stream has no exact count, so it is never known to be empty. Neither is a queue for which Celery's shared delay queues
may hold tasks. A message can still arrive after the count, because RabbitMQ has no conditional deletion for quorum
queues.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from eco2._base.errors import CliError
from eco2._cli.broker_pod import BrokerPod, CountedQueue, find_ready_pod
from eco2._cli.release.delay_queues import list_delay_queues
from eco2._cli.stack import Stack
from eco2._engine.events import Events, format_urn
from eco2._engine.markers import SPECIAL
from eco2._engine.state import Resource, metadata_of
from infra.library.engine.data_resources import MESSAGE_HOLDER
from infra.library.rabbitmq.identity import identify


@dataclass(frozen=True)
class DeletedMessages:
    lines: list[str]
    """The counts for a report. There are none if the update deletes no queue."""
    may_exist: bool
    """Whether any count is above zero or unknown."""


class _Line(NamedTuple):
    text: str
    may_have_messages: bool


@dataclass(frozen=True)
class _Deletion:
    provider: str
    broker: str
    """The NAMESPACE/NAME of the RabbitmqCluster."""
    vhost: str | None = None
    """None if the whole broker is deleted."""
    queue: str | None = None
    """None if the whole vhost is deleted."""


def count_deleted_messages(stack: Stack, events: Events) -> DeletedMessages:
    """Counts for each deletion, including those that Pulumi refuses because of protection."""
    lines = []
    deletions = []
    for resource in _list_deleted_holders(stack, events):
        if deletion := _locate(resource):
            deletions.append(deletion)
        else:
            reason = "Its name or broker is secret, or it has a connectionSecret."
            text = f"Cannot tell how many messages {format_urn(resource['urn'])} holds. {reason}"
            lines.append(_Line(text, may_have_messages=True))
    for place, group in _group_by_place(deletions).items():
        vhost = "" if place.vhost is None else f"the vhost {place.vhost} of "
        heading = f"Messages that would be deleted from {vhost}the broker {place.broker}:"
        lines += _add_heading(heading, _describe_place(stack, place, group))
    return DeletedMessages([line.text for line in lines], any(line.may_have_messages for line in lines))


def _add_heading(heading: str, lines: Sequence[_Line]) -> list[_Line]:
    indented = [line._replace(text=f"  {line.text}") for line in lines]
    return [_Line(heading, may_have_messages=False), *indented] if lines else []


def _list_deleted_holders(stack: Stack, events: Events) -> Iterator[Resource]:
    """Pulumi reports no step for a replacement that it refuses, so the resources come from the state."""
    urns = {step.old_urn or step.urn for step in events.steps.values() if step.operation in ("delete", "replace")}
    urns |= {error.urn for error in events.errors if error.is_about_protection}
    if any(error.is_about_protected_deletion for error in events.errors):
        # Pulumi also reports no step for the dropped resources that a protected one depends on, such as its broker.
        reported = {step.old_urn or step.urn for step in events.steps.values()}
        urns |= {resource["urn"] for resource in stack.resources} - reported
    for resource in stack.resources:
        if resource["urn"] in urns and MESSAGE_HOLDER.fullmatch(resource["type"]):
            spec = resource.get("inputs", {}).get("spec", {})
            if not resource.get("retainOnDelete") and spec.get("deletionPolicy") != "retain":
                yield resource


def _locate(resource: Resource) -> _Deletion | None:
    kind = resource["type"].rpartition(":")[2]
    metadata = metadata_of(resource)
    provider = resource.get("provider", "")
    if kind == "RabbitmqCluster":
        deletion = _Deletion(provider, f"{metadata.get('namespace')}/{metadata.get('name')}")
    elif found := identify({**resource.get("inputs", {}), "kind": kind, "metadata": metadata}):
        broker = f"{found.broker_namespace}/{found.broker}"
        deletion = _Deletion(provider, broker, found.vhost, found.name if kind == "Queue" else None)
    else:
        return None
    return None if SPECIAL in repr(deletion) else deletion


def _group_by_place(deletions: Sequence[_Deletion]) -> dict[_Deletion, list[_Deletion]]:
    """Groups the deletions by vhost, or by broker if that is deleted too."""
    groups = defaultdict(list)
    for deletion in deletions:
        broker = _Deletion(deletion.provider, deletion.broker)
        vhost = _Deletion(deletion.provider, deletion.broker, deletion.vhost)
        groups[broker if broker in deletions else vhost].append(deletion)
    return groups


def _describe_place(stack: Stack, place: _Deletion, deletions: Collection[_Deletion]) -> list[_Line]:
    names = sorted({deletion.queue for deletion in deletions if deletion.queue})
    try:
        server = find_ready_pod(stack.clusters.of_provider(place.provider), place.broker)
        queues = sorted(server.count_messages(place.vhost), key=lambda queue: (queue.vhost, queue.name))
    except CliError as error:
        return [_describe_failure("all queues" if place in deletions else ", ".join(names), error)]
    if place in deletions:
        return list(_describe_all_queues(queues, names_vhosts=place.vhost is None))
    counts = {queue.name: _describe_queue(queue) for queue in queues}
    lines = [
        counts.get(name, _Line(f"{name}: the broker has no such queue", may_have_messages=False)) for name in names
    ]
    return [*lines, *_describe_delayed_messages(server, queues, names)]


def _describe_all_queues(queues: Sequence[CountedQueue], *, names_vhosts: bool) -> Iterator[_Line]:
    shown = [queue for queue in queues if _may_hold_messages(queue)]
    for queue in shown:
        yield _describe_queue(queue, names_vhost=names_vhosts)
    if len(shown) < len(queues) or not shown:
        yield _Line(f"all {'other ' if shown else ''}queues: 0", may_have_messages=False)


def _describe_delayed_messages(
    server: BrokerPod, queues: Sequence[CountedQueue], deleted: Sequence[str]
) -> list[_Line]:
    """The counts are for all targets together, because only the routing key of each message tells them apart."""
    if not (others := [queue for queue in queues if queue.name not in deleted and _may_hold_messages(queue)]):
        return []
    try:
        delays = list_delay_queues(server, others[0].vhost, deleted)
    except CliError as error:
        return [_describe_failure("delayed messages for these queues", error)]
    lines = [_describe_queue(queue) for queue in others if queue.name in delays]
    return _add_heading("These shared delay queues stay, but their messages may be for a deleted queue:", lines)


def _describe_queue(queue: CountedQueue, *, names_vhost: bool = False) -> _Line:
    vhost = f" in the vhost {queue.vhost}" if names_vhost else ""
    return _Line(f"{queue.name}{vhost}: {_describe_count(queue)}", _may_hold_messages(queue))


def _may_hold_messages(queue: CountedQueue) -> bool:
    return queue.messages is None or queue.messages.total > 0


def _describe_count(queue: CountedQueue) -> str:
    if (messages := queue.messages) is None:
        reason = "RabbitMQ has no exact count for a stream" if queue.is_stream else "The queue does not answer"
        return f"cannot tell. {reason}."
    parts = {
        "ready": messages.ready,
        "unacknowledged": messages.unacknowledged,
        "delayed or held as dead letters": messages.total - messages.ready - messages.unacknowledged,
    }
    details = ", ".join(f"{number} {state}" for state, number in parts.items() if number)
    return f"{messages.total} ({details})" if details else "0"


def _describe_failure(subject: str, error: CliError) -> _Line:
    return _Line(f"{subject}: cannot tell. {' '.join(str(error).split())}", may_have_messages=True)
