"""The kube-score and checkov checks that are skipped for single objects, and why.

Every exemption concerns an operator. Our own workloads have none. tests/render/test_checks.py lists the checks that are
skipped for all objects.
"""

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True)
class Exempt:
    kind: str
    name: str
    check: str
    """The ID of the check. checkov's IDs begin with CKV, and all others belong to kube-score."""
    reason: str
    namespace: str = ""


_API_ACCESS_REASON = "an operator works by asking the Kubernetes API, and needs its token for that"
_ALL_VERBS = "the role is the released manifest's, which says * for the verbs of what the operator makes"
_OPERATORS_PODS = "its pods are made by an operator, and stand in no manifest"

EXEMPT = (
    Exempt("Deployment", "rabbitmq-cluster-operator", "CKV_K8S_38", _API_ACCESS_REASON, "rabbitmq-system"),
    Exempt("Deployment", "messaging-topology-operator", "CKV_K8S_38", _API_ACCESS_REASON, "rabbitmq-system"),
    Exempt("Deployment", "prometheus-operator", "CKV_K8S_38", _API_ACCESS_REASON, "monitoring"),
    Exempt("ClusterRole", "prometheus-operator", "CKV_K8S_49", _ALL_VERBS),
    Exempt("NetworkPolicy", "rabbitmq", "networkpolicy-targets-pod", _OPERATORS_PODS, "rabbitmq"),
    Exempt("NetworkPolicy", "default-deny", "networkpolicy-targets-pod", _OPERATORS_PODS, "rabbitmq"),
    Exempt("NetworkPolicy", "dns", "networkpolicy-targets-pod", _OPERATORS_PODS, "rabbitmq"),
    Exempt("NetworkPolicy", "prometheus", "networkpolicy-targets-pod", _OPERATORS_PODS, "monitoring"),
    Exempt("Service", "prometheus", "service-targets-pod", _OPERATORS_PODS, "monitoring"),
    Exempt("Service", "prometheus-metrics", "service-targets-pod", _OPERATORS_PODS, "monitoring"),
    Exempt("NetworkPolicy", "alertmanager", "networkpolicy-targets-pod", _OPERATORS_PODS, "monitoring"),
    Exempt("Service", "alertmanager", "service-targets-pod", _OPERATORS_PODS, "monitoring"),
    Exempt("Deployment", "cnpg-controller-manager", "CKV_K8S_38", _API_ACCESS_REASON, "cnpg-system"),
    Exempt("ClusterRole", "cnpg-manager", "CKV_K8S_155", "the operator gives its webhooks the certificate it has made"),
    Exempt("ClusterRole", "cnpg-viewer-role", "CKV_K8S_49", "the released role is read-only and has no binding"),
)


def annotations(kind: str, name: str, namespace: object) -> dict[str, str]:
    """Returns the annotations that exempt an object from checks. Most objects have none."""
    exemptions = [row for row in EXEMPT if (row.kind, row.name, row.namespace) == (kind, name, namespace)]
    kube_score = [row.check for row in exemptions if not row.check.startswith("CKV")]
    checkov = [row for row in exemptions if row.check.startswith("CKV")]
    skip_annotations = {
        f"checkov.io/skip{number}": f"{row.check}={row.reason}" for number, row in enumerate(checkov, start=1)
    }
    return skip_annotations | ({"kube-score/ignore": ",".join(kube_score)} if kube_score else {})


def annotated(manifest: Mapping[str, object]) -> dict[str, object]:
    """Returns an object from a third-party manifest with its exemption annotations added."""
    metadata = manifest["metadata"]
    assert isinstance(metadata, Mapping)
    skip_annotations = annotations(str(manifest["kind"]), metadata["name"], metadata.get("namespace", ""))
    if not skip_annotations:
        return dict(manifest)
    return {
        **manifest,
        "metadata": {**metadata, "annotations": {**metadata.get("annotations", {}), **skip_annotations}},
    }
