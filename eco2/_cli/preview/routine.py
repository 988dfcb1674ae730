"""The changes that are known to be routine. Only these can get the verdict ``OK``.

A riskier section of the report overrules these rules, as for zero replicas or a variable named AUTH_REQUIRED.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass

from eco2._cli.preview import alerts, applications, labels, name_lists, workers
from eco2._cli.preview.applications import is_application
from eco2._cli.preview.differences import Difference, get_value_at_path, list_leaves
from eco2._cli.preview.names import Names
from eco2._cli.preview.raised_limits import raises_limit
from eco2._engine.events import Step
from eco2._routing.patterns import search

_WORKLOADS = "apps/* batch/* core/Pod"
_QUEUE = "rabbitmq.com/Queue"
_EXCHANGE = "rabbitmq.com/Exchange"
_POD_PATH = re.compile(r"^spec\.(jobTemplate\.spec\.)?template\.spec\.")
_SERVED_PORTS = Names(ports="pod.containers*.ports*")
"""A Service may send its traffic to these."""
_ONE_NAME = re.compile(r"\^(\w|-|\\\W)+\$")


def _always(step: Step, stack: list[Step]) -> bool:
    return True


def _binds_new_queue_or_exchange(binding: Step, stack: list[Step]) -> bool:
    """A key that is a new queue's name only routes messages that did not exist before."""
    destination = _EXCHANGE if get_value_at_path(binding.new, "spec.destinationType") == "exchange" else _QUEUE
    ends = [("source", _EXCHANGE), ("destination", destination)]
    return any(
        (get_value_at_path(binding.new, f"spec.{field}"), True) in _list_destinations(binding, stack, kind)
        for field, kind in ([*ends, ("routingKey", _QUEUE)] if _routes_by_key(binding, stack) else ends)
    )


def _routes_by_key(binding: Step, stack: list[Step]) -> bool:
    source = [get_value_at_path(binding.new, f"spec.{field}") for field in ("vhost", "source")]
    return any(
        get_value_at_path(other.new, "spec.type") in (None, "direct", "topic")
        for other in stack
        if other.kind == _EXCHANGE
        and [get_value_at_path(other.new, f"spec.{field}") for field in ("vhost", "name")] == source
    )


def _matches_only_new_objects(policy: Step, stack: list[Step]) -> bool:
    applies_to = str(get_value_at_path(policy.new, "spec.applyTo") or "all")
    kinds = {"all": (_QUEUE, _EXCHANGE), "exchanges": (_EXCHANGE,)}.get(applies_to, (_QUEUE,))
    try:
        pattern = re.compile(str(get_value_at_path(policy.new, "spec.pattern")))
    except re.error:
        return False
    # A wider pattern may also match the queues of clients or of other stacks.
    if not (policy.is_from_library or _ONE_NAME.fullmatch(pattern.pattern)):
        return False
    destinations = _list_destinations(policy, stack, *kinds)
    return {is_new for name, is_new in destinations if search(pattern, name) is not False} == {True}


def _list_destinations(step: Step, stack: list[Step], *kinds: str) -> list[tuple[str, bool]]:
    """Returns the names of the queues or exchanges in the step's vhost, each with whether it is new."""
    vhost = get_value_at_path(step.new, "spec.vhost")
    return [
        (str(get_value_at_path(other.new, "spec.name")), other.operation == "create")
        for other in stack
        if other.kind in kinds and get_value_at_path(other.new, "spec.vhost") == vhost
    ]


def _follows_workers(policy: Step, stack: list[Step]) -> bool:
    """A ``CeleryApp`` derives the value from its workers' queues, prefetch and longest task."""
    return workers.CELERY_APP in policy.parent_types


def _is_in_own_namespace(step: Step, stack: list[Step]) -> bool:
    """Another namespace may have pods that this stack does not know."""
    namespaces = (other.metadata.get("name") for other in stack if other.kind == "core/Namespace")
    return step.metadata.get("namespace") in namespaces


@dataclass(frozen=True)
class _Row:
    kinds: str
    changes: str
    """Patterns for the fields that may change, and ``new`` if the resource may be created."""
    condition: Callable[[Step, list[Step]], bool] = _always


_ROUTINE = (
    _Row(_WORKLOADS, "new pod.tolerations*", applications.avoids_dedicated_nodes),
    _Row(_WORKLOADS, "pod.containers* pod.initContainers* pod.volumes* pod.imagePullSecrets*", is_application),
    _Row(_WORKLOADS, "pod.affinity* pod.nodeSelector* pod.topologySpread* pod.dnsConfig* pod.*Seconds", is_application),
    _Row("apps/*", "spec.replicas spec.*trategy.rollingUpdate* spec.*Seconds spec.*Limit", is_application),
    _Row("batch/*", "metadata.name spec.schedule spec.timeZone spec.concurrencyPolicy", is_application),
    _Row("batch/*", "spec.*Limit spec.*Seconds* spec.*parallelism spec.*completions pod.restartPolicy", is_application),
    _Row("core/ConfigMap core/Secret", "new data* stringData* binaryData*", applications.configures_applications),
    _Row("policy/PodDisruptionBudget", "new spec.m*vailable", applications.lets_applications_drain),
    _Row("autoscaling/* keda.sh/ScaledObject", "new spec.*", applications.scales_application),
    _Row("docker-build:index:Image docker:index/image:Image", "*"),
    _Row("aws:lambda/function:Function", "code sourceCodeHash s3Key imageUri environment* memorySize timeout"),
    _Row("core/Namespace core/PersistentVolumeClaim core/Service core/ServiceAccount random:*", "new"),
    _Row("networking.k8s.io/NetworkPolicy", "new", _is_in_own_namespace),
    _Row(f"{_QUEUE} {_EXCHANGE} rabbitmq.com/Vhost", "new"),
    _Row("rabbitmq.com/Binding", "new", _binds_new_queue_or_exchange),
    _Row("rabbitmq.com/Policy", "new", _matches_only_new_objects),
    _Row("rabbitmq.com/Policy", "spec.definition.consumer-timeout", _follows_workers),
    _Row("monitoring.coreos.com/PrometheusRule", "new spec.groups spec.groups*.rules*"),
    _Row("monitoring.coreos.com/*Monitor", "new spec.*ndpoints*.interval spec.*ndpoints*.scrapeTimeout"),
    _Row("monitoring.coreos.com/Prometheus monitoring.coreos.com/Alertmanager", "spec.resources* spec.retention"),
    _Row("postgresql.cnpg.io/Cluster aws:rds/*", "spec.backup.retentionPolicy backupRetentionPeriod"),
)
"""``pod`` stands for the ``spec`` of a pod template. The module ``labels`` adds the labels of all kinds.

The tables of risks take precedence. They have a container's ``securityContext`` and an alert's severity, for example.
"""


def is_routine_creation(step: Step, stack: list[Step]) -> bool:
    return step.operation == "create" and _is_listed(step, stack, "new")


def is_routine_update(step: Step, change: Difference, stack: list[Step]) -> bool:
    if any(leaf.old is not None and _POD_PATH.sub("pod.", leaf.path) in _SERVED_PORTS for leaf in list_leaves(change)):
        return False
    if alerts.adds_declaration(step, change) or name_lists.relabeling_follows_stack(step, change, stack):
        return True
    if raises_limit(step, change):
        return True
    return _is_listed(step, stack, change.path) or all(
        _is_listed(step, stack, leaf.path) or labels.is_descriptive(step, leaf, stack) for leaf in list_leaves(change)
    )


def _is_listed(step: Step, stack: list[Step], change: str) -> bool:
    """A patch changes an object of which the stack knows too little."""
    name = _POD_PATH.sub("pod.", change)
    return not step.type.endswith("Patch") and any(
        step.kind in Names(kinds=row.kinds) and name in Names(changes=row.changes) and row.condition(step, stack)
        for row in _ROUTINE
    )
