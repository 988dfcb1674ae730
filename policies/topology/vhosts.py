"""Groups a stack's custom resources by broker and vhost."""

import re
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property, lru_cache

from eco2._routing.acceptance import Acceptances
from eco2._routing.objects import Declared
from eco2._routing.series import PERMIT_KEYS, Series
from eco2._routing.settings import CLASSIC
from eco2._routing.traffic import Traffic
from eco2._routing.unrouted import omit_unrouted
from eco2._routing.versions import rabbitmq_image_version
from eco2._routing.vhost import VhostModel

from ..resources import Resource, Stack, as_mapping, as_sequence, known_or_none
from ..workloads import CLUSTER
from .provider import list_provider_resources
from .specs import DEFAULTS, Location, first_text, is_hidden, locate, read_object

PLUGINS = "spec.rabbitmq.additionalPlugins"
EXISTING_EXCHANGES = "eco2.dev/existing-exchanges"
"""An annotation with the exchanges that someone else declares, one on each line."""
ACCEPTED_FINDINGS = "eco2.dev/accepted-findings"
"""An annotation with a component's ``accept`` argument, one entry on each line. It applies to the whole vhost."""
_CONFIG = "spec.rabbitmq.additionalConfig"
_ADVANCED_CONFIG = "spec.rabbitmq.advancedConfig"
_CONTAINERS = "spec.override.statefulSet.spec.template.spec.containers"


@dataclass(frozen=True, eq=False)
class DeclaredVhost:
    """What a stack declares in one vhost."""

    location: Location
    resources: list[Resource]
    broker: Resource | None
    """None if the stack does not declare the broker, or also patches it."""
    may_have_more: bool
    """Whether a patch, or a resource whose vhost is unknown, may belong to it."""

    @cached_property
    def _objects(self) -> list[Declared | None]:
        return [read_object(resource) for resource in self.resources]

    @cached_property
    def vhost(self) -> VhostModel:
        declared = VhostModel(
            objects=list(filter(None, self._objects)),
            default_queue_type=self._find_default_queue_type(),
            plugins=list_plugins(self.broker) if self.broker else None,
            series=read_series(self.broker) if self.broker else None,
            permits=self._read_permits(),
            external=self._list_implied_names() if self._is_owned() else ["*"],
            existing=set(self._read_annotations(EXISTING_EXCHANGES)),
            shovel_sources=self._list_shovel_sources(),
            has_unread_objects=bool(self.unread) or self.may_have_more,
        )
        return omit_unrouted(declared)

    @cached_property
    def accepted(self) -> Acceptances:
        return Acceptances(self._read_annotations(ACCEPTED_FINDINGS))

    def _read_annotations(self, key: str) -> list[str]:
        """Returns the lines of an annotation, from all resources that have it."""
        annotations = (as_mapping(known_or_none(resource.get("metadata.annotations"))) for resource in self.resources)
        texts = dict.fromkeys(first_text(found.get(key)) or "" for found in annotations)
        return [line for text in texts for line in text.splitlines()]

    @cached_property
    def traffic(self) -> Traffic:
        return Traffic(self.vhost)

    @cached_property
    def unread(self) -> list[Resource]:
        """The resources that the model lacks, because a value is hidden or has the wrong type."""
        return [resource for resource, item in zip(self.resources, self._objects, strict=True) if item is None]

    @cached_property
    def declaration(self) -> Resource | None:
        return next((resource for resource in self.resources if resource.kind == "Vhost"), None)

    @property
    def is_created(self) -> bool:
        """Whether the stack creates the vhost, either itself or as the default vhost of its broker."""
        default = self._get_config("default_vhost", "/")
        return self.declaration is not None or (default is not None and default == self.location.vhost)

    def _get_config(self, key: str, default: str = "") -> str | None:
        """Returns a value of the broker's rabbitmq.conf, or None if that is unknown. ``key`` is a pattern."""
        config = first_text(self.broker.get(_CONFIG)) if self.broker else None
        if config is None:
            return None
        return str([default, *re.findall(rf"(?m)^\s*(?:{key})\s*=\s*([^\s#]+)", config)][-1])

    def _read_permits(self) -> dict[str, bool | None]:
        """The model does not parse advanced.config, which overrides rabbitmq.conf."""
        advanced = first_text(self.broker.get(_ADVANCED_CONFIG)) if self.broker else None
        if not self.broker or advanced is None or "permit_deprecated_features" in advanced:
            return dict.fromkeys(PERMIT_KEYS)
        values = {feature: self._get_config(re.escape(key)) for feature, key in PERMIT_KEYS.items()}
        return {
            feature: {"true": True, "false": False}.get(value or "")
            for feature, value in values.items()
            if value or is_hidden(self.broker, _CONFIG)
        }

    def _is_owned(self) -> bool:
        """Returns whether the stack is expected to declare everything in the vhost."""
        if self._get_config(r"(?:management\.)?load_definitions|definitions\.\S+"):
            return False
        if self.declaration and not self.declaration.is_declared:
            return False
        if self.broker:
            return self.is_created
        return self.declaration is not None and self.location.vhost != "/" and not is_retained(self.declaration)

    def _list_implied_names(self) -> list[str]:
        """Returns patterns for what shovels and super streams declare."""
        names = []
        for resource in self.resources:
            if resource.kind == "Shovel":
                names += [first_text(resource.get(f"spec.{field}")) for field in ("srcQueue", "destQueue")]
            elif resource.kind == "SuperStream":
                names += [f"{first_text(resource.get(path))}*" for path in ("metadata.name", "spec.name")]
        return list(filter(None, names))

    def _list_shovel_sources(self) -> set[str]:
        shovels = (resource for resource in self.resources if resource.kind == "Shovel")
        return {name for shovel in shovels if (name := first_text(shovel.get("spec.srcExchange")))}

    def _find_default_queue_type(self) -> str | None:
        own = first_text(self.declaration.get("spec.defaultQueueType")) if self.declaration else ""
        if own != "":
            return own
        return self._get_config("default_queue_type", CLASSIC) if self._is_owned() else None


def is_retained(resource: Resource) -> bool:
    """The ``Vhost`` component retains its vhost with a resource option, which the engine does not show to policies."""
    if resource.kind == "Vhost" and resource.is_in_vhost_component:
        return True
    return first_text(resource.get("spec.deletionPolicy")) in ("retain", None)


def list_plugins(broker: Resource) -> list[str] | None:
    return None if is_hidden(broker, PLUGINS) else list(map(str, as_sequence(broker.get(PLUGINS))))


def read_series(broker: Resource) -> Series | None:
    """Returns the series in the tag of ``spec.image``. The operator's default image, or an override, is unknown."""
    for container in as_sequence(known_or_none(broker.get(_CONTAINERS))):
        fields = as_mapping(known_or_none(container))
        if "image" in fields and first_text(fields.get("name")) == "rabbitmq":
            return None
    image = first_text(broker.get("spec.image")) or ""
    return rabbitmq_image_version(image)


def locate_broker(broker: Resource) -> tuple[str | None, str | None]:
    return first_text(broker.get("metadata.namespace"), "default"), first_text(broker.get("metadata.name"))


@lru_cache(maxsize=8)
def read_topologies(stack: Stack) -> Mapping[Location, DeclaredVhost]:
    """Returns the stack's vhosts. All rules share the result."""
    groups = defaultdict(list)
    for resource in (*stack.resources_of_kind(*DEFAULTS), *list_provider_resources(stack)):
        groups[locate(resource)].append(resource)
    brokers = {locate_broker(broker): broker for broker in stack.resources_of_kind(CLUSTER) if broker.is_declared}
    for patch in stack.find_patches(CLUSTER):
        brokers.pop(locate_broker(patch), None)
    unknown = [location for location in groups if None in location]
    has_patches = bool(stack.find_patches(*DEFAULTS))
    return {
        location: DeclaredVhost(
            location,
            resources,
            broker=None if None in location[:2] else brokers.get(location[:2]),
            may_have_more=has_patches or any(map(location.may_equal, unknown)),
        )
        for location, resources in groups.items()
    }
