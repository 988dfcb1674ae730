"""Checks what services consume and publish against the declared queues and exchanges.

``AppService`` and ``CeleryApp`` record this in annotations on each Deployment. Names are compared within one vhost.
"""

from collections.abc import Iterator

from eco2._routing.keys import parse_key
from eco2._routing.objects import Binding
from eco2._routing.router import Message

from ..resources import UNKNOWN, Part, Resource, Stack
from ..rule import Setting, Violations, is_named, rule
from ..topology.specs import Location, locate
from ..topology.style import ARCHIVE, DEAD, DELAY, list_styled, list_work_queues
from ..topology.vhosts import DeclaredVhost, read_topologies
from ..workloads import Pods
from .queues import pattern_matches

CONSUMES, PUBLISHES, LISTENS = "eco2.dev/consumes", "eco2.dev/publishes", "eco2.dev/listens"
"""Comma-separated annotations: queues, exchanges, and fanout exchanges to which each pod binds its own queue."""
SENDS = "eco2.dev/sends"
"""A comma-separated annotation with each task's exchange and routing key, as ``exchange/key``."""
CREDENTIALS = "-user-credentials"
"""The suffix of the Secret that the topology operator creates for a User."""
RIGHTS = {CONSUMES: "read", PUBLISHES: "write", LISTENS: "read"}

TOPOLOGY = "Make a Worker's queues, or a Service's consumes and publishes, agree with the declared queues"


def get_annotation_names(workload: Resource, annotation: str) -> list[str]:
    annotations = workload.get("metadata.annotations") or {}
    return [name for name in str(annotations.get(annotation) or "").split(",") if name]


def list_service_workloads(stack: Stack) -> list[Resource]:
    return stack.resources_of_kind("Deployment", "StatefulSet")


def list_login_references(stack: Stack, service: Resource) -> Iterator[tuple[Part, str]]:
    """Yields each reference to a login, and its user. From topology operator 1.20 on, pods read the imported Secret."""
    users = (user for user in stack.resources_of_kind("User") if user.namespace == service.namespace)
    imported = {user.get("spec.importCredentialsSecret.name", ""): user.object_name for user in users}
    for _, name, _ in Pods(service).list_config_references():
        secret = str(name.value)
        if secret in imported or secret.endswith(CREDENTIALS):
            yield name, imported.get(secret, secret.removesuffix(CREDENTIALS))


def find_rabbitmq_user(stack: Stack, service: Resource) -> tuple[str, Resource | None]:
    """A service's RabbitMQ user and its Permission: the one of the same name, or else the one whose login it gets."""
    own = {
        permission.get("spec.userReference.name"): permission
        for permission in stack.resources_of_kind("Permission")
        if permission.namespace == service.namespace
    }
    user = service.object_name
    if user not in own:
        user = next((owner for _, owner in list_login_references(stack, service)), user)
    return user, own.get(user)


def list_service_topologies(stack: Stack, service: Resource) -> list[DeclaredVhost]:
    """Returns the vhost in the service's Permission, or else all vhosts. An incomplete one makes the rule undecided."""
    topologies = read_topologies(stack)
    _, permission = find_rabbitmq_user(stack, service)
    # A name and a connection Secret can refer to the same broker, so only the vhost's name is compared.
    wanted = Location(None, None, locate(permission).vhost if permission else None)
    found = [topology for location, topology in topologies.items() if wanted.may_equal(location)]
    if not all(topology.vhost.is_complete for topology in found):
        UNKNOWN.record_use()
    return found


def list_service_queues(stack: Stack, service: Resource) -> set[str]:
    return set().union(*(topology.vhost.queues for topology in list_service_topologies(stack, service)))


@rule(
    remedy=TOPOLOGY,
    is_style=True,
    unattended=Setting(
        [f"{DELAY}*", f"{DEAD}*", f"{ARCHIVE}*", "alternate"], "queues that need no consumer, as patterns"
    ),
)
def require_consumers(stack: Stack, unattended: list[str]) -> Violations:
    """Every work queue has a service that consumes it."""
    running = [workload for workload in list_service_workloads(stack) if workload.get("spec.replicas", 1) != 0]
    consumed = {
        (topology, name)
        for workload in running
        for topology in list_service_topologies(stack, workload)
        for name in get_annotation_names(workload, CONSUMES)
    }
    for topology, queue in list_work_queues(stack):
        if (topology, queue.name) not in consumed and not is_named(queue.name, unattended):
            wanted = f"a Deployment that names it in its annotation {CONSUMES}"
            yield queue.origin.make_violation("spec.name", wanted, f"{queue.name} without a consumer")


@rule(remedy=TOPOLOGY, is_convention=True)
def require_queues_of_consumers(stack: Stack) -> Violations:
    """Services consume only queues that are declared."""
    for workload in list_service_workloads(stack):
        queues = list_service_queues(stack, workload)
        for name in get_annotation_names(workload, CONSUMES):
            if name not in queues:
                yield workload.make_violation(
                    f"metadata.annotations.{CONSUMES}", "declared queues", f"{name} without a Queue"
                )


@rule(remedy="Add a binding to the definitions of Topology, or change the Service's publishes", is_convention=True)
def require_routes_of_publishers(stack: Stack) -> Violations:
    """Every exchange that a service publishes to leads to a queue, and every task reaches its own queue."""
    listened = {name for workload in list_service_workloads(stack) for name in get_annotation_names(workload, LISTENS)}
    for workload in list_service_workloads(stack):
        topologies = list_service_topologies(stack, workload)
        exchanges = {name for topology in topologies for name in topology.vhost.exchanges}
        bound = listened.union(*(topology.vhost.bindings for topology in topologies))
        for annotation in (PUBLISHES, LISTENS):
            for name in get_annotation_names(workload, annotation):
                if name not in exchanges or name not in bound:
                    found = f"{name} without {'a binding' if name in exchanges else 'an Exchange'}"
                    yield workload.make_violation(f"metadata.annotations.{annotation}", "a way to a queue", found)
        for task in get_annotation_names(workload, SENDS):
            exchange, _, queue = task.partition("/")
            routes = (topology.traffic.route(Message(exchange, parse_key(queue))) for topology in topologies)
            if not any(arrival.queue.name == queue for route in routes for arrival in route.arrivals):
                wanted = f"a Binding from {exchange} to the queue {queue} by its name"
                yield workload.make_violation(f"metadata.annotations.{SENDS}", wanted, f"{task} without a binding")


@rule(remedy="Change the bindings in the definitions of Topology", is_style=True)
def require_bound_queues(stack: Stack) -> Violations:
    """Every queue is bound, and every binding connects an exchange and a queue that are declared."""
    for topology in list_styled(stack):
        vhost = topology.vhost
        bindings = vhost.list_objects(Binding)
        for binding in bindings:
            if binding.source not in vhost.exchanges:
                yield binding.origin.make_violation("spec.source", "an exchange that is declared")
            if binding.to_queue and binding.destination not in vhost.queues:
                yield binding.origin.make_violation("spec.destination", "a queue that is declared")
        for name in sorted(vhost.queues.keys() - {binding.destination for binding in bindings}):
            yield vhost.queues[name].origin.make_violation("spec.name", "a Binding to it", f"{name} without a binding")


@rule(remedy=TOPOLOGY, is_convention=True)
def require_rights_for_work(stack: Stack) -> Violations:
    """A service may read from what it consumes and write to what it publishes to."""
    for workload in list_service_workloads(stack):
        user, permission = find_rabbitmq_user(stack, workload)
        for login, owner in list_login_references(stack, workload):
            if owner != user:
                own = f"{user}{login.value.removeprefix(owner)}"
                yield login.make_violation("", f"{own}, the login of the user with the rights of this service")
        for annotation, right in RIGHTS.items():
            path = f"spec.permissions.{right}"
            pattern = permission.get(path) if permission else None
            if missing := [
                name
                for name in get_annotation_names(workload, annotation)
                if not pattern or not pattern_matches(pattern, name)
            ]:
                yield (permission or workload).make_violation(
                    path, f"a right of {user} to {right} {', '.join(missing)}"
                )
