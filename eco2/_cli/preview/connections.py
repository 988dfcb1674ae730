"""Finds the RabbitMQ users whose connections a change closes."""

from collections.abc import Iterator

from eco2._cli.preview.differences import diff_step, get_value_at_path
from eco2._cli.preview.grants import BROKER_PERMISSION
from eco2._cli.preview.report import Report, Section
from eco2._cli.preview.routing import to_resource
from eco2._engine.events import Step
from policies.topology.specs import locate
from policies.topology.vhosts import read_series

_USER = "rabbitmq.com/User"
_PERMISSIONS = (BROKER_PERMISSION, "rabbitmq.com/TopicPermission")
_LAST_SERIES_THAT_KEEPS = (4, 2)
"""Its public releases close a user's connections only when the user is deleted."""
_EFFECT = "Its unacknowledged messages are delivered again, so a running task can start twice."
_DELETED = "RabbitMQ closes its connections, because the user is deleted."
_CHANGED_PERMISSIONS = "RabbitMQ 4.3.9 and later close its connections, because its permissions change."
_CHANGED_LOGIN = "RabbitMQ 4.3.9 and later may close its connections, because its password or tags change."


def add_changes(report: Report, changed: list[Step], stack: list[Step]) -> None:
    """Names each user once, with the most certain cause."""
    causes: dict[str, str] = {}
    for step, cause in _list_causes(changed, stack):
        causes.setdefault(_name_user(step), cause)
    for user, cause in causes.items():
        report.add(Section.DISRUPTIONS, f"disconnect User {user}", [cause, _EFFECT])


def _list_causes(changed: list[Step], stack: list[Step]) -> Iterator[tuple[Step, str]]:
    for step in changed:
        if step.kind == _USER and _is_removed(step):
            yield step, _DELETED
    for step in changed:
        is_affected = step.kind in _PERMISSIONS and (_is_removed(step) or _updates(step, "spec.permissions"))
        if is_affected and not _broker_keeps_connections(step, stack):
            yield step, _CHANGED_PERMISSIONS
    for step in stack:
        if step.kind == _USER and _changes_login(step, changed) and not _broker_keeps_connections(step, stack):
            yield step, _CHANGED_LOGIN


def _is_removed(step: Step) -> bool:
    return step.operation in ("delete", "replace") and not step.old_options.get("retainOnDelete")


def _updates(step: Step, *paths: str) -> bool:
    """A secret or unknown value may hide a change of the paths within it."""
    return bool(step.old and step.new) and any(
        change.is_within(*paths) or any(path.startswith(f"{change.path}.") for path in paths)
        for change in diff_step(step)
    )


def _changes_login(user: Step, changed: list[Step]) -> bool:
    imported = user.metadata.get("namespace"), get_value_at_path(user.old, "spec.importCredentialsSecret.name")
    return any(
        _updates(step, "spec.tags") if step is user else _updates(step, "data", "stringData")
        for step in changed
        if step is user
        or (step.kind == "core/Secret" and (step.metadata.get("namespace"), step.metadata.get("name")) == imported)
    )


def _broker_keeps_connections(step: Step, stack: list[Step]) -> bool:
    """Returns False for a broker whose series is unknown, such as that of another stack."""
    location = locate(to_resource(step, step.old))
    series = [
        read_series(to_resource(broker, inputs))
        for broker in stack
        if broker.kind == "rabbitmq.com/RabbitmqCluster"
        and (broker.metadata.get("namespace"), broker.metadata.get("name")) == (location.namespace, location.broker)
        for inputs in (broker.old, broker.new)
        if inputs
    ]
    return bool(series) and all(found and found[:2] <= _LAST_SERIES_THAT_KEEPS for found in series)


def _name_user(step: Step) -> str:
    """Returns the name of the User resource, or the name on the broker if a permission gives only that."""
    if name := get_value_at_path(step.old, "spec.user"):
        return str(name)
    name = get_value_at_path(step.old, "spec.userReference.name") or step.metadata.get("name")
    return f"{step.metadata.get('namespace', 'default')}/{name}"
