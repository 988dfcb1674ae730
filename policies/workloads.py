"""A common view of the pods of every kind of workload, and label selectors."""

from collections.abc import Callable, Iterator, Mapping
from functools import wraps
from itertools import starmap
from typing import Any

from .operators import BROKER_POD, POD_SPECS, STRIMZI_TEMPLATES, list_pod_templates
from .resources import UNKNOWN, Part, Resource, Stack, as_mapping, as_sequence, get_value_at_path, has_unknown
from .rule import Rule, Violations, rule

CLUSTER = "RabbitmqCluster"
PROMETHEUS = "Prometheus"
ALERTMANAGER = "Alertmanager"
POSTGRES = "Cluster.postgresql.cnpg.io"
MONITORING = (PROMETHEUS, ALERTMANAGER)
OPERATED = (CLUSTER, POSTGRES, *MONITORING)
"""The kinds whose pods an operator creates. The rules cannot see what the operator adds."""
ENDING = ("Job", "CronJob")
"""The kinds whose pods run to completion and serve no clients."""

PODS = {
    **dict.fromkeys(
        ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "ReplicationController", "Job"),
        ("spec.template.spec", "spec.template.metadata.labels"),
    ),
    "CronJob": ("spec.jobTemplate.spec.template.spec", "spec.jobTemplate.spec.template.metadata.labels"),
    "Pod": ("spec", "metadata.labels"),
    CLUSTER: (BROKER_POD, ""),
    POSTGRES: ("spec", ""),
    **dict.fromkeys(MONITORING, ("spec", "spec.podMetadata.labels")),
}
"""Where a resource holds the ``spec`` of its pods, and their labels."""
WORKLOADS = tuple(PODS)
WITH_PODS = tuple({**PODS, **POD_SPECS, **STRIMZI_TEMPLATES})
"""The workloads, and the custom resources of which the rules see only a pod template."""

BROKER_METRICS = {"name": "prometheus", "containerPort": 15692}
"""The brokers' metrics port, as the cluster operator names it. https://www.rabbitmq.com/docs/networking#ports"""
PORTS = {ALERTMANAGER: {"web": 9093}, POSTGRES: {"postgresql": 5432, "metrics": 9187}}
"""The ports that the other operators add, by name."""
POD_NAME = "statefulset.kubernetes.io/pod-name"
ROLE = "cnpg.io/instanceRole"

AUTOSCALERS = {"HorizontalPodAutoscaler": ("spec.maxReplicas", 1), "ScaledObject": ("spec.maxReplicaCount", 100)}
"""Where each kind of autoscaler holds its maximum, and the default."""

REFERENCES = (
    ("Secret", "env", "valueFrom.secretKeyRef", "name"),
    ("ConfigMap", "env", "valueFrom.configMapKeyRef", "name"),
    ("Secret", "volumes", "secret", "secretName"),
    ("ConfigMap", "volumes", "configMap", "name"),
)
"""How pods refer to a Secret or ConfigMap: the kind, the list, the reference in each item, and its name field."""


class Pods(Part):
    """The pod ``spec`` of one resource, as far as the resource declares it."""

    def __init__(self, workload: Resource) -> None:
        path, labels = PODS[workload.kind]
        super().__init__(workload, path, workload.get(path))
        self.labels = as_mapping(workload.get(labels))
        self.init_containers = self.list_items("initContainers")
        self.running = self.list_items("containers")
        if workload.kind == CLUSTER:
            # The labels are the operator's own.
            self.labels = {"app.kubernetes.io/name": workload.object_name, "app.kubernetes.io/component": "rabbitmq"}
            self.init_containers = [self._with_operator_fields(container) for container in self.init_containers]
            self.running = [self._with_operator_fields(container, ports=[BROKER_METRICS]) for container in self.running]
        elif workload.kind == POSTGRES:
            self.labels = {"cnpg.io/cluster": workload.object_name, "cnpg.io/podRole": "instance"}
            self._set_single_container(name="postgres", securityContext=self._postgres_security_context())
        elif workload.kind in MONITORING:
            self._set_single_container(name=workload.kind.lower())

    def _set_single_container(self, **known: Any) -> None:
        """Sets the only container, for a resource that describes it in its ``spec`` instead of a list."""
        ports = [{"name": name, "containerPort": port} for name, port in PORTS.get(self.resource.kind, {}).items()]
        self.init_containers = []
        self.running = [self._with_operator_fields(Part(self.resource, "spec", {}), ports=ports, **known)]

    def _postgres_security_context(self) -> dict[str, Any]:
        """CloudNativePG fills in each field that the Cluster leaves out."""
        filled_in = {
            "runAsNonRoot": True,
            "runAsUser": self.get("postgresUID"),
            "seccompProfile": self.get("seccompProfile", {"type": "RuntimeDefault"}),
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
        }
        return {**filled_in, **as_mapping(self.get("securityContext"))}

    def _with_operator_fields(self, container: Part, **known: Any) -> Part:
        """Adds the image and resources that the operator copies from its custom resource."""
        own = {key: self.resource.get(f"spec.{key}") for key in ("image", "resources")}
        return Part(self.resource, container.path, {**own, **known, **as_mapping(container.value)})

    @property
    def containers(self) -> list[Part]:
        return [*self.init_containers, *self.running]

    @property
    def is_operated(self) -> bool:
        return self.resource.kind in OPERATED

    @property
    def has_default_resources(self) -> bool:
        """Whether the CRD sets the requests and limits. A broker gets 2Gi of memory for both."""
        return self.resource.kind == CLUSTER and self.resource.get("spec.resources") is None

    @property
    def replicas(self) -> Any:
        """None when an autoscaler decides."""
        return self.resource.get("spec.instances" if self.resource.kind == POSTGRES else "spec.replicas")

    @property
    def operated_service(self) -> str:
        """The full name of the Service that an operator makes for clients. Empty if there is no operator."""
        suffix = "-rw" if self.resource.kind == POSTGRES else ""
        return f"{self.resource.full_name}{suffix}" if self.is_operated else ""

    def has_pod(self, name: str) -> bool:
        """Returns whether a pod has this name. Only a StatefulSet has predictable pod names."""
        count = self.replicas or 1
        own = (f"{self.resource.object_name}-{number}" for number in range(count))
        return self.resource.kind == "StatefulSet" and name in own

    def is_selected_by(self, selector: Any) -> bool:
        return selector_matches(selector, self.labels)

    def list_config_references(self) -> Iterator[tuple[str, Part, Part]]:
        """The Secrets and ConfigMaps that the pods need: kind, name, and the whole reference."""
        for kind, items, reference, name in REFERENCES:
            for holder in (self,) if items == "volumes" else self.containers:
                for item in holder.list_items(items):
                    if item.get(reference):
                        yield kind, item.get_part(f"{reference}.{name}"), item.get_part(reference)


class PodTemplate(Pods):
    """The fields that a custom resource sets for the pods of its operator."""

    def __init__(self, pod: Part, containers: list[Part]) -> None:
        Part.__init__(self, pod.resource, pod.path, pod.value)
        self.labels = {}
        self.init_containers = []
        # The fields of the pod also apply to the operator's own container.
        self.running = containers or [pod.get_part("containers[0]")]

    @property
    def is_operated(self) -> bool:
        """KEDA runs a ScaledJob's template as it is."""
        return self.resource.kind != "ScaledJob"


def pod_rule(*, remedy: str, **options: Any) -> Callable[[Callable[..., Violations]], Rule]:
    """Declares a rule that checks the pods of each workload and custom resource. It takes the options of ``rule``."""

    def make_rule(check: Callable[..., Violations]) -> Rule:
        @wraps(check)
        def check_workload(workload: Resource, **chosen: Any) -> Violations:
            found = list(check(Pods(workload), **chosen)) if workload.kind in PODS else []
            yield from found
            reported = {violation.property for violation in found}
            for template in starmap(PodTemplate, list_pod_templates(workload)):
                for violation in check(template, **chosen):
                    # The operator fills in what the template omits.
                    is_decided = workload.has_value(violation.property) or not template.is_operated
                    if is_decided and violation.property not in reported:
                        yield violation

        return rule(*WITH_PODS, remedy=remedy, **options)(check_workload)

    return make_rule


def list_all_pods(stack: Stack) -> list[Pods]:
    return [Pods(workload) for workload in stack.resources_of_kind(*WORKLOADS)]


def max_replicas(stack: Stack, pods: Pods) -> int | None:
    """Returns the most pods that the workload, a patch or an autoscaler asks for, or None if that is not known."""
    workload = pods.resource
    counts = [pods.replicas]
    counts += [
        Pods(patch).replicas for patch in stack.find_patches(workload.kind) if patch.full_name == workload.full_name
    ]
    for scaler in stack.resources_of_kind(*AUTOSCALERS):
        target = scaler.get_part("spec.scaleTargetRef")
        named = (target.get("kind", "Deployment"), target.get("name"), scaler.namespace)
        if named == (workload.kind, workload.object_name, workload.namespace):
            counts.append(scaler.get(*AUTOSCALERS[scaler.kind]))
    return None if has_unknown(counts) else max((count for count in counts if isinstance(count, int)), default=None)


def find_service_pods(stack: Stack, service: Resource) -> list[Pods]:
    """The pods that a Service sends its clients to."""
    wanted = dict(as_mapping(service.get("spec.selector")))
    # Labels that only some of a workload's pods have.
    one_pod = wanted.pop(POD_NAME, None)
    if wanted.get(ROLE) in ("primary", "replica"):
        del wanted[ROLE]
    return [
        pods
        for pods in list_all_pods(stack)
        if pods.resource.kind not in ENDING
        and pods.resource.namespace == service.namespace
        and pods.is_selected_by({"matchLabels": wanted})
        and (one_pod is None or pods.has_pod(one_pod))
    ]


def selector_matches(selector: Any, labels: Mapping[str, str]) -> bool:
    """Returns whether a selector matches these labels. An empty selector matches all, and a missing one none."""
    if selector is UNKNOWN:
        UNKNOWN.record_use()
    if selector is None or selector is UNKNOWN:
        return False
    wanted = as_mapping(get_value_at_path(selector, "matchLabels"))
    return all(labels.get(key) == value for key, value in wanted.items()) and all(
        _expression_matches(as_mapping(expression), labels)
        for expression in as_sequence(get_value_at_path(selector, "matchExpressions"))
    )


def _expression_matches(expression: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    key = str(expression.get("key"))
    values = as_sequence(expression.get("values"))
    answers = {
        "In": labels.get(key) in values,
        "NotIn": labels.get(key) not in values,
        "Exists": key in labels,
        "DoesNotExist": key not in labels,
    }
    return answers.get(str(expression.get("operator")), False)
