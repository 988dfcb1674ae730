"""The standard labels of all objects that the components create."""

import pulumi
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ..engine.inputs import InputMap

PART_OF = "eco2"


def selector(name: str, component: str) -> dict[str, str]:
    """Returns the labels that never change. A Deployment's selector is immutable."""
    return {"app.kubernetes.io/name": name, "app.kubernetes.io/component": component}


def labels(name: str, component: str) -> dict[str, str]:
    """Returns all labels for a ``component`` (such as ``worker``) of the application ``name`` (such as ``shop``)."""
    return {
        **selector(name, component),
        "app.kubernetes.io/part-of": PART_OF,
        "app.kubernetes.io/managed-by": "pulumi",
    }


def input_labels(name: pulumi.Input[str], component: str) -> dict[str, pulumi.Input[str]]:
    """Returns ``labels`` for a name that may be an Output. A preview still knows the other labels."""
    return {**labels("", component), "app.kubernetes.io/name": name}


def metadata_of(
    object_name: pulumi.Input[str],
    namespace: pulumi.Input[str],
    name: str,
    component: str,
    annotations: InputMap[str] | None = None,
) -> ObjectMetaArgs:
    return ObjectMetaArgs(
        name=object_name, namespace=namespace, labels=labels(name, component), annotations=annotations or None
    )
