"""Reports Redis servers that cannot rewrite their append-only files. Such servers stay ready."""

import re
from collections.abc import Iterator

from eco2._cli.doctor.snapshot import ClusterSnapshot
from eco2._cli.findings import Finding, failed_finding, ok_finding, warning_finding
from eco2._engine.kubectl import (
    ClusterClient,
    ClusterError,
    Object,
    is_ready,
    labels_of,
    name_of,
    namespace_of,
    namespaced_name,
)
from infra.library.kubernetes.labels import PART_OF

_SUBJECT = "redis"
_SERVER_LABELS = {"app.kubernetes.io/part-of": PART_OF, "app.kubernetes.io/component": "redis"}
READ_PERSISTENCE = 'REDISCLI_AUTH=$(cat "$PASSWORD_FILE") exec redis-cli info persistence'
"""The password stays in the container, and out of the process list."""
_STATUS = re.compile(r"^aof_last_bgrewrite_status:(\w+)", re.MULTILINE)


def check_redis_rewrites(cluster: ClusterClient, snapshot: ClusterSnapshot) -> Iterator[Finding]:
    """Checks each ready server. The check of the pods reports the others."""
    for pod in snapshot.objects_of_kind("Pod"):
        if _SERVER_LABELS.items() <= labels_of(pod).items() and is_ready(pod):
            yield _check_server(cluster, pod)


def _check_server(cluster: ClusterClient, pod: Object) -> Finding:
    server = namespaced_name(pod)
    unknown = f"Doctor cannot tell whether {server} can rewrite its files."
    container = (f"--namespace={namespace_of(pod)}", name_of(pod), "--container=redis")
    try:
        status = _STATUS.search(cluster.run("exec", *container, "--", "sh", "-c", READ_PERSISTENCE))
    except ClusterError as error:
        return warning_finding(_SUBJECT, f"{unknown} {error}")
    if status is None:
        return warning_finding(_SUBJECT, f"{unknown} Redis did not report the status.")
    if status[1] == "ok":
        return ok_finding(_SUBJECT, f"{server} reports no failed rewrite of its files.")
    return failed_finding(
        _SUBJECT,
        f"{server} cannot rewrite its append-only file, so deleted data stays on its volume. If the volume is nearly "
        "full, enlarge it. See RedisRewriteFails in docs/runbooks.md.",
        command=f"kubectl -n {namespace_of(pod)} exec {name_of(pod)} -c redis -- df -h /data",
    )
