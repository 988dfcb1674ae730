"""Rules for references between objects, where a wrong name, port or key would fail silently."""

import re
from typing import Any

from ..celery_apps import APP, celery_process
from ..resources import UNKNOWN, Part, Resource, Stack, as_mapping, has_unknown
from ..rule import Setting, Violations, is_named, rule
from ..workloads import AUTOSCALERS, Pods, find_service_pods, list_all_pods, pod_rule
from .clients import CONSUMES, CREDENTIALS, get_annotation_names, list_service_queues
from .queues import pattern_matches, queue_name

PORTS_OF_PROBES = tuple(
    f"{probe}.{action}.port"
    for probe in ("startupProbe", "livenessProbe", "readinessProbe")
    for action in ("httpGet", "tcpSocket")
)
QUEUES_ASKED_FOR = re.compile(r'\bqueue=~?"([^"]*)"')
"""Matches a ``queue`` label matcher in PromQL."""


def has_port(containers: list[Part], port: Any) -> bool:
    """Returns whether a container has a port with this name. A port number and unknown ports are accepted."""
    listed = [entry.get("name") for container in containers for entry in container.list_items("ports")]
    return not isinstance(port, str) or port in listed or has_unknown([part.get("ports") for part in containers])


@rule(remedy="Correct the Service's selector or targetPort", is_convention=True)
def require_pods_of_services(stack: Stack) -> Violations:
    """A Service leads to the pods of exactly one workload, and to a port that they have."""
    for service in stack.resources_of_kind("Service"):
        if not service.get("spec.selector"):
            continue
        found = find_service_pods(stack, service)
        if len(found) != 1:
            titles = " and ".join(pods.resource.title for pods in found) or "no pods"
            yield service.make_violation("spec.selector", "the labels of the pods of one workload", f"that of {titles}")
        elif not found[0].is_operated:
            for entry in service.list_items("spec.ports"):
                target = entry.get("targetPort", entry.get("port"))
                if not has_port(found[0].containers, target):
                    yield entry.make_violation("targetPort", f"a port of {found[0].resource.title}", target)


@pod_rule(remedy="Use a port number, or add the name to the container's ports")
def require_ports_of_probes(pods: Pods) -> Violations:
    """A probe uses a port that its container has: otherwise the pod never becomes ready."""
    for container in pods.containers:
        for path in PORTS_OF_PROBES:
            if not pods.is_operated and not has_port([container], container.get(path)):
                yield container.make_violation(path, f"a port of the container {container.get('name')}")


@rule(
    remedy="Declare it in the pods' namespace, or add it to the setting given in policies/<stack>.json",
    given=Setting([], "Secrets and ConfigMaps that are created outside the stack, as namespace/name"),
)
def require_secrets_of_pods(stack: Stack, given: list[str]) -> Violations:
    """The Secrets and ConfigMaps that pods need exist and have the right keys: otherwise no pod starts."""
    available = list_secret_and_config_keys(stack)
    for pods in list_all_pods(stack):
        namespace = pods.resource.namespace
        for kind, name, reference in pods.list_config_references():
            if name.value is UNKNOWN:
                continue
            key = reference.get("key")
            full_name = f"{namespace}/{name.value}".lstrip("/")
            if is_named(full_name, given) or reference.get("optional"):
                continue
            if (kind, full_name) not in available:
                yield name.make_violation("", f"a {kind} of the namespace {namespace}")
            elif key is not None and (keys := available[kind, full_name]) is not None and key not in keys:
                wanted = f"a key of the {kind} {name.value}, which has {', '.join(sorted(keys))}"
                yield reference.make_violation("key", wanted)


def list_secret_and_config_keys(stack: Stack) -> dict[tuple[str, str], set[str] | None]:
    """Returns the keys of each Secret and ConfigMap, by kind and full name. None means that they are not known yet."""
    available: dict[tuple[str, str], set[str] | None] = {}
    for resource in stack.resources_of_kind("Secret", "ConfigMap"):
        parts = [resource.get(field) for field in ("data", "binaryData", "stringData")]
        is_known = all(part is not UNKNOWN for part in parts)
        available[resource.kind, resource.full_name] = (
            {key for part in parts for key in as_mapping(part)} if is_known else None
        )
    for patch in stack.find_patches("Secret", "ConfigMap"):
        available[patch.kind, patch.full_name] = None
    # The Secrets that operators create from other objects.
    for user in stack.resources_of_kind("User"):
        available["Secret", f"{user.full_name}{CREDENTIALS}"] = {"username", "password"}
    for account in stack.resources_of_kind("KafkaUser"):
        available["Secret", account.full_name] = {"ca.crt", "user.crt", "user.key"}
    for brokers in stack.resources_of_kind("Kafka"):
        available["Secret", f"{brokers.full_name}-cluster-ca-cert"] = {"ca.crt"}
    for certificate in stack.resources_of_kind("Certificate"):
        available["Secret", f"{certificate.namespace}/{certificate.get('spec.secretName')}"] = None
    return available


@rule(remedy="Correct the autoscaler's scaleTargetRef or triggers, or remove the second autoscaler", is_convention=True)
def require_targets_of_autoscalers(stack: Stack) -> Violations:
    """Every autoscaler has a workload of its own, and counts only messages that this workload consumes."""
    taken: dict[Resource, str] = {}
    for scaler in stack.resources_of_kind(*AUTOSCALERS):
        target = scaler.get_part("spec.scaleTargetRef")
        kind = target.get("kind", "Deployment")
        full_name = f"{scaler.namespace}/{target.get('name')}"
        workload = next(
            (resource for resource in stack.resources_of_kind(kind) if resource.full_name == full_name), None
        )
        if workload is None:
            yield target.make_violation("name", f"a {kind} of the namespace {scaler.namespace}")
            continue
        if workload in taken:
            yield target.make_violation(
                "name", f"a target other than that of {taken[workload]}, which scales it already"
            )
        taken[workload] = scaler.title
        yield from _check_scaler_queues(stack, scaler, workload)


def _check_scaler_queues(stack: Stack, scaler: Resource, workload: Resource) -> Violations:
    """Requires KEDA's queue pattern to match exactly the queues that the workload consumes."""
    consumed = set(get_annotation_names(workload, CONSUMES))
    queues = list_service_queues(stack, workload)
    for trigger in scaler.list_items("spec.triggers"):
        pattern = trigger.get("metadata.queueName")
        counted = {queue for queue in queues if pattern_matches(pattern, queue)}
        if trigger.get("type") == "rabbitmq" and counted != consumed:
            wanted = f"a pattern for what {workload.title} consumes: {', '.join(sorted(consumed))}"
            yield trigger.make_violation("metadata.queueName", wanted)


@rule(remedy="Declare the queue, or remove it from the alert's expression", is_convention=True)
def require_queues_of_alerts(stack: Stack) -> Violations:
    """Alerts name only queues that exist: an alert on any other queue never fires."""
    queues = {queue_name(queue) for queue in stack.resources_of_kind("Queue")}
    for rules in stack.resources_of_kind("PrometheusRule"):
        for alert in rules.list_items("spec.groups[].rules"):
            # A PromQL string escapes each backslash.
            patterns = [found.replace("\\\\", "\\") for found in QUEUES_ASKED_FOR.findall(str(alert.get("expr")))]
            names = {name for pattern in patterns for name in ([pattern] if "(" in pattern else pattern.split("|"))}
            names = {name for name in names if re.sub(r"\\(\W)", r"\1", name) not in queues}
            if missing := [
                name for name in sorted(names) if not any(pattern_matches(f"^({name})$", queue) for queue in queues)
            ]:
                yield alert.make_violation("expr", "queues that are declared", f"about {', '.join(missing)}")


@rule(
    remedy="Use the same value in env, or change the setting shared in policies/<stack>.json",
    is_convention=True,
    shared=Setting(
        ["RABBITMQ_*", "REDIS_*", "POSTGRES_*", "STATE_*"],
        "patterns for variables that must have the same value everywhere",
    ),
)
def keep_settings_alike(stack: Stack, shared: list[str]) -> Violations:
    """Processes that share a service have the same settings for it."""
    first: dict[tuple[str, str], tuple[Any, str]] = {}
    for pods in list_all_pods(stack):
        if not pods.resource.is_eco2:
            continue
        # A Celery app shares nothing with other programs.
        app = f"{pods.resource.namespace}/{pods.labels[APP]}" if celery_process(pods.labels) else ""
        # An exporter's variables refer to the server in its own pod.
        programs = [container for container in pods.containers if container.get("name") != "metrics"]
        for entry in (entry for container in programs for entry in container.list_items("env")):
            name = str(entry.get("name"))
            value = entry.get("value")
            if value is None or has_unknown(value) or not is_named(name, shared):
                continue
            common, owner = first.setdefault((app, name), (value, pods.resource.title))
            if value != common:
                # The value may be confidential.
                yield entry.make_violation("value", f"that of {owner}: they share it", f"another {name}")
