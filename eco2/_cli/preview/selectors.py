"""Finds the deployed Services and NetworkPolicies whose label selectors match the pods of a new workload."""

from collections.abc import Iterator

from eco2._cli.preview import pods
from eco2._cli.preview.grants import NAMESPACE_LABEL, NETWORK_POLICY
from eco2._engine.events import Json, Step
from eco2._engine.labels import Labels


def describe_existing_selectors(workload: Step, stack: list[Step]) -> list[str]:
    """Such pods get another application's requests or network access. The components label their own pods safely."""
    if workload.old or not pods.get_template(workload.kind, workload.new):
        return []
    existing = (step for step in stack if step.old and not (step.is_from_library and workload.is_from_library))
    # A workload that replaces one of its kind, such as a Job with a version in its name, gains nothing.
    deleted = [step for step in stack if step.operation == "delete" and step.kind == workload.kind]
    return [
        f"its pods match a selector of {step.title}"
        for step in existing
        if _selects(step, workload) and not any(_selects(step, former) for former in deleted)
    ]


def _selects(step: Step, workload: Step) -> bool:
    """An empty selector does not count, because it does not depend on the pods' labels."""
    template = pods.get_template(workload.kind, workload.new or workload.old)
    labels = Labels(pods.get_object(template, "metadata.labels"))
    return any(
        selector and labels.match(_drop_unknown_terms(selector))
        for selector, namespace in _list_selectors(step)
        if namespace in (None, workload.metadata.get("namespace"))
    )


def _drop_unknown_terms(selector: Json) -> Json:
    """A secret or unknown term may match."""
    terms = pods.list_objects(selector, "matchExpressions")
    return {
        "matchLabels": pods.get_object(selector, "matchLabels"),
        "matchExpressions": [term for term in terms if isinstance(term.get("values", []), list)],
    }


def _list_selectors(step: Step) -> Iterator[tuple[Json, object]]:
    """Yields each pod selector with its namespace, which is None if it may be any."""
    namespace = step.metadata.get("namespace")
    if step.kind == "core/Service" and (labels := pods.get_object(step.new, "spec.selector")):
        yield {"matchLabels": labels}, namespace
    if step.kind != NETWORK_POLICY:
        return
    yield pods.get_object(step.new, "spec.podSelector"), namespace
    for direction, side in (("ingress", "from"), ("egress", "to")):
        for rule in pods.list_objects(step.new, f"spec.{direction}"):
            for peer in pods.list_objects(rule, side):
                named = pods.get_object(peer, "namespaceSelector.matchLabels").get(NAMESPACE_LABEL)
                yield pods.get_object(peer, "podSelector"), named if "namespaceSelector" in peer else namespace
