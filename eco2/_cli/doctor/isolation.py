"""Tests that the cluster enforces NetworkPolicies, with one connection that the stack's policies forbid."""

from collections.abc import Sequence

from eco2._cli.findings import Finding, failed_finding, ok_finding, quote_message, warning_finding
from eco2._cli.preflight.network import ENFORCEMENT
from eco2._engine.kubectl import ClusterClient, ClusterError, Object, is_ready, labels_of, name_of, namespace_of
from infra.library.kubernetes.flows import Pods
from infra.services import flows, scan

_CLIENT = flows.PODS["celery-beat"]
"""Every stack has this pod. It has Python, and may connect to the broker but not to scan-api."""
_REACHED, _BLOCKED = "status 200", "no connection"
_PROBE = f"""
import http.client, os, socket, sys

def probe():
    api = http.client.HTTPConnection(sys.argv[1], int(sys.argv[2]), timeout=3)
    try:
        api.connect()
    except (TimeoutError, ConnectionRefusedError):
        socket.create_connection((os.environ["RABBITMQ_HOST"], os.environ["RABBITMQ_PORT"]), 10).close()
        return {_BLOCKED!r}
    api.sock.settimeout(20)
    api.request("GET", "/livez")
    return f"status {{api.getresponse().status}}"

try:
    print(probe())
except (OSError, http.client.HTTPException) as error:
    print(repr(error))
"""
"""Network plugins drop or reject a forbidden connection. That counts only if the pod still reaches the broker.

A mesh's sidecar accepts every connection, so only scan-api's own answer proves that it was reached.
"""


class _Inconclusive(Exception):
    """The test proves neither that the connection is blocked nor that it is open."""


def check_isolation(cluster: ClusterClient, pods: Sequence[Object]) -> Finding:
    try:
        is_blocked = _is_blocked(cluster, _find_ready_pod(pods, _CLIENT), _find_ready_pod(pods, flows.API))
    except (_Inconclusive, ClusterError) as error:
        return warning_finding(ENFORCEMENT, f"Doctor cannot tell whether the cluster enforces NetworkPolicies. {error}")
    if is_blocked:
        return ok_finding(ENFORCEMENT, f"The cluster blocks a forbidden connection from {_CLIENT.name} to scan-api.")
    text = (
        f"A forbidden connection from {_CLIENT.name} to scan-api has succeeded, so other pods may be able to read and "
        "erase users' data without a token. Use a network plugin that enforces NetworkPolicies, and check that the "
        "stack's policies exist and that no other one allows this connection."
    )
    return failed_finding(ENFORCEMENT, text, command=f"kubectl -n {flows.API.namespace} get networkpolicies")


def _find_ready_pod(pods: Sequence[Object], wanted: Pods) -> Object:
    for pod in pods:
        if namespace_of(pod) == wanted.namespace and set(wanted.labels) <= labels_of(pod).items() and is_ready(pod):
            return pod
    raise _Inconclusive(f"No pod of {wanted.name} is ready.")


def _is_blocked(cluster: ClusterClient, client: Object, api: Object) -> bool:
    """Connects to the pod's own address, so that neither DNS nor a Service can cause the failure."""

    def probe_from(pod: Object) -> str:
        command = ("python", "-c", _PROBE, api["status"]["podIP"], str(scan.HTTP.number))
        return cluster.run("exec", f"--namespace={namespace_of(pod)}", name_of(pod), "--", *command).strip()

    result = probe_from(client)
    if result == _REACHED:
        return False
    if result != _BLOCKED:
        raise _Inconclusive(f"The test in {name_of(client)} ended with: {quote_message(result)}")
    if (result := probe_from(api)) != _REACHED:
        raise _Inconclusive(f"{name_of(api)} does not answer at its own address: {quote_message(result)}")
    return True
