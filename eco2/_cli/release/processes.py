"""Selects a stack's processes by the names that a user would type."""

from collections.abc import Sequence

from eco2._base.errors import CliError
from eco2._cli.stack import Stack
from eco2._cli.target import format_command
from eco2._engine.kubectl import ClusterClient, Object, labels_of, name_of, namespace_of


def read_workloads(stack: Stack, cluster: ClusterClient, *kinds: str) -> list[Object]:
    """Returns the stack's live objects of these kinds. Raises ``CliError`` if there are none."""
    paths = {path for kind in kinds for path in stack.list_object_names(kind)}
    workloads = [
        workload
        for namespace in sorted({path.partition("/")[0] for path in paths})
        for workload in cluster.items(",".join(kinds).lower(), namespace)
        if f"{namespace}/{name_of(workload)}" in paths
    ]
    if not workloads:
        raise CliError(f"The stack {stack.name} has no processes. Run: {format_command('deploy', stack)}")
    return workloads


def app_of(workload: Object) -> str:
    return labels_of(workload).get("app.kubernetes.io/name", "")


def select_processes(workloads: Sequence[Object], name: str) -> list[Object]:
    """Accepts shop-worker-default, worker-default, worker, shop, and NAMESPACE/NAME. Raises ``CliError``."""

    def names(workload: Object) -> tuple[str, ...]:
        full = name_of(workload)
        return full, full.removeprefix(f"{app_of(workload)}-"), f"{namespace_of(workload)}/{full}"

    exact = [workload for workload in workloads if name in names(workload)]
    group = [workload for workload in workloads if any(own.startswith(f"{name}-") for own in names(workload))]
    if not exact and not group:
        raise CliError(f"There is no process {name!r}. Choose from: {', '.join(sorted(map(name_of, workloads)))}.")
    return exact or group
