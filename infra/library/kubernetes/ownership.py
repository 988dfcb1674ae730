"""Keeps a stack from taking over an object that already exists.

Projects let the provider upsert objects, because stacks share operators, and because the provider cannot preview some
changes to an object that it has created without an upsert. The provider then no longer refuses an existing object, and
would later delete it with the stack. These checks refuse it instead.

If the checks cannot read the cluster, they warn. An update with upserts then creates no object that may hold data: no
Namespace, Secret, volume, StatefulSet, CRD or custom resource.
"""

import asyncio
import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import grpc
import pulumi

from ..engine.errors import SettingsError
from ..engine.program import has_engine
from ..engine.rollback import UNRECORDED_VARIABLE
from ..engine.state import decode_outputs, read_state
from .api import ClusterReadError, Object
from .labels import PART_OF
from .live import UPSERT_VARIABLE, LiveCluster
from .shared import SHARED

OWNER = "eco2.dev/owner"
"""Names the stack that owns an object. Objects in a namespace of their own stack do not repeat it."""

_ADOPT = f"`{UPSERT_VARIABLE}=true pulumi up`"
_GUIDE = "See docs/how-to/several-stacks.md."
_USE_EXISTING = (
    "use the installed operator: pass install_operators=False to RabbitMQ or install_operator=False to PostgreSQL, "
    "or, in Eco²'s own stack, set eco2:rabbitmqOperators or eco2:postgresOperator to existing"
)
_AUTOMATIC_CONFIG_MAPS = ("kube-root-ca.crt", "istio-ca-root-cert")
_CONTENTS = {
    "configmaps": ",".join(f"metadata.name!={name}" for name in _AUTOMATIC_CONFIG_MAPS),
    "secrets": "type!=kubernetes.io/dockerconfigjson",
    **dict.fromkeys(("pods", "services", "persistentvolumeclaims", "replicationcontrollers"), ""),
    **dict.fromkeys(("deployments.v1.apps", "statefulsets.v1.apps", "daemonsets.v1.apps", "replicasets.v1.apps"), ""),
    **dict.fromkeys(("jobs.v1.batch", "cronjobs.v1.batch"), ""),
    **dict.fromkeys(("rabbitmqclusters.rabbitmq.com", "queues.rabbitmq.com"), ""),
}
"""The resources that show that a namespace is in use, each with its field selector."""
_DATA_KINDS = (
    "Namespace",
    "Secret",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "StatefulSet",
    "CustomResourceDefinition",
)


def current_stack_name() -> str:
    return f"{pulumi.get_project()}/{pulumi.get_stack()}"


@dataclass(frozen=True)
class Declared:
    """An object as the program declares it."""

    api_version: str
    kind: str
    metadata: Mapping[str, Any]

    @property
    def name(self) -> str:
        return str(self.metadata["name"])

    @property
    def namespace(self) -> str:
        return str(self.metadata.get("namespace", ""))

    @property
    def address(self) -> tuple[str, str, str]:
        return self.kind, self.namespace, self.name

    @property
    def may_hold_data(self) -> bool:
        """Any custom resource may, because its operator can delete data with it."""
        group = self.api_version.rpartition("/")[0]
        return self.kind in _DATA_KINDS or ("." in group and not group.endswith(".k8s.io"))

    @property
    def is_from_component(self) -> bool:
        labels = self.metadata.get("labels")
        return isinstance(labels, Mapping) and labels.get("app.kubernetes.io/part-of") == PART_OF

    def __str__(self) -> str:
        return f"{self.kind} {'/'.join(filter(None, (self.namespace, self.name)))}"

    async def fetch_live(self, cluster: LiveCluster) -> Object | None:
        group, _, version = self.api_version.rpartition("/")
        return await cluster.get(f"{self.kind}.{version}.{group}", self.name, self.namespace)

    async def fetch_live_metadata(self, cluster: LiveCluster) -> Object | None:
        live = await self.fetch_live(cluster)
        return live["metadata"] if live else None


def get_annotation(metadata: Mapping[str, Any], key: str) -> str:
    annotations = metadata.get("annotations")
    return str(annotations.get(key, "")) if isinstance(annotations, Mapping) else ""


@dataclass
class Creations:
    """What the checks of one provider's new objects have found so far."""

    new_namespaces: set[str] = field(default_factory=set)
    """The namespaces that this update creates. Their objects need no check."""
    has_warned: bool = False


async def check_creation(cluster: LiveCluster, declared: Declared, creations: Creations, urn: str = "") -> None:
    """Raises ``SettingsError`` unless the object is missing or may be adopted."""
    if declared.namespace in creations.new_namespaces:
        return
    try:
        if (live := await declared.fetch_live_metadata(cluster)) is None:
            if declared.kind == "Namespace":
                creations.new_namespaces.add(declared.name)
        elif get_annotation(declared.metadata, SHARED):
            _check_shared(cluster, declared, live)
        else:
            await _check_exclusive(cluster, declared, live, urn)
    except ClusterReadError as error:
        # A provider without upserts refuses existing objects itself.
        if cluster.upserts:
            _report_unchecked(declared, error, creations)


def _report_unchecked(declared: Declared, error: ClusterReadError, creations: Creations) -> None:
    message = (
        f"Cannot check whether {declared} belongs to another stack: {error}. Until the cluster is readable, an update "
        f"creates no object that may hold data, and checks no others. {_GUIDE}"
    )
    if declared.may_hold_data and not pulumi.runtime.is_dry_run():
        raise SettingsError(message) from None
    if not creations.has_warned:
        creations.has_warned = True
        pulumi.log.warn(message)


async def check_shared_update(cluster: LiveCluster, old: Declared, new: Declared) -> None:
    """Raises ``SettingsError`` if the update would undo another stack's upgrade of an operator."""
    try:
        installed = get_annotation(await new.fetch_live_metadata(cluster) or {}, SHARED)
    except ClusterReadError as error:
        pulumi.log.warn(f"Cannot check whether another stack has upgraded {new}: {error}.")
        return
    if (
        installed not in ("", get_annotation(old.metadata, SHARED), get_annotation(new.metadata, SHARED))
        and not _is_adopting()
    ):
        raise _release_conflict_error(new, installed)


def _check_shared(cluster: LiveCluster, declared: Declared, live: Object) -> None:
    installed = get_annotation(live, SHARED)
    if _is_adopting():
        return
    if not installed:
        raise SettingsError(
            f"{declared} belongs to {_describe_owner(live)}, which could delete it. If that is a stack of an earlier "
            f"Eco² release, update it first. Otherwise, {_USE_EXISTING}. {_GUIDE}"
        )
    if installed != get_annotation(declared.metadata, SHARED):
        raise _release_conflict_error(declared, installed)
    _require_upserts(cluster, declared)


def _release_conflict_error(declared: Declared, installed: str) -> SettingsError:
    return SettingsError(
        f"{declared} is shared by all stacks of the cluster. It is part of {installed}, and this stack would replace "
        f"that with {get_annotation(declared.metadata, SHARED)}. Give this stack the installed release's manifest, or "
        f"{_USE_EXISTING}. To replace it for all stacks, run {_ADOPT}. {_GUIDE}"
    )


async def _check_exclusive(cluster: LiveCluster, declared: Declared, live: Object, urn: str) -> None:
    is_namespace = declared.kind == "Namespace"
    owner = get_annotation(live, OWNER)
    if owner not in ("", current_stack_name()):
        raise _conflict_error(declared, f"the stack {owner}")
    # In a preview, an object that the update would first delete and then create again still exists.
    if _is_adopting() or (pulumi.runtime.is_dry_run() and not is_namespace):
        return
    if is_namespace and await _has_only_pull_secrets(cluster, live):
        _require_upserts(cluster, declared)
        return
    if not owner and declared.namespace:
        owner = get_annotation((await cluster.get("namespace", declared.namespace) or {}).get("metadata", {}), OWNER)
    if owner in ("", current_stack_name()) and cluster.upserts and _is_left_by_killed_update(urn, live):
        return
    if not (declared.may_hold_data or declared.is_from_component or _is_from_pulumi(live)):
        raise SettingsError(
            f"{declared} belongs to {_describe_owner(live)}. Choose another name, or change the object with a "
            f"{declared.kind}Patch. To overwrite it, and later delete it with this stack, run {_ADOPT}. {_GUIDE}"
        )
    if owner != current_stack_name():
        raise _conflict_error(declared, f"the stack {owner}" if owner else _describe_owner(live))
    advice = await _advise_on_own_object(declared, live)
    raise SettingsError(f"{declared} already exists, and a stack named {owner} owns it. {advice} {_GUIDE}")


async def _advise_on_own_object(declared: Declared, live: Object) -> str:
    """Recommends adoption only if the state lacks the object. Pulumi would delete it with its former resource."""
    alias = "If you have renamed or moved a resource, give it an alias, or the update would delete the object."
    try:
        state = await read_state() if has_engine() else {}
    except grpc.RpcError as error:
        return f"{alias} Cannot read the state to check that: {error.details()}."
    for urn, resource in state.items():
        is_same_kind = resource["type"].startswith("kubernetes:") and resource["type"].endswith(f":{declared.kind}")
        if is_same_kind and decode_outputs(resource).get("metadata", {}).get("uid") == live["uid"]:
            return f"This stack has it as {urn}. {alias} If the program declares it twice, remove the new declaration."
    return (
        f"If the object is left from an interrupted update of this stack, or was retained, adopt it with {_ADOPT}, in "
        "an update that renames and moves nothing. If it belongs to a stack of the same name in another backend or "
        "organization, do not adopt it: choose other names or namespaces."
    )


def _conflict_error(declared: Declared, owner: str) -> SettingsError:
    return SettingsError(
        f"{declared} belongs to {owner}, so the stack {current_stack_name()} cannot create it. "
        "Give this stack's components other names or namespaces, or use another cluster. "
        f"Eco²'s own stack can run only once per cluster. {_GUIDE}"
    )


def _require_upserts(cluster: LiveCluster, declared: Declared) -> None:
    if not cluster.upserts:
        raise SettingsError(
            f"{declared} already exists. To use it, run `pulumi config set kubernetes:upsertExistingObjects true`, "
            f"or pass upsert_existing_objects=True to your own provider. {_GUIDE}"
        )


async def _has_only_pull_secrets(cluster: LiveCluster, namespace: Object) -> bool:
    """Whether someone has prepared the namespace with kubectl, so that the first pods can pull their images."""
    if get_annotation(namespace, OWNER) or not all(
        name.startswith("kubectl") for name in _list_field_managers(namespace) or [""]
    ):
        return False
    listings = (cluster.list_objects(resource, namespace["name"], fields) for resource, fields in _CONTENTS.items())
    return not any(await asyncio.gather(*listings))


def _describe_owner(live: Object) -> str:
    """Describes the owner of an object without the ``OWNER`` annotation."""
    if release := get_annotation(live, "meta.helm.sh/release-name"):
        return f"the Helm release {release}"
    if _is_from_pulumi(live):
        return "another Pulumi stack"
    return f"someone else (written by {', '.join(_list_field_managers(live)) or 'an unknown tool'})"


def _list_field_managers(live: Object) -> list[str]:
    return sorted({entry.get("manager", "") for entry in live.get("managedFields", ())})


def _is_from_pulumi(live: Object) -> bool:
    return any(name.startswith("pulumi") for name in _list_field_managers(live))


def _is_left_by_killed_update(urn: str, live: Object) -> bool:
    return _is_from_pulumi(live) and urn in os.environ.get(UNRECORDED_VARIABLE, "").splitlines()


def may_adopt_objects() -> bool:
    """Whether ``check_creation`` lets this update take over objects of the stack that its state lacks."""
    return _is_adopting() or bool(os.environ.get(UNRECORDED_VARIABLE))


def _is_adopting() -> bool:
    """Whether the user has asked this update to adopt existing objects."""
    return os.environ.get(UPSERT_VARIABLE) == "true"
