"""Makes a stack's state agree with its cluster after an interrupted update or a manual change."""

from collections.abc import Iterable

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._engine.clusters import Clusters
from eco2._engine.history import INTERRUPTED
from eco2._engine.jobs import is_from_components, is_own_job, stop_job
from eco2._engine.kubectl import Object
from eco2._engine.pulumi import Pulumi
from eco2._engine.state import Resource, State, container_images, metadata_of
from infra.library.engine.resource_types import DEPLOYMENT, JOB
from infra.library.engine.rollback import UNRECORDED_VARIABLE
from infra.library.kubernetes.shared import SHARED

_WITHOUT_PROGRAM = ("--run-program=false", "--exec-kind=auto.inline")
"""Unless the program counts as inline, as in the Automation API, even a refresh installs its packages."""


def refresh(pulumi: Pulumi, urns: Iterable[str], *options: str) -> None:
    """Reads these resources into the state. With none, it only adds a history entry. Raises ``CliError``."""
    targets = [f"--target={urn}" for urn in sorted(urns) or ["**::pulumi:pulumi:Stack::**"]]
    outcome = pulumi.operate("refresh", "--yes", "--skip-preview", *_WITHOUT_PROGRAM, *targets, *options)
    if outcome.code:
        raise CliError(f"Pulumi could not refresh the stack's state:\n{outcome.last_lines}")


def recover(pulumi: Pulumi, clusters: Clusters, state: State) -> State:
    """Returns the corrected state. Raises ``StackLocked`` before any change if the update is still running."""
    workloads = clusters.fetch(filter(_is_compared, state.objects))
    changed = {resource["urn"] for resource, live in workloads if _has_changed(resource, live)}
    pending = {operation["resource"]["urn"] for operation in state.pending if operation["type"] != "creating"}
    if pending or _list_unrecorded_jobs(state):
        say("The last update has not finished. Reading its changes from the cluster ...")
        refresh(pulumi, changed | pending, f"--message={INTERRUPTED}")
    elif changed:
        say("Reading the changes that were made outside Pulumi ...")
        refresh(pulumi, changed)
    else:
        return state
    state = State.read(pulumi)
    # The next update cannot adopt a Job, because its pod is immutable.
    for job in _list_unrecorded_jobs(state):
        stop_job(clusters.of_provider(job["provider"]), metadata_of(job))
    return clear_pending_creations(pulumi, state, _list_unrecorded_jobs(state))


def with_adoption(pulumi: Pulumi, state: State) -> Pulumi:
    """Lets the components' ownership check accept the objects that a killed update was creating."""
    return pulumi.with_variables({UNRECORDED_VARIABLE: "\n".join(obj["urn"] for obj in state.unrecorded_objects)})


def clear_pending_creations(pulumi: Pulumi, state: State, deleted: Iterable[Resource] = ()) -> State:
    """Pulumi keeps these records until they are cleared. They stay while any of the resources is unaccounted for."""
    settled = {resource["urn"] for resource in (*state.objects, *deleted)}
    creations = {operation["resource"]["urn"] for operation in state.pending if operation["type"] == "creating"}
    if not creations or not creations <= settled:
        return state
    refresh(pulumi, (), "--clear-pending-creates")
    return State(state.resources)


def _list_unrecorded_jobs(state: State) -> list[Resource]:
    return [obj for obj in state.unrecorded_objects if is_own_job(obj["type"], metadata_of(obj))]


def _is_compared(resource: Resource) -> bool:
    """Another stack may have upgraded a shared operator. After a refresh, this stack would undo that."""
    return resource["type"] in (DEPLOYMENT, JOB) and SHARED not in metadata_of(resource).get("annotations", {})


def _has_changed(resource: Resource, live: Object | None) -> bool:
    """Of a workload that the program declares itself, only the images count."""
    if live is None:
        # A refresh would make the next update repeat a Job that has succeeded.
        return resource["type"] != JOB or bool(resource.get("initErrors"))
    if is_from_components(metadata_of(resource)):
        return any(metadata_of(resource).get(key) != live["metadata"].get(key) for key in ("uid", "generation"))
    return not container_images(resource["outputs"]).items() <= container_images(live).items()
