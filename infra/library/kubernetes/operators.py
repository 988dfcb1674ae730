"""Installs operators from their pinned manifests, adapted to Pod Security ``restricted`` and to this stack.

Each object of a manifest becomes its own resource, in four layers: CRDs, accounts and roles, the Deployment, and
Services. Custom resources depend on their operator, so that it runs until it has removed their finalizers.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import cache
from importlib.metadata import version
from typing import Any

import pulumi

from ..engine.resource_types import OPERATOR
from . import shared
from .cluster import Images, Operators
from .exceptions import annotated
from .live_checks import with_live_checks
from .manifests import KubernetesObject, Manifest
from .probes import by_connection, by_http
from .releases import (
    WEBHOOK_CONFIGURATIONS,
    WEBHOOK_PORT,
    WEBHOOK_PORT_NAME,
    OperatorRelease,
    parse_release,
    volume_secret_name,
)
from .resources import DISK, DISK_LIMIT, DISK_REQUEST
from .security import container_context, pod_context

OPERATOR_UID = 10001
"""The operators run as any user. The images' own UIDs are below 10,000 or ``nobody``, so they may collide with a user
on the node.
"""

CLUSTER_OPERATOR_PORT = 9782
TOPOLOGY_OPERATOR_PORT = 8080
"""The metrics ports of the default releases. The stack reads the actual ones from the manifests."""

WEBHOOK_KINDS = (*WEBHOOK_CONFIGURATIONS, "Certificate", "Issuer")
WEBHOOK_CERTIFICATE = "webhook-server-cert"
"""The Secret that a manifest without a Certificate expects its user to create."""
_CERTIFICATE_FLAGS = ("--metrics-cert-", "--webhook-cert-")

CPU_REQUEST = "50m"
"""Each operator's CPU request. Operators are nearly idle between updates, so they reserve little."""

TOPOLOGY_RECONCILERS = 4
"""How many objects of one kind the topology operator reconciles at once. With one, queues are created serially."""

TOPOLOGY_RESYNC = "10m"
"""How often the topology operator reconciles every object, which restores anything that was deleted on the broker. Its
default is ten hours, and an update without changes does not trigger a reconciliation.
"""

PROVIDER_VERSION = version("pulumi-kubernetes")
"""The provider version that the typed resources use. Without it, the engine would start a second provider."""


@dataclass(frozen=True, kw_only=True)
class OperatorArgs:
    objects: Sequence[KubernetesObject]
    image: pulumi.Input[str]
    """Overrides the manifest's image, unless it is empty."""
    pull_policy: pulumi.Input[str]
    env: dict[str, pulumi.Input[str]] = field(default_factory=dict)
    """Environment variables to set in each container."""
    metrics_port: int
    """The metrics port. It is also probed if the manifest has no probes."""
    webhooks: bool = True
    """False omits the admission webhooks and all certificates. ``env`` must then disable them in the operator."""
    has_probes: bool = False
    """Keeps the manifest's probes even if it lacks a readiness or a liveness probe. With both, they always stay."""
    secure_metrics: bool = False
    """The metrics require HTTPS and a token, so a probe cannot request them."""
    webhook_port: int = WEBHOOK_PORT
    """The container port at which it serves admission webhooks."""


def cluster_operator_args(operators: Operators, images: Images) -> OperatorArgs:
    manifest = cluster_manifest(operators)
    webhooks = operators.topology_webhooks
    release = load_release(manifest, webhooks)
    return OperatorArgs(
        objects=_with_own_certificates(_copy_manifest(_load_objects(manifest)), "cluster-operator"),
        image=images.cluster_operator,
        pull_policy=images.pull_policy,
        env={"ENABLE_WEBHOOKS": str(webhooks).lower()} if release.webhook_port else {},
        metrics_port=release.metrics.port,
        secure_metrics=release.metrics.is_secure,
        webhooks=webhooks,
        webhook_port=release.webhook_port or WEBHOOK_PORT,
    )


def topology_operator_args(operators: Operators, images: Images) -> OperatorArgs:
    manifest = topology_manifest(operators)
    webhooks = operators.topology_webhooks
    release = load_release(manifest, webhooks)
    return OperatorArgs(
        objects=_copy_manifest(_load_objects(manifest)),
        image=images.topology_operator,
        pull_policy=images.pull_policy,
        env={
            # Otherwise the operator would use TLS for the management API too, and would need to trust the brokers'
            # certificate. rabbitmqTlsSecret is only for AMQP.
            "CONNECT_USING_PLAIN_HTTP": "true",
            "ENABLE_WEBHOOKS": str(webhooks).lower(),
            "MAX_CONCURRENT_RECONCILES": str(TOPOLOGY_RECONCILERS),
            "SYNC_PERIOD": TOPOLOGY_RESYNC,
        },
        metrics_port=release.metrics.port,
        secure_metrics=release.metrics.is_secure,
        webhooks=webhooks,
        webhook_port=release.webhook_port or WEBHOOK_PORT,
    )


def cluster_manifest(operators: Operators) -> Manifest:
    return Manifest("clusterOperatorManifest", operators.cluster_manifest, operators.cluster_sha256)


def topology_manifest(operators: Operators) -> Manifest:
    return Manifest("topologyOperatorManifest", operators.topology_manifest, operators.topology_sha256)


@cache
def _load_objects(manifest: Manifest) -> list[KubernetesObject]:
    """Parses each manifest only once. Copy the result before you change it."""
    return manifest.objects()


@cache
def load_release(manifest: Manifest, webhooks: bool) -> OperatorRelease:
    """Cached, because NetworkPolicies, monitors and users all ask. The checksum fixes the manifest's content."""
    return parse_release(manifest.key, _load_objects(manifest), with_cert_manager=webhooks)


def _with_own_certificates(objects: list[KubernetesObject], prefix: str) -> list[KubernetesObject]:
    """Renames the Issuers and drops unused Certificates, which would collide with the other operator's.

    Both operators share a namespace, and their manifests use the same names for an Issuer and for a Secret.
    """
    pods = [obj["spec"]["template"]["spec"] for obj in objects if obj["kind"] == "Deployment"]
    mounted = {volume_secret_name(volume) for pod in pods for volume in pod.get("volumes", ())}
    kept = [obj for obj in objects if obj["kind"] != "Certificate" or obj["spec"]["secretName"] in mounted]
    issuers = [obj["metadata"] for obj in kept if obj["kind"] == "Issuer"]
    names = {issuer["name"] for issuer in issuers}
    references = [obj["spec"]["issuerRef"] for obj in kept if obj["kind"] == "Certificate"]
    for named in (*issuers, *references):
        if named["name"] in names:
            named["name"] = f"{prefix}-{named['name']}"
    return kept


class Operator(pulumi.ComponentResource):
    """An operator, installed from its pinned manifest.

    It is ready when its Deployment is available. Its custom resources must depend on it.

    Its CRDs are never deleted. The operators of RabbitMQ and PostgreSQL stay entirely, because stacks share them.
    """

    def __init__(self, name: str, args: OperatorArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(OPERATOR, name, None, with_live_checks(opts))
        deployments = [manifest for manifest in args.objects if manifest["kind"] == "Deployment"]
        self._is_shared = any(manifest["metadata"].get("namespace") in shared.NAMESPACES for manifest in deployments)
        self._release = ", ".join(map(_image_name, deployments)) or name
        before: list[pulumi.Resource] = []
        for layer in in_layers(adapted(args)):
            before = [*before, *(self._register_object(name, manifest, before) for manifest in layer)]
        self.register_outputs({})

    def _register_object(self, name: str, manifest: KubernetesObject, before: list[pulumi.Resource]) -> pulumi.Resource:
        """Registers an object under its own name, so that reordering the manifest replaces nothing."""
        kind = manifest["kind"]
        object_name = manifest["metadata"]["name"]
        opts = pulumi.ResourceOptions(parent=self, depends_on=before, version=PROVIDER_VERSION)
        if self._is_shared or kind == "CustomResourceDefinition":
            manifest = shared.annotate_as_shared(manifest, self._release)
            opts = shared.retain_on_delete(opts)
        return pulumi.CustomResource(type_token(manifest), f"{name}-{kind.lower()}-{object_name}", manifest, opts)


def _image_name(deployment: KubernetesObject) -> str:
    """Returns the name and tag of the manifest's own image, which identify the operator's release."""
    return str(deployment["spec"]["template"]["spec"]["containers"][0]["image"]).rpartition("/")[2]


def type_token(manifest: KubernetesObject) -> str:
    """Returns the Kubernetes provider's token for the object's type. The provider calls the unnamed group ``core``."""
    api_version = manifest["apiVersion"]
    return f"kubernetes:{api_version if '/' in api_version else f'core/{api_version}'}:{manifest['kind']}"


def in_layers(objects: Iterable[KubernetesObject]) -> list[list[KubernetesObject]]:
    """Orders objects for creation. Services come last, because Pulumi waits until a pod is ready behind each."""
    layers: list[list[KubernetesObject]] = [[], [], [], []]
    for manifest in objects:
        layers[{"CustomResourceDefinition": 0, "Deployment": 2, "Service": 3}.get(manifest["kind"], 1)].append(manifest)
    return layers


def adapted(args: OperatorArgs) -> list[KubernetesObject]:
    """Returns the adapted objects, without the Namespace, which the stack declares itself."""
    kept = [
        _copy_manifest(manifest)
        for manifest in args.objects
        if manifest["kind"] != "Namespace" and (args.webhooks or not serves_webhooks(manifest, args.webhook_port))
    ]
    for manifest in kept:
        if manifest["kind"] == "ClusterRole":
            adapt_role(manifest)
        elif manifest["kind"] == "Deployment":
            adapt_pod(manifest["spec"]["template"]["spec"], args)
    return [annotated(manifest) for manifest in kept]


def _copy_manifest(part: Any) -> Any:
    """Copies dicts and lists. ``copy.deepcopy`` fails on an Output."""
    if isinstance(part, dict):
        return {key: _copy_manifest(value) for key, value in part.items()}
    return list(map(_copy_manifest, part)) if isinstance(part, list) else part


def serves_webhooks(manifest: KubernetesObject, port: int) -> bool:
    if manifest["kind"] == "Service":
        return any(
            service_port.get("targetPort") in (port, WEBHOOK_PORT_NAME) for service_port in manifest["spec"]["ports"]
        )
    return manifest["kind"] in WEBHOOK_KINDS


def adapt_role(role: KubernetesObject) -> None:
    """Removes the permission to create a RabbitmqCluster.

    When the cluster operator removes the finalizer from a RabbitmqCluster that was just deleted, it creates an empty
    one with the same name (``removeFinalizer`` in version 2.16.0). That object blocks a restore and ``pulumi destroy``.
    """
    for rule in role["rules"]:
        if rule.get("resources") == ["rabbitmqclusters"]:
            rule["verbs"] = [verb for verb in rule["verbs"] if verb != "create"]


def adapt_pod(pod: dict[str, Any], args: OperatorArgs) -> None:
    """Sets the image, variables, resources, probes, and the security context for Pod Security ``restricted``."""
    pod["securityContext"] = pod_context(uid=OPERATOR_UID)
    for container in pod["containers"]:
        container["securityContext"] = container_context()
        container["imagePullPolicy"] = args.pull_policy
        container["image"] = args.image or container["image"]
        others = [entry for entry in container.get("env", []) if entry["name"] not in args.env]
        container["env"] = [*others, *({"name": name, "value": value} for name, value in args.env.items())]
        for kind, amounts in (("requests", {"cpu": CPU_REQUEST, DISK: DISK_REQUEST}), ("limits", {DISK: DISK_LIMIT})):
            container["resources"][kind] |= amounts
        _set_probes(container, args)
        _complete_field_references(container)
    if not args.webhooks:
        _drop_certificates(pod, args)


def _complete_field_references(container: dict[str, Any]) -> None:
    """Adds the API server's default. Without it, kubectl reports a conflict with an identical, installed operator."""
    for variable in container["env"]:
        if reference := variable.get("valueFrom", {}).get("fieldRef"):
            reference.setdefault("apiVersion", "v1")


def _set_probes(container: dict[str, Any], args: OperatorArgs) -> None:
    """Keeps the manifest's probes, with more time for a busy node. Without any, the metrics port is probed."""
    probes = [container[probe] for probe in ("readinessProbe", "livenessProbe") if probe in container]
    if args.has_probes or len(probes) == 2:
        for probe in probes:
            probe.setdefault("timeoutSeconds", 3)
        return
    port = args.metrics_port
    container["readinessProbe"] = (
        by_connection(port, every=5, failures=3)
        if args.secure_metrics
        else by_http("/metrics", port, every=5, failures=3)
    )
    # Two minutes is longer than a startup that a busy API server delays.
    container["livenessProbe"] = by_connection(port, every=20, failures=6)


def _drop_certificates(pod: dict[str, Any], args: OperatorArgs) -> None:
    """Removes the certificate volumes. Without cert-manager, the pod would wait forever for their Secrets."""
    issued = {WEBHOOK_CERTIFICATE, *(obj["spec"]["secretName"] for obj in args.objects if obj["kind"] == "Certificate")}
    certificates = {volume["name"] for volume in pod.get("volumes", []) if volume_secret_name(volume) in issued}
    _filter_list_field(pod, "volumes", lambda volume: volume["name"] not in certificates)
    for container in pod["containers"]:
        _filter_list_field(container, "volumeMounts", lambda mount: mount["name"] not in certificates)
        _filter_list_field(container, "ports", lambda port: port["containerPort"] != args.webhook_port)
        _filter_list_field(container, "args", lambda flag: not flag.startswith(_CERTIFICATE_FLAGS))


def _filter_list_field(holder: dict[str, Any], key: str, predicate: Callable[[Any], bool]) -> None:
    """Filters a list, and removes it if it is empty. The API server drops empty lists, which would cause a diff."""
    kept = [item for item in holder.pop(key, []) if predicate(item)]
    if kept:
        holder[key] = kept
