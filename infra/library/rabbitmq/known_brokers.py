"""Finds the brokers that may have data, in a stack's state, in Kubernetes objects and among volumes."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from eco2._routing.versions import Version, rabbitmq_image_version

from ..engine.resource_types import BROKER, RABBITMQ_CLUSTER

RENDERED_VARIABLE = "ECO2_RENDERED_BROKERS"
"""The environment variable in which `eco2 render` passes the brokers of its last run, as a JSON list. It is ``null``
if the folder has no earlier run.
"""

_CLAIM = re.compile(r"persistence-(?P<broker>.+)-server-\d+")
"""Matches the name that the cluster operator gives a broker's volume claim."""

_Object = Mapping[str, Any]


@dataclass(frozen=True)
class KnownBroker:
    namespace: str
    name: str
    image: str = ""
    """Empty if nothing names the image, as for a volume without a broker."""

    @classmethod
    def from_object(cls, broker: _Object) -> "KnownBroker":
        """Reads a RabbitmqCluster. An encrypted value counts as missing."""
        metadata, spec = (broker.get(key) or {} for key in ("metadata", "spec"))
        values = (metadata.get("namespace"), metadata.get("name"), spec.get("image"))
        return cls(*(value if isinstance(value, str) else "" for value in values))

    @property
    def version(self) -> Version | None:
        return rabbitmq_image_version(self.image)

    def is_at(self, namespace: object, name: object) -> bool:
        """A namespace that is not a string is not known yet, so it matches any."""
        return self.name == name and (self.namespace == namespace or not isinstance(namespace, str))

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


def list_state_brokers(resources: Iterable[_Object]) -> list[KnownBroker]:
    """Reads the ``type`` and ``outputs`` of a state's resources.

    A refresh removes a deleted RabbitmqCluster from the state. Its component then still names the image of its volumes.
    """
    objects, components = [], []
    for resource in resources:
        outputs = resource.get("outputs") or {}
        if resource["type"] == RABBITMQ_CLUSTER:
            objects.append(KnownBroker.from_object(outputs))
        elif resource["type"] == BROKER and all(isinstance(outputs.get(key), str) for key in ("host", "image")):
            name, namespace, *_ = outputs["host"].split(".")
            components.append(KnownBroker(namespace, name, outputs["image"]))
    return _add_missing(objects, components)


def list_cluster_brokers(
    objects: Iterable[_Object], claims: Iterable[_Object], volumes: Iterable[_Object]
) -> list[KnownBroker]:
    """Returns the brokers that have a RabbitmqCluster, or that have left a PersistentVolume or its claim."""
    references = [*(claim["metadata"] for claim in claims), *(volume["spec"].get("claimRef", {}) for volume in volumes)]
    former = {
        KnownBroker(reference.get("namespace", ""), match["broker"])
        for reference in references
        if (match := _CLAIM.fullmatch(reference.get("name", "")))
    }
    return _add_missing(list(map(KnownBroker.from_object, objects)), former)


def _add_missing(brokers: list[KnownBroker], others: Iterable[KnownBroker]) -> list[KnownBroker]:
    addresses = set(map(str, brokers))
    return [*brokers, *(other for other in others if str(other) not in addresses)]
