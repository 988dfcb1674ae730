"""Tells an application's stateless workloads, and the objects that serve them, from brokers, stores and operators."""

from eco2._cli.preview import pods
from eco2._cli.preview.differences import Difference, get_value_at_path, list_leaves
from eco2._engine.events import Json, Step

_SERVERS = ("apps/DaemonSet", "apps/Deployment", "apps/ReplicaSet", "core/Pod")
_JOBS = ("batch/CronJob", "batch/Job")
"""These may use a store's image as a client."""
_OPERATOR = "eco2:operators:Operator"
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
    return _OPERATOR in step.parent_types or str(step.metadata.get("namespace")).startswith("kube-")


def avoids_dedicated_nodes(step: Step, stack: list[Step]) -> bool:
    """Returns whether an application tolerates none of the taints that brokers and stores tolerate."""
    others = (other for other in stack if other.is_kubernetes and not is_application(other, stack))
    own = _list_tolerated_keys(step)
    is_intruder = None in own or (bool(own) and any(own & _list_tolerated_keys(other) for other in others))
    return is_application(step, stack) and not is_intruder


def _list_tolerated_keys(step: Step) -> set[str | None]:
    """None stands for every taint."""
    holder = pods.get_template(step.kind, step.new) or step.new
    return {str(item["key"]) if item.get("key") else None for item in pods.list_objects(holder, "spec.tolerations")}


def configures_applications(step: Step, stack: list[Step]) -> bool:
    """Returns whether only applications read a ConfigMap or Secret. A new one acts only through its readers."""
    readers = (other for other in _list_neighbours(step, stack) if _refers_to(other, step))
    is_for_applications = step.operation == "create" or all(is_application(reader, stack) for reader in readers)
    return is_for_applications and not _is_part_of_platform(step) and _GATEWAY not in step.parent_types


def _refers_to(reader: Step, target: Step) -> bool:
    values = list_leaves(Difference("spec", None, reader.new.get("spec")))
    word = _REFERENCES[target.kind]
    return any(value.new == target.metadata.get("name") and word in value.path.lower() for value in values)


def selects_applications(step: Step, stack: list[Step]) -> bool:
    """Returns whether a Service or a disruption budget is for applications, both before and after the step."""
    path = "spec.selector" if step.kind == "core/Service" else "spec.selector.matchLabels"
    neighbours = _list_neighbours(step, stack)
    return all(
        _are_applications([other for other in neighbours if _selects(pods.get_object(inputs, path), other)], stack)
        for inputs in (step.old, step.new)
        if inputs
    )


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
