"""Resources as the rules see them: plain data, with markers for unknown and secret values."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any


class Unknown:
    """A value that is known only after the update has created a resource.

    All comparisons with it are false, so that rules do not crash on it. judging.py drops violations that involve it.
    """

    def __bool__(self) -> bool:
        return False

    def __lt__(self, other: object) -> bool:
        return False

    __gt__ = __le__ = __ge__ = __lt__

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

    def copy(self) -> dict[str, Any]:
        """Returns a copy. pulumi-policy calls this on a rule's settings, which are decoded the same way."""
        return dict(self)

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


class Part:
    """A part of a resource's properties, with its path."""

    def __init__(self, resource: "Resource", path: str, value: Any) -> None:
        self.resource, self.path, self.value = resource, path, value

    def get(self, path: str, default: Any = None) -> Any:
        """Returns the property at a path such as ``spec.template.spec``, or ``default``. "" selects the whole part."""
        return at(self.value, path, default) if path else self.value

    def at(self, path: str) -> str:
        """The full path of one of its properties."""
        return ".".join(filter(None, (self.path, path)))

    def part(self, path: str) -> "Part":
        return Part(self.resource, self.at(path), self.get(path))

    def each(self, path: str) -> list["Part"]:
        """Returns the items of a list. A path such as ``containers[].env`` flattens nested lists."""
        first, _, rest = path.partition("[].")
        found = [
            Part(self.resource, f"{self.at(first)}[{index}]", item)
            for index, item in enumerate(sequence(self.get(first)))
        ]
        return [inner for item in found for inner in item.each(rest)] if rest else found

    def violation(self, path: str, wanted: str, found: Any = ...) -> Violation:
        """Returns a violation at ``path``. ``found`` defaults to the property's value."""
        return Violation(self.resource, self.at(path), self.get(path) if found is ... else found, wanted)

    def must_be(self, path: str, *allowed: Any, wanted: str = "") -> Iterator[Violation]:
        """Requires one of these values. A path such as ``disks[].encrypted`` checks each item of a non-empty list."""
        wanted = wanted or shown(allowed[0])
        items, _, field = path.rpartition("[].")
        if items:
            for item in self.each(items):
                yield from item.must_be(field, *allowed, wanted=wanted)
            if not self.each(items):
                yield self.violation(items, f"an item with {field} {wanted}")
        elif not any(is_same(self.get(path), value) for value in allowed):
            yield self.violation(path, wanted)

    def must_have(self, fields: Mapping[str, tuple[Any, ...]]) -> Iterator[Violation]:
        """Requires each property to have one of its allowed values."""
        for path, allowed in fields.items():
            yield from self.must_be(path, *allowed)


class Resource(Part):
    """One resource of the stack. ``properties`` are its inputs in a resource rule, and its outputs in a stack rule."""

    def __init__(self, type: str, name: str, urn: str, properties: Properties, protected: bool = False) -> None:
        """``type`` is Pulumi's token, like ``kubernetes:apps/v1:Deployment``."""
        super().__init__(self, "", properties)
        self.type, self.name, self.urn, self.properties, self.protected = type, name, urn, properties, protected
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

        Many operators define a ``Cluster``, so that kind is followed by its API group.
        """
        package, module, kind = (*self.type.split(":"), "", "")[:3]
        if (package, kind) == ("kubernetes", "Cluster"):
            return f"{kind}.{module.partition('/')[0]}"
        return kind if package == "kubernetes" else ":".join((package, module.partition("/")[0], kind))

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
        return mapping(self.get("metadata.labels"))

    @property
    def title(self) -> str:
        """The kind and name, for messages."""
        return f"{self.kind} {self.full_name}"

    def knows(self, path: str) -> bool:
        """Returns whether the property and all of its parents are known."""
        return self.get(path) is not UNKNOWN

    def is_secret(self, path: str) -> bool:
        """Returns whether the property, one of its parents or one of its children is secret."""
        return any(inside(path, secret) or inside(secret, path) for secret in self.properties.secrets)


def inside(path: str, whole: str) -> bool:
    return path == whole or path.startswith((f"{whole}.", f"{whole}[")) or whole == ""


def at(value: Any, path: str, default: Any = None) -> Any:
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
    return bool(found == wanted or (isinstance(wanted, bool) and found == shown(wanted)))


def mapping(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}


def sequence(value: Any) -> list[Any]:
    """Returns the items of a list, or an empty list for a missing or unknown value."""
    return list(value) if isinstance(value, list | tuple) else []


def has_unknown(value: Any) -> bool:
    """Whether the value, or some part of it, is unknown."""
    if isinstance(value, Mapping):
        return any(map(has_unknown, value.values()))
    if isinstance(value, list | tuple):
        return any(map(has_unknown, value))
    return value is UNKNOWN


def shown(value: Any) -> str:
    """Formats a value for a message."""
    if value is None or value in ("", [], {}):
        return "not set"
    return str(value).lower() if isinstance(value, bool) else str(value)


@dataclass(frozen=True)
class Stack:
    """All resources of a stack."""

    resources: tuple[Resource, ...]

    def of(self, *kinds: str) -> list[Resource]:
        return [resource for resource in self.resources if resource.kind in kinds]

    def find(self, kind: str, **properties: object) -> list[Resource]:
        """Returns the resources of a kind that have these fields in ``spec``."""
        wanted = properties.items()
        return [one for one in self.of(kind) if all(one.get(f"spec.{key}") == value for key, value in wanted)]
