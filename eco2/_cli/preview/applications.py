"""Tells an application's stateless workloads, and the objects that serve them, from brokers, stores and operators.

An application is a Deployment, DaemonSet, Pod, Job or CronJob. That excludes servers with the image of a common store
or broker, the operators that Eco² installs, and anything in a ``kube-*`` namespace.
"""

import math
import re

from eco2._cli.preview import dashboards, pods, safeguards
from eco2._cli.preview.differences import Difference, get_value_at_path, list_leaves
from eco2._engine.events import Json, Step
from infra.library.engine.resource_types import OPERATOR

_SERVERS = ("apps/DaemonSet", "apps/Deployment", "apps/ReplicaSet", "core/Pod")
_JOBS = ("batch/CronJob", "batch/Job")
"""These may use a store's image as a client."""
_BROKER = "rabbitmq.com/RabbitmqCluster"
_GATEWAY = "eco2:gateway:Gateway"
"""Its configuration decides which requests reach the services."""
_REFERENCES = {"core/ConfigMap": "configmap", "core/Secret": "secret"}
"""The word in the path of each field that names such an object."""


def is_application(step: Step, stack: list[Step]) -> bool:
    if _is_part_of_platform(step):
        return False
    has_store = any(pods.list_store_containers(step.kind, inputs) for inputs in (step.old, step.new))
    return step.kind in _JOBS or (step.kind in _SERVERS and not has_store)


def _is_part_of_platform(step: Step) -> bool:
    return OPERATOR in step.parent_types or str(step.metadata.get("namespace")).startswith("kube-")


def avoids_dedicated_nodes(step: Step, stack: list[Step]) -> bool:
    """Returns whether an application tolerates none of the taints that brokers and stores tolerate."""
    own = _list_tolerated_keys(step)
    if not own:
        return is_application(step, stack)
    # Without a broker, the stack does not know the brokers' taints.
    if None in own or not any(other.kind == _BROKER for other in stack):
        return False
    others = (other for other in stack if other.is_kubernetes and not is_application(other, stack))
    return is_application(step, stack) and not any(own & _list_tolerated_keys(other) for other in others)


def _list_tolerated_keys(step: Step) -> set[str | None]:
    """None stands for every taint."""
    holder = pods.get_template(step.kind, step.new) or step.new
    return {str(item["key"]) if item.get("key") else None for item in pods.list_objects(holder, "spec.tolerations")}


def configures_applications(step: Step, stack: list[Step]) -> bool:
    """Returns whether a ConfigMap or Secret is known to be for applications or Grafana.

    One without a reader in the stack may configure anything, such as a chart's pods or a controller.
    """
    if _is_part_of_platform(step) or _GATEWAY in step.parent_types:
        return False
    readers = [other for other in _list_neighbours(step, stack) if _refers_to(other, step)]
    if step.operation == "create":
        if step.is_from_library or (readers and not any(reader.old for reader in readers)):
            return True
        if safeguards.changes_setting(Difference("data", None, step.new.get("data"))):
            return False
    return _are_applications(readers, stack) if readers else dashboards.is_dashboard(step)


def _refers_to(reader: Step, target: Step) -> bool:
    values = list_leaves(Difference("spec", None, reader.new.get("spec")))
    word = _REFERENCES[target.kind]
    return any(value.new == target.metadata.get("name") and word in value.path.lower() for value in values)


def lets_applications_drain(budget: Step, stack: list[Step]) -> bool:
    """Returns whether a disruption budget is for applications, and still allows the eviction of a pod."""
    selector = pods.get_object(budget.new, "spec.selector.matchLabels")
    workloads = [other for other in _list_neighbours(budget, stack) if _selects(selector, other)]
    replicas = sum(_count_pods(get_value_at_path(other.new, "spec.replicas"), 0) or 1 for other in workloads)
    most = _count_pods(get_value_at_path(budget.new, "spec.maxUnavailable"), replicas)
    least = _count_pods(get_value_at_path(budget.new, "spec.minAvailable"), replicas)
    return _are_applications(workloads, stack) and (bool(most) if least is None else least < replicas)


def _count_pods(amount: object, replicas: int) -> int | None:
    """Reads a number or a percentage, which Kubernetes rounds up."""
    if not (match := re.fullmatch(r"(\d+)(?:\.0)?(%?)", str(amount))):
        return None
    return math.ceil(int(match[1]) * replicas / 100) if match[2] else int(match[1])


def _selects(selector: Json, workload: Step) -> bool:
    sides = (workload.old, workload.new)
    return bool(selector) and any(pods.has_labels(workload.kind, side, selector) for side in sides)


def scales_application(step: Step, stack: list[Step]) -> bool:
    kind = get_value_at_path(step.new, "spec.scaleTargetRef.kind") or "Deployment"
    name = get_value_at_path(step.new, "spec.scaleTargetRef.name")
    neighbours = _list_neighbours(step, stack)
    targets = [other for other in neighbours if other.kind == f"apps/{kind}" and other.metadata.get("name") == name]
    return _are_applications(targets, stack)


def _are_applications(workloads: list[Step], stack: list[Step]) -> bool:
    """Without a workload, the pods may be those that an operator creates for a broker or a store."""
    return bool(workloads) and all(is_application(workload, stack) for workload in workloads)


def _list_neighbours(step: Step, stack: list[Step]) -> list[Step]:
    namespace = step.metadata.get("namespace")
    return [other for other in stack if other.is_kubernetes and other.metadata.get("namespace") == namespace]
