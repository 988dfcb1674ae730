"""Stops an update that would delete a broker's object that a ``Vhost`` still uses.

The check runs when the program has ended, because only then is it known which resources the program has dropped. The
update's other changes are made by then, and the check does not know about ``--target`` or ``--exclude``.

It refuses an update only if the state shows that Pulumi will delete the resource. If anything is uncertain, it warns.
It needs to read the cluster and ``pulumi stack export``, and for a resource outside a ``Vhost``, Pulumi's checkpoints.

If only other resources use the object, this check misses the deletion, but a change report finds it.
"""

import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pulumi

from ..engine.errors import SettingsError, hide_secrets, warn_once
from ..engine.program import current_program
from ..engine.state import is_registered, saves_each_step
from ..kubernetes.live import LiveCluster
from .deployed import GUIDE, DeployedObject, DeployedTopology
from .identity import Identity


@dataclass(frozen=True)
class Usage:
    """The objects that one ``Vhost`` needs on the broker."""

    component: str
    cluster: LiveCluster | None
    needed: Sequence[Identity]
    """The objects that it declares, also as ``existing``, and where its dead letters and unroutable messages go.

    Dependents come before their dependencies.
    """


async def check_deletions(
    state: DeployedTopology, usages: Sequence[Usage], is_continued: Callable[[DeployedObject], bool]
) -> None:
    """Raises ``SettingsError``. ``is_continued`` tells whether a ``Vhost`` has taken over a resource."""
    dropped = [
        (usage, found)
        for usage in usages
        for identity in dict.fromkeys(usage.needed)
        for found in state.by_identity[identity]
        if not is_continued(found) and not await _is_kept(found)
    ]
    if not dropped:
        return
    # A resource with an alias has left the state under its former URN by now.
    current = await DeployedTopology.read()
    refused: dict[DeployedObject, str] = {}
    for usage, found in dropped:
        record = await state.read_options(found)
        if not current.may_contain(found) or record.get("retainOnDelete"):
            continue
        if not await state.is_on_cluster(found, usage.cluster):
            continue
        if not current.error and await _is_surely_deleted(found, record):
            refused.setdefault(found, usage.component)
        else:
            warn_once(hide_secrets(_describe_risk(usage.component, found), current_program().secrets))
    if refused:
        raise SettingsError(hide_secrets(_describe_refusal(refused), current_program().secrets))


async def _is_kept(found: DeployedObject) -> bool:
    return (
        found.manifest["spec"].get("deletionPolicy") == "retain"
        or found.declared.address in current_program().addresses
        or await is_registered(found.urn)
    )


async def _is_surely_deleted(found: DeployedObject, record: Mapping[str, Any]) -> bool:
    if not record or record.get("deletedWith"):
        return False
    if pulumi.runtime.is_dry_run():
        # A preview saves no aliases, and skips whatever the program declares in an ``apply`` of an unknown value.
        return found.is_from_vhost and await is_registered(record["parent"])
    return found.is_from_vhost or saves_each_step()


def _describe_risk(component: str, found: DeployedObject) -> str:
    return (
        f"The update may delete {found.identity} from the broker, although {component} still uses it. The program no "
        f"longer declares {found.urn}. Restore that resource, unless it is retained or has an alias. {GUIDE}"
    )


def _describe_refusal(refused: Mapping[DeployedObject, str]) -> str:
    names = ", ".join(sorted({str(found.identity) for found in refused}))
    users = " and ".join(sorted(set(refused.values())))
    return "\n".join(
        [
            f"The update would delete {names} from the broker, still in use by {users}. Restore the declaration that "
            "you have removed or changed to existing=True. Or make the stack forget it, which deletes nothing:",
            *(f"  pulumi state delete --force --target-dependents {shlex.quote(found.urn)}" for found in refused),
            f"Then keep the forgotten Kubernetes objects and their namespace. {GUIDE}",
        ]
    )
