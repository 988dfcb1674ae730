"""Resources as the rules see them: plain data, with markers for unknown and secret values."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cached_property
from types import MappingProxyType
from typing import Any

OPERATOR_GROUPS = (
    "rabbitmq.com",
    "monitoring.coreos.com",
    "postgresql.cnpg.io",
    "kafka.strimzi.io",
    "keda.sh",
    "cert-manager.io",
)
"""The API groups of the custom resources that the rules know."""
AMBIGUOUS = ("Cluster.postgresql.cnpg.io", "Binding.core")
"""Kinds of known API groups whose short name commonly means something else."""


@dataclass
class UnknownUsage:
    """Whether a rule has treated an unknown value as an ordinary one, which makes the rule's result a guess."""

    is_used: bool = False


_usage: ContextVar[UnknownUsage] = ContextVar("usage")


@contextmanager
def watch_unknown() -> Iterator[UnknownUsage]:
    token = _usage.set(UnknownUsage())
    try:
        yield _usage.get()
    finally:
        _usage.reset(token)


class Unknown:
    """A value that is known only after the update has created a resource.

    All comparisons with it are false, so that rules do not crash on it. Comparing it, or using it as a key or as text,
    tells the enclosing ``watch_unknown``. ``is UNKNOWN`` and ``has_unknown`` do not.
    """

    def record_use(self, *_: object) -> bool:
        _usage.get(UnknownUsage()).is_used = True
        return False

    __bool__ = __eq__ = __lt__ = __gt__ = __le__ = __ge__ = record_use

    def __hash__(self) -> int:
        self.record_use()
        return 0

    def __str__(self) -> str:
        self.record_use()
        return repr(self)

    def __repr__(self) -> str:
        return "unknown"


UNKNOWN = Unknown()


Decoded = tuple[Mapping[str, Any], frozenset[str]]
"""A resource's properties, and the paths of the secret ones, such as ``data.password``."""


class Properties(Mapping[str, Any]):
    """A resource's properties as plain data, decoded on first access."""

    def __init__(self, decode: Callable[[], Decoded]) -> None:
        self._decode = decode

    @cached_property
    def _decoded(self) -> Decoded:
        return self._decode()

    @property
    def secrets(self) -> frozenset[str]:
        return self._decoded[1]

    def __getitem__(self, key: str) -> Any:
        return self._decoded[0][key]

    def __iter__(self) -> Iterator[str]:
        return iter(self._decoded[0])

    def __len__(self) -> int:
        return len(self._decoded[0])


@dataclass(frozen=True)
class Violation:
    """One property that violates a rule.

    ``found`` is printed as it is. Never pass a confidential value that is not marked as a secret.
    """

    resource: "Resource"
    property: str
    found: Any
    wanted: str
    text: str = ""
    """Replaces the property, its values and the rule's remedy in the message."""
    is_notice: bool = False
    """A notice never blocks, because the stack alone does not prove a mistake."""


class Part:
    """A part of a resource's properties, with its path."""

    def __init__(self, resource: "Resource", path: str, value: Any) -> None:
        self.resource = resource
        self.path = path
        self.value = value

    def get(self, path: str, default: Any = None) -> Any:
        """Returns the property at a path such as ``spec.template.spec``, or ``default``. "" selects the whole part."""
        return get_value_at_path(self.value, path, default) if path else self.value

    def property_path(self, path: str) -> str:
        """The full path of one of its properties."""
        return ".".join(filter(None, (self.path, path)))

    def get_part(self, path: str) -> "Part":
        return Part(self.resource, self.property_path(path), self.get(path))

    def list_items(self, path: str) -> list["Part"]:
        """Returns the items of a list. A path such as ``containers[].env`` flattens nested lists."""
        first, _, rest = path.partition("[].")
        found = [
            Part(self.resource, f"{self.property_path(first)}[{index}]", item)
            for index, item in enumerate(as_sequence(self.get(first)))
        ]
        return [inner for item in found for inner in item.list_items(rest)] if rest else found

    def make_violation(self, path: str, wanted: str, found: Any = ...) -> Violation:
        """Returns a violation at ``path``. ``found`` defaults to the property's value."""
        value = self.get(path) if found is ... else found
        return Violation(self.resource, self.property_path(path), value, wanted)

    def must_be(self, path: str, *allowed: Any, wanted: str = "") -> Iterator[Violation]:
        """Requires one of these values. A path such as ``disks[].encrypted`` checks each item of a non-empty list."""
        wanted = wanted or format_value(allowed[0])
        items, _, field = path.rpartition("[].")
        if items:
            for item in self.list_items(items):
                yield from item.must_be(field, *allowed, wanted=wanted)
            if not self.list_items(items):
                yield self.make_violation(items, f"an item with {field} {wanted}")
        elif self.get(path) is not UNKNOWN and not any(is_same(self.get(path), value) for value in allowed):
            yield self.make_violation(path, wanted)

    def must_have(self, fields: Mapping[str, tuple[Any, ...]]) -> Iterator[Violation]:
        """Requires each property to have one of its allowed values."""
        for path, allowed in fields.items():
            yield from self.must_be(path, *allowed)


class Resource(Part):
    """One resource of the stack. ``properties`` are its inputs."""

    outputs: Mapping[str, Any] = MappingProxyType({})
    """Available only in stack rules. A preview lacks the outputs that it does not know."""
    is_declared = True
    """False for a resource that the program only reads. Its ``properties`` are its outputs."""
    provider = ""
    """The URN of its provider. Available only in stack rules."""

    def __init__(self, type: str, name: str, urn: str, properties: Properties, protected: bool = False) -> None:
        """``type`` is Pulumi's token, like ``kubernetes:apps/v1:Deployment``."""
        super().__init__(self, "", properties)
        self.type = type
        self.name = name
        self.urn = urn
        self.properties = properties
        self.protected = protected
        self._found: dict[str, Any] = {}

    def get(self, path: str, default: Any = None) -> Any:
        """Remembers each path's value, because rules on the whole stack compare every resource with many others."""
        if path not in self._found:
            self._found[path] = super().get(path)
        found = self._found[path]
        return default if found is None else found

    @cached_property
    def kind(self) -> str:
        """The kind, such as ``Deployment`` for Kubernetes or ``aws:ec2:LaunchTemplate`` for AWS.

        A kind that could be mistaken for another is followed by its API group: ``Queue.sqs.services.k8s.aws``.
        A patch has the kind of the object that it changes.
        """
        package, module, kind = (*self.type.split(":"), "", "")[:3]
        group = module.partition("/")[0]
        if package != "kubernetes":
            return f"{package}:{group}:{kind}"
        kind = kind.removesuffix("Patch")
        is_known = "." not in group or group.endswith(".k8s.io") or group in OPERATOR_GROUPS
        return kind if is_known and f"{kind}.{group}" not in AMBIGUOUS else f"{kind}.{group}"

    @cached_property
    def is_patch(self) -> bool:
        return self.type.startswith("kubernetes:") and self.type.endswith("Patch")

    @cached_property
    def is_eco2(self) -> bool:
        """Whether it belongs to one of Eco²'s components. A URN lists the types of all parents."""
        return any(token.startswith("eco2:") for token in self._types)

    @property
    def _types(self) -> list[str]:
        return self.urn.split("::")[2].split("$")

    @property
    def is_in_vhost_component(self) -> bool:
        return "eco2:rabbitmq:Vhost" in self._types

    @property
    def is_in_celery_app(self) -> bool:
        return "eco2:celery:CeleryApp" in self._types

    @cached_property
    def has_queue_style(self) -> bool:
        """Whether Eco² has designed it, for a ``CeleryApp`` or for its own vhost. The analyzer adds those that opt in.

        Eco²'s own ``Topology`` has unqualified names, which start with the kind.
        """
        if "eco2:topology:Topology" not in self._types or self.is_in_vhost_component:
            return False
        is_own = known_or_none(self.get("spec.vhost")) == "eco2" and self.name.startswith(f"{self.kind.lower()}-")
        return is_own or self.is_in_celery_app

    @property
    def object_name(self) -> str:
        """The Kubernetes object's name, or else the Pulumi resource name."""
        return str(self.get("metadata.name") or self.name)

    @property
    def namespace(self) -> str:
        return str(self.get("metadata.namespace") or "")

    @property
    def full_name(self) -> str:
        """The name as ``NAMESPACE/NAME``."""
        return "/".join(part for part in (self.namespace, self.object_name) if part)

    @property
    def labels(self) -> Mapping[str, str]:
        return as_mapping(self.get("metadata.labels"))

    @property
    def title(self) -> str:
        """The kind and name, for messages and exemptions. The Pulumi name replaces a generated name."""
        is_generated = "pulumi.com/autonamed" in as_mapping(known_or_none(self.get("metadata.annotations")))
        name = self.name if is_generated else known_or_none(self.get("metadata.name")) or self.name
        namespace = known_or_none(self.get("metadata.namespace"))
        return f"{self.kind} {namespace}/{name}" if namespace else f"{self.kind} {name}"

    def has_title(self, title: str) -> bool:
        """Returns whether ``title`` names this resource. While its namespace is unknown, any namespace matches."""
        kind, _, full_name = title.partition(" ")
        if kind != self.kind:
            return False
        return self.title == (
            title if self.is_property_known("metadata.namespace") else f"{kind} {full_name.rpartition('/')[2]}"
        )

    def has_value(self, path: str) -> bool:
        """Returns whether the property has a value. A key of ``data`` may contain dots."""
        field, _, key = path.partition(".")
        return self.get(path) is not None or key in as_mapping(self.get(field))

    def is_property_known(self, path: str) -> bool:
        """Returns whether the property and all of its parents are known."""
        return self.get(path) is not UNKNOWN

    def is_secret(self, path: str) -> bool:
        """Returns whether the property, one of its parents or one of its children is secret."""
        return any(is_within_path(path, secret) or is_within_path(secret, path) for secret in self.properties.secrets)


def is_within_path(path: str, parent: str) -> bool:
    return path == parent or path.startswith((f"{parent}.", f"{parent}[")) or parent == ""


def get_value_at_path(value: Any, path: str, default: Any = None) -> Any:
    """Returns the value at a path such as ``spec.containers[0]``, or ``UNKNOWN`` if a parent is unknown."""
    for key in path.replace("[", ".").replace("]", "").split("."):
        if value is UNKNOWN:
            return UNKNOWN
        if isinstance(value, list):
            value = dict(enumerate(value)).get(int(key)) if key.isdigit() else None
        else:
            value = value.get(key) if isinstance(value, Mapping) else None
    return default if value is None else value


def is_same(found: Any, wanted: Any) -> bool:
    """Compares two values. Some resources, such as a launch template, store booleans as strings."""
    return bool(found == wanted or (isinstance(wanted, bool) and found == format_value(wanted)))


def known_or_none(value: Any) -> Any:
    """Returns None for an unknown value. Use it where skipping the value cannot cause a violation."""
    return None if value is UNKNOWN else value


def as_mapping(value: Any) -> Mapping[str, Any]:
    if value is UNKNOWN:
        UNKNOWN.record_use()
    return value if isinstance(value, Mapping) else {}


def as_sequence(value: Any) -> list[Any]:
    """Returns the items of a list, or an empty list for a missing or unknown value."""
    if value is UNKNOWN:
        UNKNOWN.record_use()
    return list(value) if isinstance(value, list | tuple) else []


def has_unknown(value: Any) -> bool:
    """Whether the value, or some part of it, is unknown."""
    if isinstance(value, Mapping):
        return any(map(has_unknown, value.values()))
    if isinstance(value, list | tuple):
        return any(map(has_unknown, value))
    return value is UNKNOWN


def format_value(value: Any) -> str:
    """Formats a value for a message."""
    if value is None or value in ("", [], {}):
        return "not set"
    return str(value).lower() if isinstance(value, bool) else str(value)


@dataclass(frozen=True, eq=False)
class Stack:
    """All resources of a stack."""

    resources: tuple[Resource, ...]

    @cached_property
    def _by_kinds(self) -> dict[tuple[str, ...], list[Resource]]:
        return {}

    def resources_of_kind(self, *kinds: str) -> list[Resource]:
        """Returns the resources of these kinds, without patches."""
        if kinds not in self._by_kinds:
            self._by_kinds[kinds] = [item for item in self.resources if item.kind in kinds and not item.is_patch]
        return list(self._by_kinds[kinds])

    def split_by_cluster(self) -> list["Stack"]:
        """Returns one stack for each provider whose namespaces another provider also creates, or else this stack.

        Such providers have different clusters. Any other provider may share a cluster, so all parts have its resources.
        """
        creators: dict[str, set[str]] = {}
        for namespace in self.resources_of_kind("Namespace"):
            if namespace.is_declared:
                creators.setdefault(namespace.title, set()).add(namespace.provider)
        separate = {provider for providers in creators.values() if len(providers) > 1 for provider in providers}
        others = [separate - {provider} for provider in sorted(separate)]
        parts = [Stack(tuple(item for item in self.resources if item.provider not in omitted)) for omitted in others]
        return parts or [self]

    def find_patches(self, *kinds: str) -> list[Resource]:
        return [resource for resource in self.resources if resource.is_patch and resource.kind in kinds]
