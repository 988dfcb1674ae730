"""The stack's Prometheus. prometheus-operator creates its pods."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pulumi
from pulumi_kubernetes.core.v1 import AffinityArgs, Service, ServiceAccount, ServicePortArgs, ServiceSpecArgs
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs
from pulumi_kubernetes.rbac.v1 import (
    ClusterRole,
    ClusterRoleBinding,
    PolicyRuleArgs,
    Role,
    RoleBinding,
    RoleRefArgs,
    SubjectArgs,
)

from ..engine.inputs import derive
from ..kubernetes import exceptions, volumes
from ..kubernetes.changes import get_value_at_path
from ..kubernetes.cluster import Images, Storage
from ..kubernetes.disruption import one_at_a_time
from ..kubernetes.labels import labels, metadata_of, selector
from ..kubernetes.placement import off_nodes, one_per_node
from ..kubernetes.resources import Resources, amount, requirements
from ..kubernetes.security import APP_UID, pod_context
from ..kubernetes.volumes import volume_claim
from .objects import MonitoringObject, found_by
from .targets import ALERTMANAGER, INTERVAL_SECONDS, PROMETHEUS
from .versions import ASSUMED_PROMETHEUS, choose_version

PORT = 9090
DISCOVERY = [
    PolicyRuleArgs(api_groups=[group], resources=resources, verbs=["get", "list", "watch"])
    for group, resources in (("", ["pods", "services"]), ("discovery.k8s.io", ["endpointslices"]))
]
FULL_AT = 0.8
"""The fraction of the volume at which the oldest data is deleted, regardless of its age."""


@dataclass(frozen=True, kw_only=True)
class PrometheusSettings(Resources):
    release: pulumi.Input[str]
    """The value of the label ``release``, by which it selects monitors and rules."""
    manifest: str
    """URL or file of the operator's manifest."""
    sha256: str
    version: str
    """The Prometheus version in the image, or "" for the one in its tag. The operator uses it to choose flags."""
    retention_days: pulumi.Input[int]
    storage: pulumi.Input[str]


@dataclass(frozen=True, kw_only=True)
class PrometheusArgs:
    namespace: str
    settings: PrometheusSettings
    images: Images
    storage: Storage
    watched: Sequence[str]
    avoid_domain: pulumi.Input[str]
    watches_cluster: bool = False
    """Monitors every namespace, including those that are created later."""
    replicas: int = 1
    """Each replica runs on its own node, scrapes every target and evaluates every alert."""
    alertmanager: bool = False
    """Alerts go to the Alertmanager of the same namespace."""
    object_name: str = ""
    """The name of the Kubernetes objects. It defaults to the component's name."""


class Prometheus(pulumi.ComponentResource):
    """A Prometheus for an operator that is already installed.

    It is ready when it responds. Its only permission is to discover the Services and pods of the monitored namespaces.
    """

    def __init__(self, name: str, args: PrometheusArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:monitoring:Prometheus", name, None, opts)
        resource_name = name
        name = args.object_name or name
        child = pulumi.ResourceOptions(parent=self)
        metadata = metadata_of(name, args.namespace, name, PROMETHEUS)
        # The operator's pod needs the token and mounts it by itself.
        account = ServiceAccount(resource_name, metadata=metadata, automount_service_account_token=False, opts=child)
        needed = [account, *(self._grant_namespace_access(name, watched, args.namespace) for watched in args.watched)]
        if args.watches_cluster:
            needed.append(self._grant_cluster_access(name, args.namespace))
        server = self._declare_server(name, args, needed)
        spec = ServiceSpecArgs(
            selector=selector(name, PROMETHEUS),
            ports=[ServicePortArgs(name="web", port=PORT, target_port="web")],
            # The replicas scrape at different times, so a dashboard that alternated between them would flicker.
            session_affinity="ClientIP" if args.replicas > 1 else None,
        )
        annotations = exceptions.annotations("Service", name, args.namespace)
        visible = metadata_of(name, args.namespace, name, PROMETHEUS, annotations)
        Service(
            resource_name, metadata=visible, spec=spec, opts=pulumi.ResourceOptions(parent=self, depends_on=[server])
        )
        if args.replicas > 1:
            one_at_a_time(resource_name, metadata, selector(name, PROMETHEUS), child)
        self.register_outputs({})

    def _declare_server(self, name: str, args: PrometheusArgs, needed: Sequence[pulumi.Resource]) -> MonitoringObject:
        """Declares the Prometheus object. Its operator does not resize volumes."""
        size = args.settings.storage
        opts = pulumi.ResourceOptions(parent=self, depends_on=list(needed))
        server = MonitoringObject(
            self.pulumi_resource_name,
            "Prometheus",
            name=name,
            namespace=args.namespace,
            labels=labels(name, PROMETHEUS),
            spec=prometheus_spec(name, args),
            condition="Available",
            annotations=volumes.request_annotation(size, args.storage.storage_class),
            opts=volumes.options_with_volume_checks(volumes.PROMETHEUS, opts, protect=args.storage.protect_data),
        )
        template_size = server.spec.apply(
            lambda deployed: get_value_at_path(deployed, "storage.volumeClaimTemplate.spec.resources.requests.storage")
        )
        claims = [f"prometheus-{name}-db-prometheus-{name}-{index}" for index in range(args.replicas)]
        volumes.expand_claims(server, template_size, size, args.namespace, claims)
        return server

    def _grant_namespace_access(self, name: str, watched: str, namespace: str) -> RoleBinding:
        child = pulumi.ResourceOptions(parent=self)
        metadata = metadata_of(name, watched, name, PROMETHEUS)
        role = Role(f"{name}-{watched}", metadata=metadata, rules=DISCOVERY, opts=child)
        return RoleBinding(
            f"{name}-{watched}",
            metadata=metadata,
            role_ref=RoleRefArgs(api_group="rbac.authorization.k8s.io", kind="Role", name=name),
            subjects=[SubjectArgs(kind="ServiceAccount", name=name, namespace=namespace)],
            opts=pulumi.ResourceOptions(parent=self, depends_on=[role]),
        )

    def _grant_cluster_access(self, name: str, namespace: str) -> ClusterRoleBinding:
        unique = f"{namespace}-{name}"
        metadata = ObjectMetaArgs(name=unique, labels=labels(name, PROMETHEUS))
        role = ClusterRole(
            self.pulumi_resource_name, metadata=metadata, rules=DISCOVERY, opts=pulumi.ResourceOptions(parent=self)
        )
        return ClusterRoleBinding(
            self.pulumi_resource_name,
            metadata=metadata,
            role_ref=RoleRefArgs(api_group="rbac.authorization.k8s.io", kind="ClusterRole", name=unique),
            subjects=[SubjectArgs(kind="ServiceAccount", name=name, namespace=namespace)],
            opts=pulumi.ResourceOptions(parent=self, depends_on=[role]),
        )


def prometheus_spec(name: str, args: PrometheusArgs) -> dict[str, Any]:
    settings = args.settings
    every = f"{INTERVAL_SECONDS}s"
    own_selector: dict[str, Any] = {"matchLabels": found_by(settings.release)}
    everywhere: dict[str, Any] = {}
    alerting = {"alertmanagers": [{"namespace": args.namespace, "name": ALERTMANAGER, "port": "web"}]}
    return {
        "image": args.images.prometheus,
        "imagePullPolicy": args.images.pull_policy,
        "version": derive(choose_version, settings.version, args.images.prometheus, ASSUMED_PROMETHEUS),
        "replicas": args.replicas,
        "podMetadata": {"labels": selector(name, PROMETHEUS)},
        "serviceAccountName": name,
        "securityContext": pod_context(uid=APP_UID, fs_group=APP_UID),
        "priorityClassName": args.storage.priority_class or None,
        "affinity": build_anti_affinity(selector(name, PROMETHEUS), args.replicas, args.avoid_domain),
        "resources": requirements(settings),
        "scrapeInterval": every,
        "evaluationInterval": every,
        "serviceMonitorSelector": own_selector,
        "serviceMonitorNamespaceSelector": everywhere,
        "ruleSelector": own_selector,
        "ruleNamespaceSelector": everywhere,
        "serviceDiscoveryRole": "EndpointSlice",
        # A ServiceMonitor must not be able to make Prometheus read local files, such as its token.
        "arbitraryFSAccessThroughSMs": {"deny": True},
        # By default, the sidecar reloads through routes with which any client can also reload or stop Prometheus.
        "reloadStrategy": "ProcessSignal",
        "retention": derive("{}d".format, settings.retention_days),
        "retentionSize": derive(lambda size: f"{int(amount(size) * FULL_AT)}B", settings.storage),
        "storage": {"volumeClaimTemplate": {"spec": volume_claim(args.storage, settings.storage)}},
        **({"alerting": alerting} if args.alertmanager else {}),
    }


def build_anti_affinity(pods: Mapping[str, str], replicas: int, avoid_domain: pulumi.Input[str]) -> AffinityArgs | None:
    """Returns an affinity that avoids the brokers' nodes and puts each pod on a different node."""
    affinity = off_nodes(avoid_domain)
    if replicas == 1:
        return affinity
    return AffinityArgs(
        node_affinity=affinity.node_affinity if affinity else None, pod_anti_affinity=one_per_node(pods)
    )
