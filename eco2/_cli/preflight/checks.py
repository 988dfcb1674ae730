"""Lists the preflight checks, and runs them."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace

from eco2._cli.findings import Finding, Severity, failed_finding, warning_finding
from eco2._cli.images import building
from eco2._cli.manifests import check_manifests
from eco2._cli.preflight import (
    autopilot,
    backups,
    dns,
    eks,
    encryption,
    memory,
    network,
    nodes,
    operators,
    prometheus,
    settings,
    tools,
    versions,
)
from eco2._cli.preflight.images import check_images, check_localhost, list_running_images
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, ClusterError, Forbidden
from eco2._project.declarations import BrokenProgram
from infra.library.engine.errors import SettingsError

Check = Callable[[Stack, ClusterClient], Iterable[Finding]]

CLUSTER_CHECKS: Mapping[str, Check] = {
    "kubernetes": versions.check_kubernetes,
    "rights": tools.check_rights,
    "aws": eks.check_eks,
    "storage": nodes.check_storage,
    "encryption": encryption.check_encryption,
    "data nodes": nodes.check_data_nodes,
    "high availability": settings.check_availability,
    "nodes": nodes.check_application_nodes,
    "memory": memory.check_memory,
    "autopilot": autopilot.check_autopilot,
    "rabbitmq operators": operators.check_rabbitmq,
    "broker": operators.check_existing_broker,
    "cloudnative-pg": operators.check_postgres,
    "prometheus": prometheus.check_prometheus,
    "add-ons": operators.check_add_ons,
    "namespaces": operators.check_namespaces,
    network.ENFORCEMENT: network.check_enforcement,
    "dns": dns.check_dns,
    "api server": network.check_api_server,
    "webhooks": network.check_webhooks,
    "services": network.check_called_services,
    "load balancer": network.check_load_balancer,
    "certificate": settings.check_certificate,
    "backups": backups.check_backup_role,
}
"""The checks by subject. A check comes after every check whose fix can change its result."""


def stack_architectures(stack: Stack, cluster: ClusterClient) -> set[str]:
    try:
        return nodes.node_architectures(stack, cluster) | stack.architectures
    except ClusterError:
        return set(stack.architectures)


def _check_images(stack: Stack, cluster: ClusterClient) -> Iterable[Finding]:
    architectures = stack_architectures(stack, cluster)
    # Without nodes the cluster may be unreachable, and each further read would wait for its timeout.
    running = list_running_images(stack, cluster) if architectures else set()
    local = building.find_loadable_cluster(stack, cluster, architectures)
    yield from check_images(stack, architectures, running, local)
    yield from check_localhost(stack, running)


STACK_CHECKS: Mapping[str, Check] = {
    "settings": lambda stack, _: settings.check_settings(stack),
    "secrets": lambda stack, _: settings.check_secrets(stack),
    "api": lambda stack, _: settings.check_api(stack),
    "production": lambda stack, _: settings.check_production(stack),
    "manifests": lambda stack, _: check_manifests(stack),
    "images": _check_images,
}


def check_all(stack: Stack, cluster: ClusterClient) -> list[Finding]:
    """Runs all checks without changing anything. An unreadable cluster produces a finding, not an exception."""
    context = tools.check_context(cluster)
    findings = [tools.check_python(stack), tools.check_pulumi(), *tools.check_program(stack), context]
    checks = {**CLUSTER_CHECKS, **STACK_CHECKS} if context.state is Severity.OK else STACK_CHECKS
    for subject, check in checks.items():
        findings += run_check(subject, check, stack, cluster)
    # An invalid setting makes several checks report the same finding, so remove duplicates.
    return list({finding.format_line(stack.name, "kubectl"): finding for finding in findings}.values())


def run_check(subject: str, check: Check, stack: Stack, cluster: ClusterClient) -> list[Finding]:
    try:
        return [_soften_guess(stack, finding) for finding in check(stack, cluster)]
    except SettingsError as error:
        return [failed_finding("settings", str(error))]
    except BrokenProgram:
        return [warning_finding(subject, "This is not checked, because the program fails offline.")]
    except Forbidden as error:
        return [warning_finding(subject, f"You lack the permission to run this check. {error}")]
    except ClusterError as error:
        return [failed_finding(subject, f"The check could not run. {error}")]


def _soften_guess(stack: Stack, finding: Finding) -> Finding:
    """A program that fails offline may not use this manifest or image, so its problem must not stop setup."""
    is_guess = stack.declarations.error and not stack.is_eco2 and finding.subject.endswith(("Image", "Manifest"))
    return replace(finding, state=Severity.WARNING) if is_guess and finding.state is Severity.FAILED else finding
