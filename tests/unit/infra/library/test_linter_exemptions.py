"""Tests the checkers' exceptions: they are few, have reasons, name existing objects, and exempt no workload of ours."""

from infra.library.kubernetes.exceptions import EXEMPT, annotated, annotations

MAX_EXEMPTIONS = 15
OPERATORS = {
    "rabbitmq-cluster-operator",
    "messaging-topology-operator",
    "prometheus-operator",
    "cnpg-controller-manager",
}


def test_exemptions_are_few_and_have_reasons() -> None:
    assert len(EXEMPT) <= MAX_EXEMPTIONS
    assert all(len(row.reason.split()) > 5 for row in EXEMPT)
    assert len({(row.kind, row.namespace, row.name, row.check) for row in EXEMPT}) == len(EXEMPT)


def test_own_workloads_have_no_exemptions() -> None:
    with_pods = {row.name for row in EXEMPT if row.kind in ("Deployment", "StatefulSet", "Job", "Pod", "CronJob")}
    assert with_pods <= OPERATORS


def test_exemptions_use_checker_specific_annotations() -> None:
    assert annotations("Deployment", "prometheus-operator", "monitoring")["checkov.io/skip1"].startswith("CKV_K8S_38=")
    assert annotations("Service", "prometheus", "monitoring") == {"kube-score/ignore": "service-targets-pod"}
    assert annotations("Service", "prometheus", "scan") == {}


def test_existing_manifest_annotations_are_kept() -> None:
    manifest = {"kind": "ClusterRole", "metadata": {"name": "prometheus-operator", "annotations": {"a": "b"}}}
    annotations = annotated(manifest)["metadata"]
    assert isinstance(annotations, dict)
    assert annotations["annotations"].keys() == {"a", "checkov.io/skip1"}
    other = {"kind": "ClusterRole", "metadata": {"name": "other"}}
    assert annotated(other) == other
