"""Finds the custom resources that the API server or one of RabbitMQ's operators cannot apply."""

import re
from collections import defaultdict

from eco2._routing.causes import Cause
from eco2._routing.objects import Declared, Problem, Problems, is_invalid_pattern
from eco2._routing.plugins import BUNDLED, COMMUNITY
from eco2._routing.refusals import DECLARED_ELSEWHERE, check_plugin, format_suggestion
from eco2._routing.settings import APPLY_TO, EXCHANGE, QUEUE_TYPES, SETTINGS, find_intended

from ..resources import Resource, Stack, as_mapping, known_or_none
from ..workloads import CLUSTER
from .provider import ProviderResource
from .specs import DEFAULTS, REFERENCE, first_text, get_field, is_hidden
from .vhosts import DeclaredVhost, is_retained, list_plugins, locate_broker

_ALLOWED_NAMESPACES = "rabbitmq.com/topology-allowed-namespaces"
_OFFICIAL_IMAGE = re.compile(r"$|(docker\.io/)?(library/)?rabbitmq[:@]")
_TYPE_NAMES = {str: "a string", int: "an integer", bool: "true or false", dict: "an object"}
_UNREAD_FIELDS: dict[str, tuple[str, ...]] = {
    "Queue": ("deleteIfEmpty", "deleteIfUnused", "deletionPolicy"),
    **dict.fromkeys(("Exchange", "Binding", "Policy", "OperatorPolicy"), ()),
}
"""The remaining fields of the kinds that the model reads completely."""
_CHOICES = {
    ("Binding", "destinationType"): ("queue", "exchange"),
    ("Vhost", "defaultQueueType"): QUEUE_TYPES,
    ("OperatorPolicy", "applyTo"): tuple(name for name, types in APPLY_TO.items() if EXCHANGE not in types),
}


def make_problem(resource: Resource, text: str, doubt: str = "", cause: Cause = Cause.INVALID_RESOURCE) -> Problem:
    name = None if is_hidden(resource, "spec.name") else resource.get("spec.name")
    return Problem(cause, Declared(origin=resource), text, doubt, target=str(name or resource.name))


def check_plugin_names(broker: Resource) -> Problems:
    image = first_text(broker.get("spec.image"))
    mounts_plugins = "plugins" in repr([broker.get("spec.override"), broker.get("spec.rabbitmq.envConfig")]).lower()
    is_official = image is not None and _OFFICIAL_IMAGE.match(image) and not mounts_plugins
    for name in list_plugins(broker) or ():
        if name not in BUNDLED:
            intended = "" if name in COMMUNITY else find_intended(name, (*BUNDLED, *COMMUNITY))
            text = f"RabbitMQ does not include the plugin {name}{format_suggestion(intended)}"
            yield make_problem(
                broker, text, "" if intended or is_official else "the image or a volume adds it", Cause.MISSING_PLUGIN
            )


def check_resources(stack: Stack, topology: DeclaredVhost) -> Problems:
    if isinstance(topology.resources[0], ProviderResource):
        return
    yield from _check_location(stack, topology)
    for resource in topology.resources:
        yield from _check_fields(resource)
        yield from _check_permissions(resource)
        if topology.broker:
            yield from _check_namespace(resource, topology.broker)
        if resource.kind in ("Shovel", "Federation"):
            for problem in check_plugin(topology.vhost, Declared(), "it", resource.kind.lower()):
                yield make_problem(resource, problem.text, problem.doubt, problem.cause)


def _check_location(stack: Stack, topology: DeclaredVhost) -> Problems:
    if None in topology.location:
        return
    contents = [resource for resource in topology.resources if resource.kind != "User"]
    if topology.broker and contents and not topology.is_created:
        yield make_problem(contents[0], "its vhost is not declared", DECLARED_ELSEWHERE, Cause.MISSING_VHOST)
    brokers = {locate_broker(broker): broker for broker in stack.resources_of_kind(CLUSTER)}
    if topology.location[:2] not in brokers:
        for (_, name), broker in brokers.items():
            if name and find_intended(str(topology.location.broker), [name]):
                text = f"spec.{REFERENCE} differs from the name or the namespace of {broker.title}"
                yield make_problem(topology.resources[0], text, "it means a broker of another stack")


def _check_fields(resource: Resource) -> Problems:
    defaults = DEFAULTS[resource.kind]
    for name, value in as_mapping(known_or_none(resource.get("spec"))).items():
        if name == REFERENCE or value is None or is_hidden(resource, f"spec.{name}"):
            continue
        if name not in defaults:
            yield from _check_unknown_field(resource, name)
        elif type(value) is not type(defaults[name]):
            yield make_problem(resource, f"spec.{name} is {value!r}, but must be {_TYPE_NAMES[type(defaults[name])]}")
        elif value not in (choices := _CHOICES.get((resource.kind, name), (value,))):
            yield make_problem(resource, f"spec.{name} is {value!r}, but must be one of {', '.join(choices)}")
    for name in ("name", "pattern"):
        if name in defaults and resource.get(f"spec.{name}") is None:
            yield make_problem(resource, f"spec.{name} is required")
    targets = [first_text(resource.get(f"spec.{REFERENCE}.{path}")) for path in ("name", "connectionSecret.name")]
    if None not in targets and targets.count("") != 1:
        yield make_problem(resource, f"spec.{REFERENCE} needs either a name or a connectionSecret")


def _check_unknown_field(resource: Resource, name: str) -> Problems:
    defaults = DEFAULTS[resource.kind]
    text = f"there is no field spec.{name}"
    if intended := find_intended(name, defaults):
        yield make_problem(resource, f"{text}{format_suggestion(intended)}")
    elif resource.kind not in _UNREAD_FIELDS or name in _UNREAD_FIELDS[resource.kind]:
        return
    elif name.startswith("x-") or name in SETTINGS:
        yield make_problem(
            resource, f"{text}: move it into spec.{'arguments' if 'arguments' in defaults else 'definition'}"
        )
    else:
        yield make_problem(resource, text, "the operator's release has it")


def find_overridden_types(topology: DeclaredVhost) -> Problems:
    for queue in topology.vhost.queues.values():
        kind = topology.vhost.get_type(queue)
        argument = get_field(queue.origin, "arguments").get("x-queue-type", kind)
        if argument and argument != kind:
            yield Problem(
                Cause.IGNORED_ARGUMENT, queue, f"spec.type makes it a {kind} queue, although x-queue-type is {argument}"
            )


def _check_permissions(resource: Resource) -> Problems:
    if resource.kind == "Permission":
        for path in (f"spec.permissions.{right}" for right in ("configure", "write", "read")):
            if is_invalid_pattern(first_text(resource.get(path)) or ""):
                yield make_problem(resource, f"{path} is not a regular expression")


def _check_namespace(resource: Resource, broker: Resource) -> Problems:
    namespace = first_text(resource.get("metadata.namespace"))
    if not namespace or is_hidden(resource, "metadata.namespace") or is_hidden(broker, "metadata.annotations"):
        return
    allowed = str(as_mapping(broker.get("metadata.annotations")).get(_ALLOWED_NAMESPACES, "")).split(",")
    if "*" not in allowed and namespace not in (locate_broker(broker)[0], *allowed):
        fix = f"add it to allowed_namespaces, or to the annotation {_ALLOWED_NAMESPACES}"
        yield make_problem(resource, f"{broker.title} does not accept objects from the namespace {namespace}: {fix}")


def find_duplicates(topology: DeclaredVhost) -> Problems:
    """The operator applies each resource on its own, and deletes the broker's object with any one of them."""
    if None in topology.location:
        return
    owners = defaultdict(list)
    for resource in topology.resources:
        if resource.is_declared and "name" in DEFAULTS[resource.kind] and not is_hidden(resource, "spec"):
            owners[resource.kind, str(get_field(resource, "name"))].append(resource)
    for (kind, name), resources in owners.items():
        first, *others = sorted(resources, key=lambda resource: resource.title)
        for other in others:
            text = f"{first.title} also declares {name}"
            if kind != "Vhost" and any(get_field(first, field) != get_field(other, field) for field in DEFAULTS[kind]):
                yield make_problem(
                    other, f"{text} with other settings, and the broker keeps only one of them", cause=Cause.DUPLICATE
                )
            elif is_retained(first) and is_retained(other):
                continue
            elif kind in ("Vhost", "Queue"):
                yield make_problem(
                    other, f"{text}, so removing one of them deletes it with all its messages", cause=Cause.DUPLICATE
                )
            else:
                yield make_problem(
                    other,
                    f"{text}, so removing one of them deletes it",
                    "they are only removed together",
                    Cause.DUPLICATE,
                )
