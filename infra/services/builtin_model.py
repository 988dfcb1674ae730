"""The built-in model: a server that scan-worker calls as it would call a provider. Its image holds the weights."""

from dataclasses import replace

from ..config.services import ModelSettings
from ..library.kubernetes.credentials import plain_env
from ..library.kubernetes.probes import METRICS, Port
from ..library.kubernetes.workload import KEEP_ALL, NAMES_SETTLE_SECONDS, Exposure, Probes
from . import declared
from .app_service import AppServiceArgs, OnPlatform
from .platform import log_env

APPLICATION = "scan"
SERVICE = "builtin-model"

HTTP = Port(name="http", number=8000)
PROBES = Probes(startup="/readyz", startup_seconds=180, readiness="/readyz")
"""A pod is ready when it has loaded the weights, which takes about 3 s of CPU."""


def _build_service_exposure(*, high_availability: bool) -> Exposure:
    """With high availability, the Service is headless: a worker can then skip a dead pod and try the next one."""
    if high_availability:
        name = f"{SERVICE}-pods"
        return Exposure(port=HTTP.number, target=HTTP, headless=True, name=name, settle_seconds=NAMES_SETTLE_SECONDS)
    return Exposure(port=HTTP.number, target=HTTP)


def base_url(namespace: str, *, high_availability: bool) -> str:
    name = _build_service_exposure(high_availability=high_availability).name or SERVICE
    return f"http://{name}.{namespace}.svc:{HTTP.number}/v1"


def build_server_args(args: OnPlatform, model: ModelSettings) -> AppServiceArgs:
    platform = args.platform
    service = declared.BY_NAME[SERVICE]
    return AppServiceArgs(
        namespace=args.namespace,
        application=APPLICATION,
        images=replace(platform.images, app=platform.images.model),
        command=list(service.command),
        port=METRICS,
        replicas=model.replicas,
        rollout=KEEP_ALL,
        probes=PROBES,
        resources=model.resources,
        avoid_domain=platform.avoid_domain,
        env=[*plain_env({"MODEL_THREADS": str(model.threads)}), *log_env(platform)],
        pod_annotations={},
        pod_labels=declared.build_mesh_labels(SERVICE, args.namespace, has_mesh=platform.in_mesh),
        exposure=_build_service_exposure(high_availability=platform.high_availability),
        service=service,
    )
