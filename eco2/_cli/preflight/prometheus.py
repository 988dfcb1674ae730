"""Checks that the stack's own Prometheus, or the cluster's, monitors the stack."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from eco2._cli.findings import Finding, failed_finding, ok_finding, warning_finding
from eco2._cli.manifests import required_manifest_keys
from eco2._cli.preflight import operators
from eco2._cli.preflight.operators import PROMETHEUSES
from eco2._cli.preflight.scraping import ANY_NAMESPACE, KINDS, Monitored, ScrapeCheck
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, Object, labels_of, name_of, namespace_of, namespaced_name
from eco2._engine.labels import Labels
from eco2._engine.state import metadata_of
from eco2._project.stack_file import PROMETHEUS
from infra.library.kubernetes.labels import PART_OF
from infra.library.monitoring.targets import OPERATOR

_SUBJECT = "prometheus"
_NAMESPACE, _RELEASE = "prometheusNamespace", "prometheusRelease"
_COMMON_LABELS = {"app.kubernetes.io/part-of": PART_OF, "app.kubernetes.io/managed-by": "pulumi"}


def check_prometheus(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    is_foreign = operators.is_foreign_crd(stack, cluster, PROMETHEUSES)
    installs = PROMETHEUS in required_manifest_keys(stack)
    if installs and is_foreign:
        yield operators.duplicate_operator_finding(
            stack, _SUBJECT, {"monitoringOperator": "false"}, "remove Monitoring"
        )
    elif installs:
        yield _check_own_prometheus(stack, cluster)
    elif operators.is_defined(cluster, PROMETHEUSES):
        yield from _check_cluster_prometheus(stack, cluster)
    elif stack.has_setting(_NAMESPACE) and (stack.is_eco2 or stack.is_chosen(_NAMESPACE)):
        text = "The stack declares monitors, and the cluster has no prometheus-operator. Install it."
        yield failed_finding(_SUBJECT, text)


def _check_own_prometheus(stack: Stack, cluster: ClusterClient) -> Finding:
    names = stack.list_object_names("Prometheus")
    if not names or not _list_deployed_objects(stack):
        return ok_finding(_SUBJECT, "The stack installs its own Prometheus.")
    if servers := [server for server in cluster.items(PROMETHEUSES) if namespaced_name(server) in names]:
        return _check_servers(stack, cluster, servers)
    command = f"pulumi up --refresh --stack {stack.name}"
    return warning_finding(_SUBJECT, f"The cluster lacks the stack's Prometheus {names[0]}.", command=command)


def _check_cluster_prometheus(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Prefers the servers in the stack's ``prometheusNamespace`` to those that select monitors in all namespaces."""
    servers = cluster.items(PROMETHEUSES)
    wide = [server for server in servers if server["spec"].get("serviceMonitorNamespaceSelector") == {}]
    named = [server for server in servers if namespace_of(server) == stack.get(_NAMESPACE)]
    preferred = named if stack.is_chosen(_NAMESPACE) else [server for server in named if server in wide]
    if candidates := preferred or wide or named:
        yield _check_servers(stack, cluster, candidates, suggests_settings=True)
    elif stack.has_setting(_NAMESPACE):
        text = (
            f"The namespace {stack.get(_NAMESPACE)} has no Prometheus, and no other one selects monitors in all "
            f"namespaces. Install one, or correct eco2:{_NAMESPACE}."
        )
        yield warning_finding(_SUBJECT, text)


def _check_servers(
    stack: Stack, cluster: ClusterClient, servers: Sequence[Object], *, suggests_settings: bool = False
) -> Finding:
    """One server must have both the rules and the targets. Returns the finding of the one that is closest to that."""
    results = []
    for server in servers:
        settings = _suggest_settings(stack, server) if suggests_settings else {}
        results.append((server, settings, _build_check(stack.with_settings(settings), cluster).list_problems(server)))
    server, settings, problems = min(results, key=lambda result: (len(result[2]), len(result[1])))
    title = f"The Prometheus {namespaced_name(server)}"
    # A program that uses the library declares no monitors without the setting. Its alerts would fire without metrics.
    if settings and (stack.has_setting(_NAMESPACE) or not problems):
        return warning_finding(_SUBJECT, f"{title} would not scrape the stack.", settings)
    if problems:
        text = f"{title} may miss the stack's alerts or metrics. {' '.join(problems)}"
        return warning_finding(_SUBJECT, text + _describe_next_step(stack))
    selects = "selects" if _list_deployed_objects(stack) else "will select"
    return ok_finding(_SUBJECT, f"{title} {selects} the stack's rules and monitors, and may discover their targets.")


def _describe_next_step(stack: Stack) -> str:
    if not (deployed := _list_deployed_objects(stack)):
        enable = "" if stack.has_setting(_NAMESPACE) else f" Then set eco2:{_NAMESPACE} to its namespace."
        return f"{enable} Doctor can check a narrower configuration only after the monitors are deployed."
    release = stack.get(_RELEASE)
    if stack.is_chosen(_RELEASE) and all(obj.labels.known.get("release") != release for obj in deployed):
        return f" Update the stack first, because its objects lack the label release={release} of eco2:{_RELEASE}."
    return ""


def _suggest_settings(stack: Stack, server: Object) -> dict[str, str]:
    required = [(server["spec"].get(f"{prefix}Selector") or {}).get("matchLabels", {}) for prefix in KINDS.values()]
    release = next((labels["release"] for labels in required if "release" in labels), None)
    suggested = {_NAMESPACE: namespace_of(server), _RELEASE: release}
    return {key: value for key, value in suggested.items() if value and value != stack.get(key)}


def _build_check(stack: Stack, cluster: ClusterClient) -> ScrapeCheck:
    """Before the objects exist, only their common labels are known, and they may be in any namespace."""
    labels = Labels(_COMMON_LABELS | {"release": stack.get(_RELEASE)}, is_complete=False)
    objects = _list_deployed_objects(stack) or [
        Monitored("ServiceMonitor", ANY_NAMESPACE, labels, [ANY_NAMESPACE]),
        Monitored("PrometheusRule", ANY_NAMESPACE, labels, []),
    ]
    # A program that uses the library may create its namespaces itself.
    future = Labels(_COMMON_LABELS if stack.is_eco2 else {}, is_complete=False)
    existing = {name_of(found): Labels(labels_of(found)) for found in cluster.items("namespaces")}
    namespaces = defaultdict(lambda: future, existing)
    return ScrapeCheck(cluster, objects, namespaces, operators.find_deployment(cluster, OPERATOR))


def _list_deployed_objects(stack: Stack) -> list[Monitored]:
    found = []
    for resource in stack.state.objects:
        kind = resource["type"].removeprefix("kubernetes:monitoring.coreos.com/v1:")
        if kind in KINDS:
            metadata = metadata_of(resource)
            selector = resource["outputs"].get("spec", {}).get("namespaceSelector", {})
            targets = [ANY_NAMESPACE] if selector.get("any") else selector.get("matchNames") or [metadata["namespace"]]
            labels = Labels(metadata.get("labels", {}))
            found.append(Monitored(kind, metadata["namespace"], labels, [] if kind == "PrometheusRule" else targets))
    return found
