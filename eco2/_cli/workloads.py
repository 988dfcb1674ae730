"""Tells which workload a pod belongs to, and which queues it consumes."""

from eco2._engine.kubectl import Object, labels_of, namespace_of

CONSUMES = "eco2.dev/consumes"
"""The annotation that lists the queues a Deployment consumes."""


def find_owning_workload(pod: Object) -> str:
    """Returns NAMESPACE/NAME of the pod's Deployment or other owner, or of the pod itself if it has no owner."""
    owner = next(iter(pod["metadata"].get("ownerReferences") or ()), pod["metadata"])
    return f"{namespace_of(pod)}/{owner['name']}".removesuffix(f"-{labels_of(pod).get('pod-template-hash')}")
