"""Keeps a stack from taking over an object that already exists.

Projects let the provider upsert objects, because stacks share operators, and because the provider cannot preview some
changes to an object that it has created without an upsert. The provider then no longer refuses an existing object, and
would later delete it with the stack. These checks refuse it instead.
"""

import os
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import pulumi

from .._rollback import UNRECORDED_VARIABLE
from ..checks import SettingsError
from ._live import UPSERT_VARIABLE, KubectlError, LiveCluster, Object
from ._shared import SHARED

OWNER = "eco2.dev/owner"
"""Names the stack that owns an object. Objects in a namespace of their own stack do not repeat it."""

_ADOPT = f"`{UPSERT_VARIABLE}=true pulumi up`"
_GUIDE = "See docs/how-to/several-stacks.md."
_USE_EXISTING = (
    "use the installed operator: pass install_operators=False to RabbitMQ or install_operator=False to PostgreSQL, "
    "or, in Eco²'s own stack, set eco2:rabbitmqOperators or eco2:postgresOperator to existing"
)
_AUTOMATIC_CONTENTS = {"configmap/kube-root-ca.crt", "configmap/istio-ca-root-cert"}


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

    def __str__(self) -> str:
        return f"{self.kind} {'/'.join(filter(None, (self.namespace, self.name)))}"

    async def fetch_live_metadata(self, cluster: LiveCluster) -> Object | None:
        group, _, version = self.api_version.rpartition("/")
        live = await cluster.get(f"{self.kind}.{version}.{group}", self.name, self.namespace)
        return live["metadata"] if live else None


def get_annotation(metadata: Mapping[str, Any], key: str) -> str:
    annotations = metadata.get("annotations")
    return str(annotations.get(key, "")) if isinstance(annotations, Mapping) else ""


async def check_creation(cluster: LiveCluster, declared: Declared, new_namespaces: set[str], urn: str = "") -> None:
    """Raises ``SettingsError`` unless the object is missing or may be adopted.

    ``new_namespaces`` collects the namespaces that this update creates, whose objects need no check.
    """
    if declared.namespace in new_namespaces:
        return
    try:
        if (live := await declared.fetch_live_metadata(cluster)) is None:
            if declared.kind == "Namespace":
                new_namespaces.add(declared.name)
        elif get_annotation(declared.metadata, SHARED):
            _check_shared(cluster, declared, live)
        else:
            await _check_exclusive(cluster, declared, live, urn)
    except KubectlError as error:
        # A preview changes nothing, and a provider without upserts refuses existing objects itself.
        if cluster.upserts and not pulumi.runtime.is_dry_run():
            raise SettingsError(f"Cannot check whether {declared} belongs to another stack: {error}.") from None


async def check_shared_update(cluster: LiveCluster, old: Declared, new: Declared) -> None:
    """Raises ``SettingsError`` if the update would undo another stack's upgrade of an operator."""
    try:
        installed = get_annotation(await new.fetch_live_metadata(cluster) or {}, SHARED)
    except KubectlError:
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
    is_namespace, owner = declared.kind == "Namespace", get_annotation(live, OWNER)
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
    if owner != current_stack_name():
        raise _conflict_error(declared, f"the stack {owner}" if owner else _describe_owner(live))
    raise SettingsError(
        f"{declared} already exists, and a stack named {owner} owns it. If you have renamed or moved a resource, give "
        "it an alias, or the update would delete the object. If the object is left from an interrupted update of this "
        f"stack, or was retained, adopt it with {_ADOPT}. {_GUIDE}"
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
    listing = ("get", "--output=name", f"--namespace={namespace['name']}")
    contents = await cluster.run_kubectl(*listing, "all,persistentvolumeclaims,configmaps")
    contents += await cluster.run_kubectl(*listing, "secrets", "--field-selector=type!=kubernetes.io/dockerconfigjson")
    return set(contents.split()) <= _AUTOMATIC_CONTENTS


def _describe_owner(live: Object) -> str:
    """Describes the owner of an object without the ``OWNER`` annotation."""
    if release := get_annotation(live, "meta.helm.sh/release-name"):
        return f"the Helm release {release}"
    if any(name.startswith("pulumi") for name in _list_field_managers(live)):
        return "another Pulumi stack"
    return f"someone else (written by {', '.join(_list_field_managers(live)) or 'an unknown tool'})"


def _list_field_managers(live: Object) -> list[str]:
    return sorted({entry.get("manager", "") for entry in live.get("managedFields", ())})


def _is_left_by_killed_update(urn: str, live: Object) -> bool:
    is_from_pulumi = any(name.startswith("pulumi") for name in _list_field_managers(live))
    return is_from_pulumi and urn in os.environ.get(UNRECORDED_VARIABLE, "").splitlines()


def _is_adopting() -> bool:
    """Whether the user has asked this update to adopt existing objects."""
    return os.environ.get(UPSERT_VARIABLE) == "true"
