"""Recognises the labels, annotations and tags that only describe a resource."""

import re
from collections.abc import Iterator

from eco2._cli.preview import applications
from eco2._cli.preview.differences import Difference, list_leaves
from eco2._cli.preview.names import Names
from eco2._engine.events import Step

_PATH = re.compile(
    r"(?:(?P<pod>spec\.(?:jobTemplate\.spec\.)?template\.)?metadata\.(?P<field>labels|annotations)|tags|tagsAll)"
    r"\.(?P<key>.+)"
)
_MESH = Names(injection="*istio* *linkerd*")
_CONTROLLERS = Names(
    operators="*.io/* *.sh/* *rabbitmq.com/* pulumi.com/* eco2.dev/* istio-*",
    clouds="*.aws/* *.amazonaws.com/* *.azure.com/* *.google.com/*",
    monitoring="release grafana_*",
)
"""Controllers act on these keys."""
_HARMLESS = Names(
    kubernetes="app.kubernetes.io/* kubernetes.io/description",
    metrics="prometheus.io/*",
    components="eco2.dev/web-address eco2.dev/consumes eco2.dev/publishes",
)
"""The exceptions from that table."""
_SELECTABLE = Names(kinds="core/Namespace core/Pod core/Service monitoring.coreos.com/*")


def is_descriptive(step: Step, change: Difference, stack: list[Step]) -> bool:
    """Returns whether the change is to a single key that neither a selector nor a controller reads."""
    if not (match := _PATH.fullmatch(change.path)):
        return False
    key = match["key"]
    can_be_selected = match["field"] == "labels" and (match["pod"] or step.kind in _SELECTABLE)
    if can_be_selected and any(_selects(selector, key, change) for selector in _list_selector_values(stack)):
        return False
    if applications.is_application(step, stack):
        return key not in _MESH
    return not match["pod"] and (key in _HARMLESS or key not in _CONTROLLERS)


def _list_selector_values(stack: list[Step]) -> Iterator[Difference]:
    for step in stack:
        if step.is_kubernetes and not step.kind.endswith("/CustomResourceDefinition"):
            values = list_leaves(Difference("spec", None, (step.new or step.old).get("spec")))
            yield from (value for value in values if "selector" in value.path.lower())


def _selects(selector: Difference, key: str, change: Difference) -> bool:
    if selector.path.endswith(".key"):
        return bool(selector.new == key)
    return selector.path.endswith(f".{key}") and selector.new in (change.old, change.new)
