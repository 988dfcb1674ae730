"""The operators, from their pinned manifests, changed where Pod Security ``restricted`` and this stack ask for it.

Every object of a manifest becomes a resource of its own, in three layers: definitions first, then accounts, roles and
services, then the Deployment. What an operator reconciles depends on the operator: on the way down it then lives until
its last object has gone, and takes that one's finalizer off.
"""

import copy
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from importlib.metadata import version
from typing import Any

import pulumi

from ..cluster import Images, Operators
from .exceptions import annotated
from .manifests import KubernetesObject, Manifest, ManifestError
from .probes import by_connection, by_http
from .resources import DISK, DISK_LIMIT, DISK_REQUEST
from .security import container_context, pod_context

OPERATOR_UID = 10001
"""The operators' programs may be run by anybody. The users of the released images are below 10,000, or ``nobody``, and
may be somebody on the node."""

CLUSTER_OPERATOR_PORT = 9782
TOPOLOGY_OPERATOR_PORT = 8080
_METRICS_FLAG = "--metrics-bind-address="

WEBHOOK_KINDS = ("ValidatingWebhookConfiguration", "MutatingWebhookConfiguration", "Certificate", "Issuer")
WEBHOOK_PORT = 9443
WEBHOOK_CERTIFICATE = "webhook-server-cert"

CPU_REQUEST = "50m"
"""Of each operator. They work for a minute at an update and hardly at all afterwards; what the nodes have is better
promised to those who answer users."""

TOPOLOGY_RECONCILERS = 4
"""Objects of one kind that the topology operator declares at a time; with one, every queue waits for the others."""

TOPOLOGY_RESYNC = "10m"
"""So often the topology operator declares every object anew: what somebody has deleted on the broker comes back. By
itself it looks every ten hours, and an update of the stack, for which nothing has changed, does not make it look."""

PROVIDER_VERSION = version("pulumi-kubernetes")
"""The one that the typed resources ask for; without a version the engine would start a second provider."""


@dataclass(frozen=True, kw_only=True)
class OperatorArgs:
    objects: Sequence[KubernetesObject]
    image: str
    """Empty: the one that the manifest names."""
    pull_policy: str
    env: dict[str, str] = field(default_factory=dict)
    """Set in, or added to, each container."""
    metrics_port: int
    """Where it shows its metrics, and that it is alive, if its manifest has no probes."""
    webhooks: bool = True
    """False leaves out what serves admission webhooks; ``env`` must tell the operator as well."""
    has_probes: bool = False
    """The manifest has probes of its own, which stay."""


def cluster_operator_args(operators: Operators, images: Images) -> OperatorArgs:
    manifest = Manifest("clusterOperatorManifest", operators.cluster_manifest, operators.cluster_sha256)
    return OperatorArgs(
        objects=_fitting(manifest, CLUSTER_OPERATOR_PORT, Operators.cluster_manifest, lists_port=True),
        image=images.cluster_operator,
        pull_policy=images.pull_policy,
        metrics_port=CLUSTER_OPERATOR_PORT,
    )


def topology_operator_args(operators: Operators, images: Images) -> OperatorArgs:
    manifest = Manifest("topologyOperatorManifest", operators.topology_manifest, operators.topology_sha256)
    return OperatorArgs(
        objects=_fitting(manifest, TOPOLOGY_OPERATOR_PORT, Operators.topology_manifest, lists_port=False),
        image=images.topology_operator,
        pull_policy=images.pull_policy,
        env={
            # Else it would take the brokers' certificates for the management API as well, and would need to believe
            # them: rabbitmqTlsSecret is for AMQP.
            "CONNECT_USING_PLAIN_HTTP": "true",
            "ENABLE_WEBHOOKS": str(operators.topology_webhooks).lower(),
            "MAX_CONCURRENT_RECONCILES": str(TOPOLOGY_RECONCILERS),
            "SYNC_PERIOD": TOPOLOGY_RESYNC,
        },
        metrics_port=TOPOLOGY_OPERATOR_PORT,
        webhooks=operators.topology_webhooks,
    )


def _fitting(manifest: Manifest, port: int, tested: str, *, lists_port: bool) -> list[KubernetesObject]:
    """The manifest's objects. Raises ``ManifestError`` for a release whose metrics have left ``port``.

    Probes, monitors and NetworkPolicies all ask that port in plain HTTP, so such an operator would never get ready.
    ``lists_port``: the releases that fit have it among their container's ports.
    """
    objects = manifest.objects()
    pods = (one["spec"]["template"]["spec"] for one in objects if one["kind"] == "Deployment")
    for container in (container for pod in pods for container in pod["containers"]):
        flags = (flag for flag in container.get("args") or () if flag.startswith(_METRICS_FLAG))
        is_moved = any(not flag.endswith(f":{port}") for flag in flags)
        is_listed = any(listed["containerPort"] == port for listed in container.get("ports") or ())
        if is_moved or (lists_port and not is_listed):
            raise ManifestError(
                f"{manifest.key}: {container['image']} does not serve its metrics at port {port}, where the stack "
                f"probes it, so it would never get ready. Use a release that does, and pin it: {tested} is tested. "
                "See docs/versions.md."
            )
    return objects


class Operator(pulumi.ComponentResource):
    """Ready when its Deployment is available. Depend on it with whatever its definitions define."""

    def __init__(self, name: str, args: OperatorArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:operators:Operator", name, None, opts)
        before: list[pulumi.Resource] = []
        for layer in in_layers(adapted(args)):
            before = [*before, *(self._register(name, manifest, before) for manifest in layer)]
        self.register_outputs({})

    def _register(self, name: str, manifest: KubernetesObject, before: list[pulumi.Resource]) -> pulumi.Resource:
        """The logical name comes from the object's own, so that a reordered manifest replaces nothing."""
        kind, object_name = manifest["kind"], manifest["metadata"]["name"]
        opts = pulumi.ResourceOptions(parent=self, depends_on=before, version=PROVIDER_VERSION)
        return pulumi.CustomResource(type_token(manifest), f"{name}-{kind.lower()}-{object_name}", manifest, opts)


def type_token(manifest: KubernetesObject) -> str:
    """The Kubernetes provider's name for the object's type; it calls the group without a name ``core``."""
    api_version = manifest["apiVersion"]
    return f"kubernetes:{api_version if '/' in api_version else f'core/{api_version}'}:{manifest['kind']}"


def in_layers(objects: Iterable[KubernetesObject]) -> list[list[KubernetesObject]]:
    """Definitions, then what the operator's pods need to start, then the Deployments."""
    layers: list[list[KubernetesObject]] = [[], [], []]
    for manifest in objects:
        layers[{"CustomResourceDefinition": 0, "Deployment": 2}.get(manifest["kind"], 1)].append(manifest)
    return layers


def adapted(args: OperatorArgs) -> list[KubernetesObject]:
    """The manifest's objects as this stack wants them; the namespace is the stack's own."""
    kept = [
        copy.deepcopy(manifest)
        for manifest in args.objects
        if manifest["kind"] != "Namespace" and (args.webhooks or not serves_webhooks(manifest))
    ]
    for manifest in kept:
        if manifest["kind"] == "ClusterRole":
            adapt_role(manifest)
        elif manifest["kind"] == "Deployment":
            adapt_pod(manifest["spec"]["template"]["spec"], args)
    return [annotated(manifest) for manifest in kept]


def serves_webhooks(manifest: KubernetesObject) -> bool:
    if manifest["kind"] == "Service":
        return any(port.get("targetPort") == WEBHOOK_PORT for port in manifest["spec"]["ports"])
    return manifest["kind"] in WEBHOOK_KINDS


def adapt_role(role: KubernetesObject) -> None:
    """Takes away the right to create a RabbitmqCluster, which is this stack's to do.

    The cluster operator creates one by mistake: taking the finalizer off a RabbitmqCluster that has just gone, it makes
    an empty one of the same name (``removeFinalizer`` of version 2.16.0). That one is then in the way of a restore, and
    of ``pulumi destroy``.
    """
    for rule in role["rules"]:
        if rule.get("resources") == ["rabbitmqclusters"]:
            rule["verbs"] = [verb for verb in rule["verbs"] if verb != "create"]


def adapt_pod(pod: dict[str, Any], args: OperatorArgs) -> None:
    """Image, environment, resources, probes, and the security settings that Pod Security ``restricted`` asks for."""
    pod["securityContext"] = pod_context(uid=OPERATOR_UID)
    for container in pod["containers"]:
        container["securityContext"] = container_context()
        container["imagePullPolicy"] = args.pull_policy
        container["image"] = args.image or container["image"]
        others = [entry for entry in container.get("env", []) if entry["name"] not in args.env]
        container["env"] = [*others, *({"name": name, "value": value} for name, value in args.env.items())]
        for kind, amounts in (("requests", {"cpu": CPU_REQUEST, DISK: DISK_REQUEST}), ("limits", {DISK: DISK_LIMIT})):
            container["resources"][kind] |= amounts
        if not args.has_probes:
            container["readinessProbe"] = by_http("/metrics", args.metrics_port, every=5, failures=3)
            # Two minutes without an open port are no start that a busy API server delays.
            container["livenessProbe"] = by_connection(args.metrics_port, every=20, failures=6)
    if not args.webhooks:
        _drop_webhook_server(pod)


def _drop_webhook_server(pod: dict[str, Any]) -> None:
    """Without cert-manager the certificate's Secret never comes, and the pod would wait for it."""
    certificates = {
        volume["name"]
        for volume in pod.get("volumes", [])
        if volume.get("secret", {}).get("secretName") == WEBHOOK_CERTIFICATE
    }
    _keep(pod, "volumes", lambda volume: volume["name"] not in certificates)
    for container in pod["containers"]:
        _keep(container, "volumeMounts", lambda mount: mount["name"] not in certificates)
        _keep(container, "ports", lambda port: port["containerPort"] != WEBHOOK_PORT)


def _keep(holder: dict[str, Any], key: str, wanted: Callable[[dict[str, Any]], bool]) -> None:
    """An empty list goes altogether: the API server does not store one, and it would look changed for ever."""
    kept = [item for item in holder.pop(key, []) if wanted(item)]
    if kept:
        holder[key] = kept
