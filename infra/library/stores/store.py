"""The common parts of a single Redis or PostgreSQL: one pod with a volume and a metrics exporter."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import cast

import pulumi
from pulumi_kubernetes.apps import v1 as apps
from pulumi_kubernetes.core import v1 as core
from pulumi_kubernetes.meta.v1 import LabelSelectorArgs, ObjectMetaArgs

from ..kubernetes import volumes
from ..kubernetes.changes import get_value_at_path
from ..kubernetes.cluster import Images, Storage
from ..kubernetes.credentials import FINGERPRINT, fingerprint, secret
from ..kubernetes.dns import build_dns_config
from ..kubernetes.labels import labels, metadata_of, selector
from ..kubernetes.placement import off_nodes
from ..kubernetes.probes import METRICS, by_connection, by_http
from ..kubernetes.resources import Resources, requirements
from ..kubernetes.security import APP_UID, container_context, pod_context

DATA_DIR = "/data"
PASSWORD_KEY = "password"
EXPORTER_RESOURCES = Resources(cpu_request="10m", cpu_limit="200m", memory_request="32Mi", memory_limit="128Mi")


@dataclass(frozen=True, kw_only=True)
class StoreArgs:
    namespace: pulumi.Input[str]
    images: Images
    storage: Storage
    avoid_domain: pulumi.Input[str]
    """The domain of the brokers' nodes, which the pod avoids."""
    external_host: pulumi.Input[str] | None = None
    """The hostname of a server outside the cluster. With None, the store runs in the cluster."""


@dataclass(frozen=True, kw_only=True)
class Server:
    """The parts that differ between stores. The containers can mount ``data``, ``config`` and ``credentials``."""

    component: str
    """The component label, which is also the name of the port."""
    port: int
    files: Mapping[str, pulumi.Input[str]]
    """The files in the volume ``config``."""
    password: pulumi.Output[str]
    secrets: Mapping[str, pulumi.Input[str]]
    """The files in the volume ``credentials``."""
    storage: pulumi.Input[str]
    grace_seconds: int
    containers: Sequence[core.ContainerArgs]
    volumes: Sequence[core.VolumeArgs] = ()
    hooks: pulumi.ResourceHookBinding | None = None
    """Additional hooks of the StatefulSet."""


def serve(name: str, args: StoreArgs, server: Server, parent: pulumi.Resource) -> None:
    """Declares the store's objects under ``parent``. Clients connect to the Service ``name``."""
    declare_service(name, args, server, parent, declare_store_workload(name, args, server, parent))


def declare_store_workload(name: str, args: StoreArgs, server: Server, parent: pulumi.Resource) -> apps.StatefulSet:
    """Declares all of the store's objects except the clients' Service."""
    headless = f"{name}-headless"
    metadata = metadata_of(name, args.namespace, name, server.component)
    child = pulumi.ResourceOptions(parent=parent)
    needed = [
        core.ServiceAccount(name, metadata=metadata, automount_service_account_token=False, opts=child),
        core.ConfigMap(name, metadata=metadata, data=server.files, opts=child),
        secret(name, metadata, server.secrets, child),
        core.Service(
            headless,
            metadata=metadata_of(headless, args.namespace, name, server.component),
            spec=service_spec(name, server, cluster_ip="None"),
            opts=child,
        ),
    ]
    opts = pulumi.ResourceOptions(parent=parent, depends_on=needed, hooks=server.hooks)
    return declare_stateful_set(name, name, args, server, stateful_set_spec(name, args, server, headless), opts)


def declare_stateful_set(
    name: str, store: str, args: StoreArgs, server: Server, spec: apps.StatefulSetSpecArgs, opts: pulumi.ResourceOptions
) -> apps.StatefulSet:
    """Declares a StatefulSet of the store named ``store``. Its volumes can grow."""
    requested = volumes.request_annotation(server.storage, args.storage.storage_class)
    stateful_set = apps.StatefulSet(
        name,
        metadata=metadata_of(name, args.namespace, store, server.component, requested),
        spec=spec,
        opts=volumes.options_with_volume_checks(volumes.STATEFUL_SET, opts, protect=args.storage.protect_data),
    )
    template_size = stateful_set.spec.apply(
        lambda deployed: get_value_at_path(deployed, "volume_claim_templates[0].spec.resources.requests.storage")
    )
    claims = [f"data-{name}-{index}" for index in range(cast(int, spec.replicas))]
    volumes.expand_claims(stateful_set, template_size, server.storage, args.namespace, claims)
    return stateful_set


def declare_service(name: str, args: StoreArgs, server: Server, parent: pulumi.Resource, pods: pulumi.Resource) -> None:
    metadata = metadata_of(name, args.namespace, name, server.component)
    after_pods = pulumi.ResourceOptions(parent=parent, depends_on=[pods])
    core.Service(name, metadata=metadata, spec=service_spec(name, server), opts=after_pods)


def service_spec(name: str, server: Server, cluster_ip: str | None = None) -> core.ServiceSpecArgs:
    port = core.ServicePortArgs(name=server.component, port=server.port, target_port=server.component)
    return core.ServiceSpecArgs(cluster_ip=cluster_ip, selector=selector(name, server.component), ports=[port])


def stateful_set_spec(
    name: str, args: StoreArgs, server: Server, headless: str, pod: core.PodSpecArgs | None = None
) -> apps.StatefulSetSpecArgs:
    pod_labels = selector(name, server.component)
    # Files and password are read at the start only.
    read_at_start = fingerprint(*server.files.values(), server.password)
    claim = volumes.volume_claim(args.storage, server.storage)
    return apps.StatefulSetSpecArgs(
        service_name=headless,
        replicas=1,
        selector=LabelSelectorArgs(match_labels=pod_labels),
        template=core.PodTemplateSpecArgs(
            metadata=ObjectMetaArgs(labels=labels(name, server.component), annotations={FINGERPRINT: read_at_start}),
            spec=pod or pod_spec(name, args, server),
        ),
        volume_claim_templates=[
            core.PersistentVolumeClaimArgs(metadata=ObjectMetaArgs(name="data", labels=pod_labels), spec=claim)
        ],
    )


def pod_spec(name: str, args: StoreArgs, server: Server, config_map: str = "") -> core.PodSpecArgs:
    credentials = core.SecretVolumeSourceArgs(secret_name=name, default_mode=0o440)
    return core.PodSpecArgs(
        service_account_name=name,
        automount_service_account_token=False,
        enable_service_links=False,
        dns_config=build_dns_config(),
        security_context=pod_context(uid=APP_UID, fs_group=APP_UID),
        termination_grace_period_seconds=server.grace_seconds,
        priority_class_name=args.storage.priority_class or None,
        affinity=off_nodes(args.avoid_domain),
        containers=server.containers,
        volumes=[
            core.VolumeArgs(name="config", config_map=core.ConfigMapVolumeSourceArgs(name=config_map or name)),
            core.VolumeArgs(name="credentials", secret=credentials),
            *server.volumes,
        ],
    )


def exporter(
    image: pulumi.Input[str], pull_policy: pulumi.Input[str], env: Sequence[core.EnvVarArgs]
) -> core.ContainerArgs:
    """Returns the sidecar that exports a store's metrics. It can run as any user.

    A hung exporter is restarted long before its readiness probe fails, so that it never takes the store out of service.
    """
    return core.ContainerArgs(
        name="metrics",
        image=image,
        image_pull_policy=pull_policy,
        args=[f"--web.listen-address=:{METRICS.number}"],
        env=list(env),
        ports=[core.ContainerPortArgs(name=METRICS.name, container_port=METRICS.number)],
        resources=requirements(EXPORTER_RESOURCES),
        security_context=container_context(),
        readiness_probe=by_http("/", METRICS.name, every=5, failures=60),
        liveness_probe=by_connection(METRICS.name, every=30),
    )
