"""Resources as the rules see them: plain data, with what Pulumi does not know yet and what it keeps secret."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any


class Unknown:
    """A value that is known only once the update has made something.

    It equals nothing and is neither above nor below anything, so that a rule meets no error on it. What a rule finds
    wrong with it is not reported (policies/judging.py).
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
"""Properties, and the paths of those that are kept encrypted, like ``data.password``."""


class Properties(Mapping[str, Any]):
    """A resource's properties as plain data, decoded when somebody first looks at them."""

    def __init__(self, decode: Callable[[], Decoded]) -> None:
        self._decode = decode

    @cached_property
    def _decoded(self) -> Decoded:
        return self._decode()

    @property
    def secrets(self) -> frozenset[str]:
        return self._decoded[1]

    def copy(self) -> dict[str, Any]:
        """pulumi-policy makes one of a rule's settings, which come the same way."""
        return dict(self)

    def __getitem__(self, key: str) -> Any:
        return self._decoded[0][key]

    def __iter__(self) -> Iterator[str]:
        return iter(self._decoded[0])

    def __len__(self) -> int:
        return len(self._decoded[0])


@dataclass(frozen=True)
class Violation:
    """One property that is not as it must be.

    ``found`` is shown as it is: never give it what may be confidential and is not marked as a secret.
    """

    resource: "Resource"
    property: str
    found: Any
    wanted: str


class Part:
    """A part of a resource's properties, and the path at which it stands."""

    def __init__(self, resource: "Resource", path: str, value: Any) -> None:
        self.resource, self.path, self.value = resource, path, value

    def get(self, path: str, default: Any = None) -> Any:
        """The property at a path like ``spec.template.spec``, or all of it; ``default`` if there is none."""
        return at(self.value, path, default) if path else self.value

    def at(self, path: str) -> str:
        """The full path of one of its properties."""
        return ".".join(filter(None, (self.path, path)))

    def part(self, path: str) -> "Part":
        return Part(self.resource, self.at(path), self.get(path))

    def each(self, path: str) -> list["Part"]:
        """The items of a list. A path like ``containers[].env`` goes through lists on its way."""
        first, _, rest = path.partition("[].")
        found = [
            Part(self.resource, f"{self.at(first)}[{index}]", item)
            for index, item in enumerate(sequence(self.get(first)))
        ]
        return [inner for item in found for inner in item.each(rest)] if rest else found

    def violation(self, path: str, wanted: str, found: Any = ...) -> Violation:
        """``found`` is the value itself unless the rule has a better word for it."""
        return Violation(self.resource, self.at(path), self.get(path) if found is ... else found, wanted)

    def must_be(self, path: str, *allowed: Any, wanted: str = "") -> Iterator[Violation]:
        """The property has one of these values. In a path like ``disks[].encrypted`` that of every item, and of one."""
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
        """Each of these properties has one of its values."""
        for path, allowed in fields.items():
            yield from self.must_be(path, *allowed)


class Resource(Part):
    """One resource of the stack. ``properties`` are its inputs, or its outputs to a rule on the whole stack."""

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
        """``Deployment`` for a Kubernetes object, ``aws:ec2:LaunchTemplate`` for a resource of AWS.

        Many operators define a ``Cluster``, so this kind has its group behind it.
        """
        package, module, kind = (*self.type.split(":"), "", "")[:3]
        if (package, kind) == ("kubernetes", "Cluster"):
            return f"{kind}.{module.partition('/')[0]}"
        return kind if package == "kubernetes" else ":".join((package, module.partition("/")[0], kind))

    @property
    def object_name(self) -> str:
        """A Kubernetes object's own name, or the logical one of what has none."""
        return str(self.get("metadata.name") or self.name)

    @property
    def namespace(self) -> str:
        return str(self.get("metadata.namespace") or "")

    @property
    def full_name(self) -> str:
        """Namespace and name."""
        return "/".join(part for part in (self.namespace, self.object_name) if part)

    @property
    def labels(self) -> Mapping[str, str]:
        return mapping(self.get("metadata.labels"))

    @property
    def title(self) -> str:
        """For messages."""
        return f"{self.kind} {self.full_name}"

    def knows(self, path: str) -> bool:
        """Whether neither a property nor anything that it is a part of is unknown."""
        return self.get(path) is not UNKNOWN

    def is_secret(self, path: str) -> bool:
        """Whether the property, or something that it is a part of or that is a part of it, is kept encrypted."""
        return any(inside(path, secret) or inside(secret, path) for secret in self.properties.secrets)


def inside(path: str, whole: str) -> bool:
    return path == whole or path.startswith((f"{whole}.", f"{whole}[")) or whole == ""


def at(value: Any, path: str, default: Any = None) -> Any:
    """The part of nested data at a path like ``spec.containers[0]``; ``UNKNOWN`` when a part on the way is unknown."""
    for key in path.replace("[", ".").replace("]", "").split("."):
        if value is UNKNOWN:
            return UNKNOWN
        if isinstance(value, list):
            value = dict(enumerate(value)).get(int(key)) if key.isdigit() else None
        else:
            value = value.get(key) if isinstance(value, Mapping) else None
    return default if value is None else value


def is_same(found: Any, wanted: Any) -> bool:
    """Some resources, like a launch template, have their booleans as text."""
    return bool(found == wanted or (isinstance(wanted, bool) and found == shown(wanted)))


def mapping(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}


def sequence(value: Any) -> list[Any]:
    """The items of a list; none for what is missing or unknown."""
    return list(value) if isinstance(value, list | tuple) else []


def has_unknown(value: Any) -> bool:
    """Whether the value, or some part of it, is unknown."""
    if isinstance(value, Mapping):
        return any(map(has_unknown, value.values()))
    if isinstance(value, list | tuple):
        return any(map(has_unknown, value))
    return value is UNKNOWN


def shown(value: Any) -> str:
    """For messages."""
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
        """Those of a kind with these fields in ``spec``."""
        wanted = properties.items()
        return [one for one in self.of(kind) if all(one.get(f"spec.{key}") == value for key, value in wanted)]
