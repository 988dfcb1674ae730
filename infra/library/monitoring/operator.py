"""Selects and adapts the objects of prometheus-operator's pinned manifest."""

from typing import Any

import pulumi

from ..engine.inputs import derive
from ..kubernetes.cluster import Images
from ..kubernetes.manifests import KubernetesObject, Manifest
from ..kubernetes.operators import OperatorArgs
from .prometheus import PrometheusSettings
from .targets import PROMETHEUS_OPERATOR_PORT

"""The name of the Deployment in the manifest."""

DEFINITIONS = frozenset(
    f"{plural}.monitoring.coreos.com"
    for plural in ("prometheuses", "servicemonitors", "prometheusrules", "podmonitors", "probes")
)
"""The CRDs that the operator needs to run a Prometheus. The stack creates no PodMonitor or Probe, but the operator
lists them at startup.
"""
_ALERTMANAGER_CRDS = frozenset(f"{plural}.monitoring.coreos.com" for plural in ("alertmanagers", "alertmanagerconfigs"))
"""The CRDs that the operator needs to run an Alertmanager."""

RELOADER_FLAG = "--prometheus-config-reloader="
KUBELET_FLAG = "--kubelet-"
"""The prefix of the flags that maintain a Service for all kubelets in kube-system. Nothing here scrapes kubelets."""


def operator_args(
    monitoring: PrometheusSettings, images: Images, namespace: str, *, alertmanager: bool
) -> OperatorArgs:
    manifest = Manifest("prometheusOperatorManifest", monitoring.manifest, monitoring.sha256)
    objects = [
        obj
        for obj in manifest.objects()
        if is_wanted(obj) or (alertmanager and obj["metadata"]["name"] in _ALERTMANAGER_CRDS)
    ]
    for obj in objects:
        adapt(obj, namespace, images.config_reloader)
        if alertmanager and obj["kind"] == "Deployment":
            # The operator looks for definitions when it starts. New flags also restart one that is running.
            for container in obj["spec"]["template"]["spec"]["containers"]:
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


def adapt(manifest: KubernetesObject, namespace: str, config_reloader: pulumi.Input[str]) -> None:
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


def arguments(given: list[str], namespace: str, config_reloader: pulumi.Input[str]) -> list[pulumi.Input[str]]:
    """Returns the operator's flags. ``config_reloader`` overrides the reloader's image, unless it is empty.

    Prometheus instances are limited to our namespace, because the operator manages Secrets wherever they run.
    """
    kept = [argument for argument in given if not argument.startswith(KUBELET_FLAG)]
    override = derive("{}{}".format, RELOADER_FLAG, config_reloader)
    flags = [override if config_reloader and argument.startswith(RELOADER_FLAG) else argument for argument in kept]
    return [*flags, f"--prometheus-instance-namespaces={namespace}"]


def undescribed(schema: Any) -> Any:
    """Returns the schema without its descriptions.

    They make up three quarters of the objects' size, which Pulumi stores and compares in every update. Only ``kubectl
    explain`` reads them.
    """
    if isinstance(schema, list):
        return [undescribed(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    # A property can also be named "description". Its value is then an object.
    return {
        key: undescribed(value)
        for key, value in schema.items()
        if not (key == "description" and isinstance(value, str))
    }
