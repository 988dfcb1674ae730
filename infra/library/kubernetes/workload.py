"""``Workload``: a Deployment from any image, with its ServiceAccount and an optional Service."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

import pulumi
from pulumi_kubernetes.apps import v1 as apps
from pulumi_kubernetes.core import v1 as core
from pulumi_kubernetes.meta.v1 import LabelSelectorArgs, ObjectMetaArgs

from ..engine.inputs import InputList, InputMap, reshape
from .disruption import one_at_a_time
from .dns import build_dns_config
from .labels import labels, metadata_of, selector
from .placement import off_nodes, spread, with_pod_affinity
from .probes import METRICS, Port, by_connection, by_http
from .resources import DISK_REQUEST, Resources, requirements
from .security import APP_UID, container_context, pod_context

GRACE_SECONDS = 90
"""The time from SIGTERM to SIGKILL, in which a worker finishes or returns its tasks."""
ROUTES_SETTLE_SECONDS = 5
"""How long nodes may still send new connections to a terminating pod."""
NAMES_SETTLE_SECONDS = 35
"""The same delay for clients that discover pods through DNS, whose answers are cached for up to 30 s."""
TMP_SIZE = "1Gi"
"""The size limit of /tmp. A web server may spool 64 uploads of 10 MiB there at the same time."""
_NODE_GROUP = "eco2.dev/node-group"


@dataclass(frozen=True, kw_only=True)
class Exposure:
    """A workload's Service: its port, and the container port that it targets."""

    port: pulumi.Input[int]
    target: Port
    type: str = "ClusterIP"
    headless: bool = False
    """Clients get the pods' addresses and balance their own calls. ``port`` must then equal the target port."""
    name: str = ""
    """The Service's name. It defaults to the workload's name."""
    settle_seconds: int = ROUTES_SETTLE_SECONDS
    annotations: InputMap[str] = field(default_factory=dict, hash=False)
    source_ranges: tuple[str, ...] = ()
    """The address ranges that a load balancer accepts. If empty, it accepts any address."""
    load_balancer_class: str = ""
    external_traffic_policy: str = ""
    """With ``Local``, a node forwards load balancer traffic only to its own pods. If empty, it forwards to any pod."""
    after_rollout: bool = True
    """Whether the Service is created or changed only after the new pods are ready."""


@dataclass(frozen=True, kw_only=True)
class Rollout:
    surge: int
    unavailable: int


KEEP_ALL = Rollout(surge=1, unavailable=0)
"""A new pod becomes ready before an old one is removed."""
REPLACE_ONE = Rollout(surge=0, unavailable=1)
"""For consumers in a full cluster: the update needs no room for an extra pod, but a bad release removes a good pod."""
NEVER_TWO = None
"""For singletons: the old pod terminates before the new one starts."""


def worker_rollout(surge: bool) -> Rollout:
    return KEEP_ALL if surge else REPLACE_ONE


@dataclass(frozen=True, kw_only=True)
class Probes:
    """The HTTP paths that the kubelet probes.

    ``startup`` is probed every second until it succeeds, and a pod that has not started after ``startup_seconds`` is
    restarted. Liveness checks only the process itself, because a restart cannot fix a dependency.
    """

    startup: str
    startup_seconds: int
    readiness: str

    def add_to_container(self, container: core.ContainerArgs, port: str, lives_on: str) -> None:
        container.startup_probe = by_http(self.startup, port, every=1, failures=self.startup_seconds)
        container.liveness_probe = by_http("/livez", lives_on, every=10, failures=3)
        container.readiness_probe = by_http(self.readiness, lives_on, every=5, failures=2)


@dataclass(frozen=True, kw_only=True)
class PortProbes:
    """Probes for a server without this project's health pages. It is alive while its port accepts connections."""

    startup_seconds: int
    path: pulumi.Input[str] = ""
    """The page that decides whether the server is ready. Empty: the open port decides."""
    headers: Mapping[str, pulumi.Input[str]] = field(default_factory=dict)
    readiness: pulumi.Input[core.ProbeArgs] | None = None
    """Replaces the readiness probe."""

    def add_to_container(self, container: core.ContainerArgs, port: str, lives_on: str) -> None:
        container.startup_probe = self._build_probe(port, every=2, failures=self.startup_seconds // 2)
        container.liveness_probe = by_connection(lives_on, every=10, failures=6)
        container.readiness_probe = self.readiness or self.build_readiness_probe(lives_on)

    def build_readiness_probe(self, port: str) -> core.ProbeArgs:
        return self._build_probe(port, every=5, failures=3)

    def _build_probe(self, port: str, *, every: int, failures: int) -> core.ProbeArgs:
        if self.path:
            return by_http(self.path, port, every=every, failures=failures, headers=self.headers)
        return by_connection(port, every=every, failures=failures)


SERVER = Probes(startup="/readyz", startup_seconds=600, readiness="/livez")
"""For servers: a new pod must reach its dependencies before an old one is removed. A later outage leaves the pods in
the Service, so that clients get a 503 with a retry time instead of a refused connection. Ten minutes outlasts an
outage, and matches the rollout's progress deadline.
"""
CONSUMER = Probes(startup="/livez", startup_seconds=60, readiness="/readyz")
"""For consumers: they receive no requests, so readiness can report whether they are consuming."""
CACHE = Probes(startup="/livez", startup_seconds=60, readiness="/readyz")
"""For servers that answer from a cached copy of other data. They get no requests until they have loaded it, and stay
ready if the source becomes unavailable later.
"""


@dataclass(frozen=True, kw_only=True)
class PodArgs:
    """A pod that satisfies Pod Security ``restricted``. Its main container writes only to /tmp and its volumes."""

    namespace: pulumi.Input[str]
    application: str
    """The application that the pod belongs to. The workload's name is the component within it."""
    image: pulumi.Input[str]
    command: Sequence[pulumi.Input[str]]
    resources: Resources
    disk_request: str = DISK_REQUEST
    """A pod that writes more to /tmp is the first to be evicted from a full node. GKE Autopilot evicts it at once."""
    pull_policy: pulumi.Input[str] = "Always"
    pull_secrets: InputList[str] = ()
    env: InputList[core.EnvVarArgs] = ()
    env_from: InputList[core.EnvFromSourceArgs] = ()
    config_maps: Mapping[str, str] = field(default_factory=dict)
    """Mount paths, keyed by ConfigMap name."""
    volumes: Sequence[core.VolumeArgs] = ()
    volume_mounts: Sequence[core.VolumeMountArgs] = ()
    uid: pulumi.Input[int] | None = APP_UID
    """With None, the image's user applies, which must be numeric and not 0."""
    fs_group: pulumi.Input[int] | None = None
    """The group that owns its volumes."""
    avoid_domain: pulumi.Input[str] = ""
    """The domain of the brokers' nodes, which the pods avoid."""
    node_selector: InputMap[str] = field(default_factory=dict)
    tolerations: Sequence[core.TolerationArgs] = ()
    affinity: core.AffinityArgs | None = None
    """Replaces the affinity that ``avoid_domain`` would set."""
    service_account: pulumi.Input[str] = ""
    """An existing ServiceAccount. If empty, the workload gets its own, without permissions."""
    service_account_annotations: InputMap[str] = field(default_factory=dict)
    """Annotations for the workload's own ServiceAccount, such as a cloud role."""
    keeps_entrypoint: bool = False
    """The image's entrypoint runs, with ``command`` as its arguments."""
    reports_log: bool = False
    """When the container fails, the end of its log is copied into the pod's status, where Pulumi shows it."""
    node_group: str = ""
    """All pods of the namespace that have this group run on one node, as a shared ReadWriteOnce volume requires."""
    init_containers: Sequence[core.ContainerArgs] = ()


@dataclass(frozen=True, kw_only=True)
class WorkloadArgs(PodArgs):
    port: Port = METRICS
    """The port of the health endpoints and metrics. A web server also serves its API there."""
    lives_on: Port | None = None
    """The port of the liveness and readiness probes, if it differs from ``port``."""
    replicas: int = 1
    most_replicas: int | None = None
    """The autoscaler's maximum, with ``replicas`` as its minimum. None means that there is no autoscaler."""
    rollout: Rollout | None = REPLACE_ONE
    probes: Probes | PortProbes = CONSUMER
    min_ready_seconds: int = 0
    """How long a new pod must stay ready before an update removes an old one."""
    grace_seconds: pulumi.Input[int] = GRACE_SECONDS
    annotations: Mapping[str, pulumi.Input[str]] = field(default_factory=dict)
    """Annotations for the Deployment."""
    pod_annotations: InputMap[str] = field(default_factory=dict)
    """Annotations for the pods. Use them for values whose change must replace the pods."""
    pod_labels: Mapping[str, str] = field(default_factory=dict)
    """Additional labels for the pods."""
    exposure: Exposure | None = None
    proxy: core.ContainerArgs | None = None
    """A second container, which listens on the exposure's target port in place of the main container."""


class Workload(pulumi.ComponentResource):
    """A Deployment for Pod Security ``restricted``, with its ServiceAccount, probes, disruption budget and Service.

    Each object is named ``name``. The component is ready when all replicas are ready.
    """

    service: core.Service | None
    TYPE = "eco2:workload:Workload"

    def __init__(self, name: str, args: WorkloadArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(self.TYPE, name, None, opts)
        pods = selector(args.application, name)
        deployment = apps.Deployment(
            name,
            metadata=metadata_of(name, args.namespace, args.application, name, args.annotations),
            spec=deployment_spec(name, args),
            opts=pulumi.ResourceOptions(parent=self, depends_on=own_account(name, args, self)),
        )
        self.service = None
        if args.exposure is not None:
            service_name = args.exposure.name or name
            self.service = core.Service(
                service_name,
                metadata=metadata_of(service_name, args.namespace, args.application, name, args.exposure.annotations),
                spec=service_spec(args.exposure, pods),
                opts=pulumi.ResourceOptions(
                    parent=self, depends_on=[deployment] if args.exposure.after_rollout else []
                ),
            )
        if _is_spread(args):
            metadata = metadata_of(name, args.namespace, args.application, name)
            one_at_a_time(name, metadata, pods, pulumi.ResourceOptions(parent=self))
        self.register_outputs({})


def own_account(name: str, args: PodArgs, parent: pulumi.Resource) -> list[core.ServiceAccount]:
    """Creates the pods' ServiceAccount, unless they use an existing one."""
    if args.service_account:
        return []
    metadata = metadata_of(name, args.namespace, args.application, name, args.service_account_annotations)
    child = pulumi.ResourceOptions(parent=parent)
    return [core.ServiceAccount(name, metadata=metadata, automount_service_account_token=False, opts=child)]


def most_pods(args: WorkloadArgs) -> int:
    return args.most_replicas or args.replicas


def _is_spread(args: WorkloadArgs) -> bool:
    """Pods of a node group get no disruption budget either: they can leave their node only together."""
    return most_pods(args) > 1 and not args.node_group


def node_group_label(args: PodArgs) -> dict[str, str]:
    return {_NODE_GROUP: args.node_group} if args.node_group else {}


def deployment_spec(name: str, args: WorkloadArgs) -> apps.DeploymentSpecArgs:
    spec = replicated(
        name,
        args.application,
        pod_spec(name, args),
        # With an autoscaler, omit the replicas. Otherwise every update would undo its scaling.
        replicas=args.replicas if args.most_replicas is None else None,
        rollout=args.rollout,
        annotations=args.pod_annotations,
        more_labels={**args.pod_labels, **node_group_label(args)},
    )
    spec.min_ready_seconds = args.min_ready_seconds or None
    return spec


def replicated(
    name: str,
    application: str,
    spec: core.PodSpecArgs,
    *,
    replicas: int | None,
    rollout: Rollout | None,
    annotations: InputMap[str],
    more_labels: Mapping[str, str] | None = None,
) -> apps.DeploymentSpecArgs:
    metadata = ObjectMetaArgs(labels={**labels(application, name), **(more_labels or {})}, annotations=annotations)
    return apps.DeploymentSpecArgs(
        replicas=replicas,
        selector=LabelSelectorArgs(match_labels=selector(application, name)),
        strategy=strategy(rollout),
        template=core.PodTemplateSpecArgs(metadata=metadata, spec=spec),
    )


def strategy(rollout: Rollout | None) -> apps.DeploymentStrategyArgs:
    if rollout is None:
        return apps.DeploymentStrategyArgs(type="Recreate")
    return apps.DeploymentStrategyArgs(
        type="RollingUpdate",
        rolling_update=apps.RollingUpdateDeploymentArgs(max_surge=rollout.surge, max_unavailable=rollout.unavailable),
    )


def pod_spec(name: str, args: WorkloadArgs) -> core.PodSpecArgs:
    main_container = container(name, args)
    spec = app_pod_spec(name, args, main_container)
    if args.proxy:
        spec.containers = [main_container, args.proxy]
    spec.termination_grace_period_seconds = args.grace_seconds
    if _is_spread(args):
        spec.topology_spread_constraints = spread(selector(args.application, name))
    return spec


def container(name: str, args: WorkloadArgs) -> core.ContainerArgs:
    main_container = app_container(name, args)
    main_container.ports = [core.ContainerPortArgs(name=port.name, container_port=port.number) for port in ports(args)]
    args.probes.add_to_container(main_container, args.port.name, (args.lives_on or args.port).name)
    if args.exposure is not None:
        settle = core.SleepActionArgs(seconds=args.exposure.settle_seconds)
        main_container.lifecycle = core.LifecycleArgs(pre_stop=core.LifecycleHandlerArgs(sleep=settle))
    return main_container


def app_pod_spec(name: str, args: PodArgs, container: core.ContainerArgs) -> core.PodSpecArgs:
    """Returns the pod spec that Deployments and Jobs share."""
    tmp = core.VolumeArgs(name="tmp", empty_dir=core.EmptyDirVolumeSourceArgs(size_limit=TMP_SIZE))
    volumes = [tmp, *map(volume, args.config_maps), *args.volumes]
    spec = own_pod_spec(args.service_account or name, container, volumes=volumes, avoid_domain=args.avoid_domain)
    spec.security_context = pod_context(uid=args.uid, fs_group=args.fs_group)
    spec.image_pull_secrets = reshape(
        lambda names: [core.LocalObjectReferenceArgs(name=name) for name in names] or None, args.pull_secrets
    )
    spec.init_containers = list(args.init_containers) or None
    spec.node_selector = args.node_selector or None
    spec.tolerations = list(args.tolerations) or None
    spec.affinity = args.affinity or spec.affinity
    if args.node_group:
        spec.affinity = with_pod_affinity(node_group_label(args), args.affinity or off_nodes(args.avoid_domain))
    return spec


def own_pod_spec(
    name: pulumi.Input[str],
    container: core.ContainerArgs,
    *,
    volumes: Sequence[core.VolumeArgs],
    avoid_domain: pulumi.Input[str],
) -> core.PodSpecArgs:
    """Returns a hardened pod spec that uses the ServiceAccount ``name``."""
    return core.PodSpecArgs(
        service_account_name=name,
        automount_service_account_token=False,
        enable_service_links=False,
        dns_config=build_dns_config(),
        security_context=pod_context(uid=APP_UID),
        affinity=off_nodes(avoid_domain),
        containers=[container],
        volumes=list(volumes),
    )


def volume(config_map: str) -> core.VolumeArgs:
    return core.VolumeArgs(name=config_map, config_map=core.ConfigMapVolumeSourceArgs(name=config_map))


def app_container(name: str, args: PodArgs) -> core.ContainerArgs:
    command = list(args.command) or None
    return core.ContainerArgs(
        name=name,
        image=args.image,
        image_pull_policy=args.pull_policy,
        command=None if args.keeps_entrypoint else command,
        args=command if args.keeps_entrypoint else None,
        termination_message_policy="FallbackToLogsOnError" if args.reports_log else None,
        env=reshape(list, args.env),
        env_from=reshape(list, args.env_from) or None,
        resources=requirements(args.resources, args.disk_request),
        security_context=container_context(),
        volume_mounts=[
            core.VolumeMountArgs(name="tmp", mount_path="/tmp"),
            *(
                core.VolumeMountArgs(name=name, mount_path=folder, read_only=True)
                for name, folder in args.config_maps.items()
            ),
            *args.volume_mounts,
        ],
    )


def ports(args: WorkloadArgs) -> list[Port]:
    exposed = args.exposure.target if args.exposure and not args.proxy else None
    return list(dict.fromkeys(port for port in (args.port, exposed, args.lives_on) if port is not None))


def service_spec(exposure: Exposure, pods: Mapping[str, str]) -> core.ServiceSpecArgs:
    return core.ServiceSpecArgs(
        type=exposure.type,
        cluster_ip="None" if exposure.headless else None,
        external_traffic_policy=exposure.external_traffic_policy or None,
        load_balancer_class=exposure.load_balancer_class or None,
        load_balancer_source_ranges=list(exposure.source_ranges) or None,
        selector=pods,
        ports=[core.ServicePortArgs(name=exposure.target.name, port=exposure.port, target_port=exposure.target.name)],
    )
