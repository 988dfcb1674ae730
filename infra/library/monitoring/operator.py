"""prometheus-operator, from its pinned manifest: what of it this stack takes, and how it is changed."""

from typing import Any

from ..cluster import Images
from ..kubernetes.manifests import KubernetesObject, Manifest
from ..kubernetes.operators import OperatorArgs
from .prometheus import PrometheusSettings
from .targets import OPERATOR, PROMETHEUS_OPERATOR_PORT

NAME = OPERATOR
"""Of its Deployment, in the manifest."""

DEFINITIONS = frozenset(
    f"{plural}.monitoring.coreos.com"
    for plural in ("prometheuses", "servicemonitors", "prometheusrules", "podmonitors", "probes")
)
"""Of the ten in the manifest, those without which the operator does not run a Prometheus. Nobody here makes a
PodMonitor or a Probe, but the operator lists them before it begins."""
_OF_ALERTMANAGER = frozenset(f"{plural}.monitoring.coreos.com" for plural in ("alertmanagers", "alertmanagerconfigs"))
"""Those without which it does not run an Alertmanager."""

RELOADER_FLAG = "--prometheus-config-reloader="
KUBELET_FLAG = "--kubelet-"
"""Flags that make it keep a Service of all kubelets in kube-system. Nothing here asks kubelets."""


def operator_args(
    monitoring: PrometheusSettings, images: Images, namespace: str, *, alertmanager: bool = False
) -> OperatorArgs:
    manifest = Manifest("prometheusOperatorManifest", monitoring.manifest, monitoring.sha256)
    objects = [
        one
        for one in manifest.objects()
        if is_wanted(one) or (alertmanager and one["metadata"]["name"] in _OF_ALERTMANAGER)
    ]
    for one in objects:
        adapt(one, namespace, images.config_reloader)
        if alertmanager and one["kind"] == "Deployment":
            # The operator looks for definitions when it starts. New flags also restart one that is running.
            for container in one["spec"]["template"]["spec"]["containers"]:
                container["args"] += [
                    f"--alertmanager-{kind}-namespaces={namespace}" for kind in ("instance", "config")
                ]
    return OperatorArgs(
        objects=objects,
        image=images.prometheus_operator,
        pull_policy=images.pull_policy,
        metrics_port=PROMETHEUS_OPERATOR_PORT,
    )


def is_wanted(manifest: KubernetesObject) -> bool:
    return manifest["kind"] != "CustomResourceDefinition" or manifest["metadata"]["name"] in DEFINITIONS


def adapt(manifest: KubernetesObject, namespace: str, config_reloader: str) -> None:
    """Puts the object into ``namespace`` instead of the manifest's ``default``."""
    if "namespace" in manifest["metadata"]:
        manifest["metadata"]["namespace"] = namespace
    match manifest["kind"]:
        case "ClusterRoleBinding":
            for subject in manifest["subjects"]:
                subject["namespace"] = namespace
        case "Deployment":
            for container in manifest["spec"]["template"]["spec"]["containers"]:
                container["args"] = arguments(container["args"], namespace, config_reloader)
        case "CustomResourceDefinition":
            for version in manifest["spec"]["versions"]:
                version["schema"] = undescribed(version["schema"])


def arguments(given: list[str], namespace: str, config_reloader: str) -> list[str]:
    """``config_reloader`` is an image, empty for the manifest's. Only our namespace may have a Prometheus: the operator
    keeps Secrets where those are."""
    kept = [one for one in given if not one.startswith(KUBELET_FLAG)]
    if config_reloader:
        kept = [RELOADER_FLAG + config_reloader if one.startswith(RELOADER_FLAG) else one for one in kept]
    return [*kept, f"--prometheus-instance-namespaces={namespace}"]


def undescribed(schema: Any) -> Any:
    """The schema without its descriptions. They are 0.44 of the objects' 0.59 MB, stored in the API server and in the
    stack's state, compared at each update, and read by nobody but ``kubectl explain``."""
    if isinstance(schema, list):
        return [undescribed(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    # A property may have this name as well; it is an object then.
    return {
        key: undescribed(value)
        for key, value in schema.items()
        if not (key == "description" and isinstance(value, str))
    }
