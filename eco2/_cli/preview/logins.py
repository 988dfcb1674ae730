"""Says in one sentence who gains access to a vhost as a person, or from outside the cluster."""

from collections.abc import Iterable, Iterator

from eco2._cli.preview.differences import get_value_at_path
from eco2._cli.preview.grants import BROKER_PERMISSION, NETWORK_POLICY, list_at, to_text
from eco2._engine.events import Step
from infra.library.kubernetes.names import to_label_value

_USER = "rabbitmq.com/User"
_NAME = "app.kubernetes.io/name"


def describe_logins(step: Step, stack: Iterable[Step]) -> Iterator[str]:
    if step.kind == BROKER_PERMISSION and step.operation == "create":
        yield from _describe_viewer(step, stack)
    elif step.kind == NETWORK_POLICY and "eco2:rabbitmq:Vhost" in step.parent_types:
        yield from _describe_outside_client(step, stack)


def _describe_viewer(permission: Step, stack: Iterable[Step]) -> Iterator[str]:
    """Any permission shows the vhost to a user with the tag, even one that matches no name."""
    name = get_value_at_path(permission.new, "spec.userReference.name")
    address = {"namespace": permission.metadata.get("namespace"), "name": name}
    users = (step for step in stack if step.kind == _USER and address.items() <= step.metadata.items())
    if any("management" in list_at(user.new, "spec.tags") for user in users):
        vhost = to_text(get_value_at_path(permission.new, "spec.vhost"))
        yield f"lets {to_text(name)} see the queues, rates and consumers of the vhost {vhost} in the management UI"


def _describe_outside_client(policy: Step, stack: Iterable[Step]) -> Iterator[str]:
    old, new = (
        {
            to_text(cidr)
            for rule in list_at(inputs, "spec.ingress")
            for peer in list_at(rule, "from")
            if (cidr := get_value_at_path(peer, "ipBlock.cidr"))
        }
        for inputs in (policy.old, policy.new)
    )
    if added := sorted(new - old):
        label = to_text(policy.new["metadata"]["labels"][_NAME])
        users = (to_text(step.metadata.get("name")) for step in stack if step.kind == _USER)
        client = next((name for name in users if to_label_value(name) == label), label)
        yield f"lets the client {client} connect from outside the cluster, from {', '.join(added)}"
