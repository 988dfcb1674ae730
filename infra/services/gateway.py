"""The gateway: Envoy in front of the API. app/gateway defines how it handles requests.

A POST that reaches a dead pod gets no response. Without a load balancer's health checks, such a pod receives requests
for about a minute.
"""

import json
import math
from dataclasses import dataclass, replace
from typing import cast

import pulumi
from pulumi_kubernetes.apps import v1 as apps
from pulumi_kubernetes.core import v1 as core

from ..application import (
    DRAIN_SECONDS,
    HEALTH_PORT,
    HEALTH_TLS_PORT,
    HTTP_PORT,
    HTTPS_PORT,
    METRICS_PORT,
    Address,
    Certificate,
    Tokens,
    build_envoy_bootstrap,
    max_drain_seconds,
    normalize_origins,
)
from ..application import Gateway as Configuration
from ..config.gateway import GatewaySettings
from ..library.kubernetes.credentials import fingerprint
from ..library.kubernetes.disruption import one_at_a_time
from ..library.kubernetes.dns import build_dns_config
from ..library.kubernetes.labels import metadata_of, selector
from ..library.kubernetes.placement import spread
from ..library.kubernetes.probes import Port, by_http
from ..library.kubernetes.resources import amount, requirements
from ..library.kubernetes.security import APP_UID, container_context, pod_context
from ..library.kubernetes.workload import KEEP_ALL, own_pod_spec, replicated, volume
from . import api_service, authz, namespaces
from .app_service import OnPlatform
from .declared import build_mesh_labels

APPLICATION = "scan"
SERVICE = "gateway"

HTTP = Port(name="http", number=HTTP_PORT)
HTTPS = Port(name="https", number=HTTPS_PORT)
METRICS = Port(name="metrics", number=METRICS_PORT)
HEALTH = Port(name="health", number=HEALTH_PORT)

CONFIGURATION = "eco2.dev/configuration"
"""A pod annotation that restarts Envoy when its configuration changes. Envoy reads the file only at startup."""
FOLDER = "/etc/gateway"
FILE = "envoy.json"
HEAP_SHARE = 0.75
"""The share of the memory limit above which Envoy rejects requests, to avoid being killed for lack of memory."""
END_SECONDS = 15
"""Time from SIGTERM to SIGKILL. The drain comes first and takes DRAIN_SECONDS, or longer with open requests."""

_SEARCH_ONLY = "no-tld-query"
"""When a DNS response is lost, glibc retries without a search domain and reports that the name does not exist. Envoy
would then forget all API pods. This resolver option skips that query for names without dots."""

_TLS = "tls"
_HEALTH_TLS = Port(name="health-tls", number=HEALTH_TLS_PORT)
_DISCOVERY_FILE = "certificate.json"
_CERTIFICATE = Certificate(folder="/etc/gateway-tls", discovery_file=f"{FOLDER}/{_DISCOVERY_FILE}")


@dataclass(frozen=True, kw_only=True)
class GatewayArgs(OnPlatform):
    settings: GatewaySettings
    api: Address
    is_ip_target: bool
    """Whether an AWS load balancer targets pod addresses directly. It takes minutes to add or remove a pod."""

    @property
    def drain_seconds(self) -> int:
        return api_service.IP_TARGET_DRAIN_SECONDS if self.is_ip_target else DRAIN_SECONDS

    @property
    def timeouts(self) -> pulumi.CustomTimeouts | None:
        minutes = api_service.IP_TARGET_START_MINUTES * (self.settings.replicas + 1)
        return pulumi.CustomTimeouts(update=f"{minutes}m") if self.is_ip_target else None


class Gateway(pulumi.ComponentResource):
    """Ready when all gateway pods are ready."""

    deployment: apps.Deployment

    def __init__(self, name: str, args: GatewayArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:gateway:Gateway", name, None, opts)
        metadata = metadata_of(name, args.namespace, APPLICATION, name)
        child = pulumi.ResourceOptions(parent=self)
        account = core.ServiceAccount(name, metadata=metadata, automount_service_account_token=False, opts=child)
        configuration = json.dumps(build_envoy_bootstrap(configured(args)), indent=1)
        files = {FILE: configuration}
        if args.settings.tls_secret:
            files[_DISCOVERY_FILE] = json.dumps(_CERTIFICATE.build_discovery_document(), indent=1)
        config_map = core.ConfigMap(name, metadata=metadata, data=files, opts=child)
        self.deployment = apps.Deployment(
            name,
            metadata=metadata,
            spec=deployment_spec(name, args, configuration),
            opts=pulumi.ResourceOptions(parent=self, depends_on=[account, config_map], custom_timeouts=args.timeouts),
        )
        if args.settings.replicas > 1:
            one_at_a_time(name, metadata, selector(APPLICATION, name), child)
        self.register_outputs({})


def configured(args: GatewayArgs) -> Configuration:
    settings = args.settings
    tokens = Tokens(
        issuer=settings.issuer,
        audience=settings.audience,
        jwks_uri=settings.jwks_uri,
        jwks=settings.jwks,
        audience_claim=settings.audience_claim,
    )
    return Configuration(
        api=replace(args.api, short_name=args.api.host.removesuffix(f".{args.namespace}.svc")),
        authz=Address(host=f"{authz.SERVICE}.{namespaces.AUTH}.svc", port=cast(int, authz.GRPC.number), is_fixed=True),
        heap_bytes=int(HEAP_SHARE * amount(settings.memory_limit)),
        tokens=tokens if settings.issuer else None,
        hosts=settings.list_hosts(api_service.NAME, args.namespace),
        otlp_endpoint=args.platform.otlp_endpoint,
        cors_origins=normalize_origins(settings.cors_origins.split(",")),
        certificate=_CERTIFICATE if settings.tls_secret else None,
        drain_seconds=args.drain_seconds,
    )


def deployment_spec(name: str, args: GatewayArgs, configuration: str) -> apps.DeploymentSpecArgs:
    replicas = args.settings.replicas
    spec = own_pod_spec(name, container(name, args), volumes=[volume(name)], avoid_domain=args.platform.avoid_domain)
    spec.dns_config = build_dns_config(_SEARCH_ONLY)
    spec.termination_grace_period_seconds = max_drain_seconds(args.drain_seconds) + END_SECONDS
    if secret := args.settings.tls_secret:
        # Only the pod's group may read the key.
        source = core.SecretVolumeSourceArgs(secret_name=secret, default_mode=0o440)
        spec.volumes = [volume(name), core.VolumeArgs(name=_TLS, secret=source)]
        spec.security_context = pod_context(uid=APP_UID, fs_group=APP_UID)
    if replicas > 1:
        spec.topology_spread_constraints = spread(selector(APPLICATION, name))
    annotations = {CONFIGURATION: fingerprint(configuration)}
    mesh = build_mesh_labels(name, args.namespace, has_mesh=args.platform.in_mesh)
    return replicated(
        name, APPLICATION, spec, replicas=replicas, rollout=KEEP_ALL, annotations=annotations, more_labels=mesh
    )


def container(name: str, args: GatewayArgs) -> core.ContainerArgs:
    images = args.platform.images
    resources = args.settings.resources
    threads = math.ceil(amount(cast(str, resources.cpu_limit)))
    drain = core.HTTPGetActionArgs(path="/drain", port=HEALTH.name)
    ports = [HTTP, METRICS, HEALTH]
    folders = {name: FOLDER}
    startup = by_http("/readyz", HEALTH.name, every=1, failures=60)
    if args.settings.tls_secret:
        # Probe over TLS, so that a pod with an unusable certificate never replaces a working one.
        startup.http_get = core.HTTPGetActionArgs(path="/readyz", port=_HEALTH_TLS.name, scheme="HTTPS")
        ports += [HTTPS, _HEALTH_TLS]
        folders[_TLS] = _CERTIFICATE.folder
    return core.ContainerArgs(
        name=name,
        image=images.gateway,
        image_pull_policy=images.pull_policy,
        args=["-c", f"{FOLDER}/{FILE}", "--concurrency", str(threads), "-l", "warning"],
        ports=[core.ContainerPortArgs(name=port.name, container_port=port.number) for port in ports],
        startup_probe=startup,
        liveness_probe=by_http("/livez", HEALTH.name, every=10, failures=3),
        readiness_probe=by_http("/readyz", HEALTH.name, every=5, failures=2),
        lifecycle=core.LifecycleArgs(pre_stop=core.LifecycleHandlerArgs(http_get=drain)),
        resources=requirements(resources),
        security_context=container_context(),
        volume_mounts=[
            core.VolumeMountArgs(name=folder, mount_path=folders[folder], read_only=True) for folder in folders
        ],
    )
