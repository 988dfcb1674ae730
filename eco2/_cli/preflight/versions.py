"""Checks that the stack and its operators support the cluster's Kubernetes version."""

from collections.abc import Iterator

from eco2._cli.findings import Finding, ok_finding, warning_finding
from eco2._cli.manifests import find_operator_version, required_manifests
from eco2._cli.preflight.tools import read_server_version
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient
from eco2._project.stack_file import POSTGRES
from eco2._routing.versions import parse_version

KUBERNETES_OF_POSTGRES = {"1.30": ("1.34", "1.36"), "1.31": ("1.35", "1.37")}
"""The oldest and the newest Kubernetes that each release series of CloudNativePG supports."""

_OLDEST_KUBERNETES = "1.30"


def check_kubernetes(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Only warns, so that a stack on an unsupported version can still be updated."""
    subject = "kubernetes"
    version = read_server_version(cluster)
    text = f"Kubernetes is {version}."
    postgres = next((find_operator_version(found) for found in required_manifests(stack) if found.key == POSTGRES), "")
    for series, (oldest, newest) in KUBERNETES_OF_POSTGRES.items():
        is_supported = parse_version(oldest) <= parse_version(version) <= parse_version(newest)
        if not is_supported and postgres.startswith(f"{series}."):
            supported = f"CloudNativePG {series}, which the stack installs, supports only {oldest} to {newest}."
            yield warning_finding(subject, f"{text} {supported} Use a cluster with one of these versions.")
            return
    if parse_version(version) < parse_version(_OLDEST_KUBERNETES):
        yield warning_finding(subject, f"{text} The stack needs {_OLDEST_KUBERNETES} or later. Upgrade the cluster.")
    else:
        yield ok_finding(subject, text)
