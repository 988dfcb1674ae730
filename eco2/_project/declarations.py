"""Answers questions about a stack's resources, which come from its state or from a run of its program."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from eco2._base.errors import CliError
from eco2._project.stack_file import CLUSTER, POSTGRES, PROMETHEUS, TOPOLOGY, eco2_manifest_keys, qualify_setting_key
from infra.library.engine.resource_types import OPERATOR

DATABASE = "kubernetes:postgresql.cnpg.io/v1:Cluster"

DEFINITIONS = {
    CLUSTER: "rabbitmqclusters.rabbitmq.com",
    TOPOLOGY: "queues.rabbitmq.com",
    PROMETHEUS: "prometheuses.monitoring.coreos.com",
    POSTGRES: "clusters.postgresql.cnpg.io",
}
"""One CRD of each operator, by the setting of its manifest."""

Resource = Mapping[str, Any]
"""A resource in the format of `pulumi stack export`. An input that is unknown before an update is None."""


class BrokenProgram(CliError):
    """The program has failed, so its resources are unknown."""


@dataclass(frozen=True)
class Declarations:
    """The questions about resources raise ``BrokenProgram`` if the program has failed."""

    resources: tuple[Resource, ...] = ()
    is_eco2: bool = False
    """Whether the program loads the settings of Eco²'s own stack. They then tell which of its parts it declares."""
    error: str = ""
    """Why the run has stopped early. A correct program can also fail, because it gets placeholders."""
    is_invalid: bool = False
    """Whether the error is in the program's syntax, so that it would also fail in an update."""

    def list_objects(self, *kinds: str) -> list[Resource]:
        """Returns the Kubernetes objects of these kinds or types, or else all of them."""
        if self.error:
            raise BrokenProgram(self.error)
        objects = (resource for resource in self.resources if resource["type"].startswith("kubernetes:"))
        return [obj for obj in objects if not kinds or {obj["type"], obj["type"].rpartition(":")[2]} & {*kinds}]

    def list_manifest_keys(self, below: str = OPERATOR) -> list[str]:
        """Returns the settings of the manifests whose operators the stack installs below this type of component."""
        definitions = (found for found in self.list_objects("CustomResourceDefinition") if is_below(found, below))
        names = {read_input(definition, "metadata", "name") for definition in definitions}
        return [key for key, name in DEFINITIONS.items() if name in names]

    def require_valid_syntax(self) -> None:
        if self.is_invalid:
            raise BrokenProgram(self.error)

    def list_read_manifests(self, config: Mapping[str, object]) -> list[str]:
        """Returns the settings of all manifests that the program reads with these values, which have full keys.

        An empty checksum requests a manifest that the program reads only when an output is known. After an error, the
        program may read any of them.
        """
        if self.error:
            return list(DEFINITIONS)
        requested = [key for key in DEFINITIONS if config.get(qualify_setting_key(f"{key}Sha256")) == ""]
        of_eco2 = eco2_manifest_keys(lambda key: config.get(qualify_setting_key(key))) if self.is_eco2 else []
        return list(dict.fromkeys([*of_eco2, *self.list_manifest_keys(), *requested]))

    def list_autoscalers(self) -> set[str]:
        """Returns the kinds of autoscaling, as the settings of Eco²'s own stack name them."""
        kinds = {"hpa": "HorizontalPodAutoscaler", "keda": "ScaledObject"}
        return {name for name, kind in kinds.items() if self.list_objects(kind)}

    def runs_image(self, image: str) -> bool:
        """Returns whether a Kubernetes object names this image, with any tag or digest."""
        objects = [obj.get("inputs") for obj in self.list_objects()]
        return _strip_version(image) in map(_strip_version, _list_images(objects))


def is_below(resource: Resource, component: str) -> bool:
    """Returns whether one of the resource's ancestors has this type."""
    return f"{component}$" in resource.get("urn", "")


def read_input(resource: Resource, *path: str) -> Any:
    """Returns a nested input, or None if it is missing or unknown."""
    value = resource.get("inputs")
    for key in path:
        value = value.get(key) if isinstance(value, Mapping) else None
    return value


def count_replicas(resource: Resource) -> int:
    """Returns the number of a workload's pods, or 1 if it is unset or unknown."""
    replicas = read_input(resource, "spec", "instances" if resource["type"] == DATABASE else "replicas")
    return int(replicas) if isinstance(replicas, int | float) else 1


def _list_images(value: object) -> Iterator[str]:
    if isinstance(value, Mapping):
        yield from (image for key in ("image", "imageName") if isinstance(image := value.get(key), str))
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from _list_images(item)


def _strip_version(image: str) -> str:
    folder, slash, name = image.partition("@")[0].rpartition("/")
    return folder + slash + name.partition(":")[0]
