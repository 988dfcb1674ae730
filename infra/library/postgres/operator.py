"""Installs CloudNativePG's operator with two pods, because no standby is promoted while the operator is down."""

import copy
from collections.abc import Sequence

import pulumi
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ..engine.errors import SettingsError
from ..engine.inputs import derive
from ..kubernetes import shared
from ..kubernetes.children import name_shared
from ..kubernetes.cluster import Cluster
from ..kubernetes.disruption import one_at_a_time
from ..kubernetes.manifests import KubernetesObject, Manifest
from ..kubernetes.operators import PROVIDER_VERSION, Operator, OperatorArgs, type_token
from ..kubernetes.placement import off_nodes, spread
from ..kubernetes.releases import full_image_version, read_manifest_version
from .flows import OPERATOR, OPERATOR_METRICS_PORT
from .versions import describe_failover_risk

NAME = "postgres-operator"
_CPU_LIMIT = "1"
"""The manifest's limit of 0.1 cores would slow down startup and failovers."""
_START_SECONDS = 300


def get_operator_manifest(cluster: Cluster) -> Manifest:
    return Manifest("postgresOperatorManifest", cluster.operators.postgres_manifest, cluster.operators.postgres_sha256)


def check_failover_is_safe(cluster: Cluster, database: pulumi.Resource) -> None:
    """Refuses an operator that can lose commits. An image that overrides the manifest's determines the version."""
    released = read_manifest_version(get_operator_manifest(cluster))

    def check(image: str) -> None:
        version = full_image_version(image) or released
        if not (risk := describe_failover_risk(version)):
            return
        if version:
            raise SettingsError(f"The database {database.pulumi_resource_name} has standbys, but {risk}")
        pulumi.log.warn(risk, database)

    derive(check, cluster.images.postgres_operator)


def install_operator(
    cluster: Cluster, parent: pulumi.Resource, needed: Sequence[pulumi.Resource]
) -> list[pulumi.Resource]:
    """Returns the resources that a database must wait for. The webhook Service is ready when it has a ready pod."""
    objects = get_operator_manifest(cluster).objects()
    [deployment] = (obj for obj in objects if obj["kind"] == "Deployment")
    [service] = (obj for obj in objects if obj["kind"] == "Service")
    [container] = deployment["spec"]["template"]["spec"]["containers"]
    image = cluster.images.postgres_operator or container["image"]
    args = OperatorArgs(
        objects=[
            *(obj for obj in objects if obj not in (deployment, service)),
            _with_two_replicas(deployment, cluster),
        ],
        image=image,
        pull_policy=cluster.images.pull_policy,
        # Each instance copies its instance manager from this image.
        env={"OPERATOR_IMAGE_NAME": image},
        metrics_port=OPERATOR_METRICS_PORT,
        has_probes=True,
    )
    name, opts = name_shared(NAME, pulumi.ResourceOptions(parent=parent, depends_on=list(needed)))
    operator = Operator(name, args, opts)
    after = shared.retain_on_delete(
        pulumi.ResourceOptions(parent=parent, depends_on=[operator], version=PROVIDER_VERSION)
    )
    pods = dict(OPERATOR.labels)
    budget = ObjectMetaArgs(
        name=OPERATOR.name, namespace=OPERATOR.namespace, labels=pods, annotations=shared.build_shared_annotations()
    )
    # The budget has the same name as the operator, and so the same alias.
    one_at_a_time(name, budget, pods, pulumi.ResourceOptions.merge(after, pulumi.ResourceOptions(aliases=opts.aliases)))
    name, opts = name_shared(f"{NAME}-webhooks", after)
    return [operator, pulumi.CustomResource(type_token(service), name, shared.annotate_as_shared(service), opts)]


def _with_two_replicas(released: KubernetesObject, cluster: Cluster) -> KubernetesObject:
    """Returns the Deployment with two pods on different nodes, and with probes that tolerate a busy node."""
    deployment = copy.deepcopy(released)
    deployment["spec"]["replicas"] = 2
    pod = deployment["spec"]["template"]["spec"]
    pod["topologySpreadConstraints"] = spread(dict(OPERATOR.labels))
    if affinity := off_nodes(cluster.node_domain):
        pod["affinity"] = affinity
    [container] = pod["containers"]
    container["resources"]["limits"]["cpu"] = _CPU_LIMIT
    for probe in ("startupProbe", "readinessProbe", "livenessProbe"):
        container[probe]["timeoutSeconds"] = 3
    container["startupProbe"] |= {"periodSeconds": 2, "failureThreshold": _START_SECONDS // 2}
    return deployment
