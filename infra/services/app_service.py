"""A service that runs the application's image. Jobs (app_job.py) use the same pod configuration."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

import pulumi
from pulumi_kubernetes.core import v1 as core

from ..application import topology
from ..config.images import ImageSettings
from ..config.services import BeatSettings, Replicated
from ..library.engine.errors import SettingsError
from ..library.kubernetes.credentials import FINGERPRINT, fingerprint
from ..library.kubernetes.placement import fast_eviction_tolerations
from ..library.kubernetes.probes import METRICS, Port
from ..library.kubernetes.workload import (
    CONSUMER,
    REPLACE_ONE,
    Exposure,
    PodArgs,
    Probes,
    Rollout,
    Workload,
    WorkloadArgs,
    worker_rollout,
)
from .declared import build_mesh_labels
from .platform import Platform, broker_config_maps, broker_env, log_env, tracing_env

HEALTH = Port(name="health", number=9001)
"""A separate port for health checks, so that a web server answers them even when requests are queued."""
_CROWDED_START_SECONDS = 300


@dataclass(frozen=True, kw_only=True)
class AppPodArgs(PodArgs):
    images: ImageSettings
    image: str = field(init=False)
    pull_policy: str = field(init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "image", self.images.app)
        object.__setattr__(self, "pull_policy", self.images.pull_policy)


@dataclass(frozen=True, kw_only=True)
class AppServiceArgs(AppPodArgs, WorkloadArgs):
    service: topology.Service | None = None
    """How the service uses RabbitMQ. If None, it is looked up by name in app/topology.py."""


class AppService(Workload):
    """A ``Workload`` whose Deployment is annotated with how it uses RabbitMQ."""

    TYPE = "eco2:app_service:AppService"

    def __init__(self, name: str, args: AppServiceArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(name, replace(args, annotations={**messages_of(name, args.service), **args.annotations}), opts)


def _find_service(name: str) -> topology.Service | None:
    return next((service for service in topology.SERVICES if service.name == name), None)


def messages_of(service: str, known: topology.Service | None) -> dict[str, str]:
    """Returns annotations that list the service's queues and exchanges. The policy pack reads them."""
    definition = known or _find_service(service)
    if definition is None:
        raise SettingsError(f"AppService {service!r} needs service=Service(...), to declare how it uses RabbitMQ.")
    sent = [f"{task.exchange}/{task.queue}" for task in topology.TASKS if task.exchange in definition.publishes]
    named = {
        "consumes": definition.consumes,
        "publishes": definition.publishes,
        "listens": definition.listens,
        "sends": sent,
    }
    return {f"eco2.dev/{verb}": ",".join(names) for verb, names in named.items() if names}


@dataclass(frozen=True, kw_only=True)
class OnPlatform:
    """Arguments of a component that runs services of the app's image."""

    namespace: str
    platform: Platform


def _with_longer_startup(probes: Probes) -> Probes:
    """Extends the startup probe. After a drain, many pods start at once, and killing slow ones only delays them."""
    return replace(probes, startup_seconds=max(probes.startup_seconds, _CROWDED_START_SECONDS))


def _require_service(name: str) -> topology.Service:
    service = _find_service(name)
    if service is None or not service.command:
        raise SettingsError(
            f"app/topology.py has no service {name!r} with a command and RabbitMQ permissions. "
            "Declare it in ALL_SERVICES."
        )
    return service


def service_args(
    args: OnPlatform,
    application: str,
    name: str,
    settings: Replicated | BeatSettings,
    *,
    env: Sequence[core.EnvVarArgs],
    secrets: Sequence[pulumi.Input[str]],
    port: Port = METRICS,
    lives_on: Port | None = None,
    rollout: Rollout | None = REPLACE_ONE,
    probes: Probes = CONSUMER,
    exposure: Exposure | None = None,
) -> AppServiceArgs:
    """Returns the arguments of a service that has a RabbitMQ user. The defaults suit a queue consumer.

    ``env`` is added to the broker's connection variables. A change in ``secrets`` restarts the pods. The default
    ``rollout`` applies only if the platform has no ``worker_surge``.
    """
    service = _require_service(name)
    platform = args.platform
    return AppServiceArgs(
        namespace=args.namespace,
        application=application,
        images=platform.images,
        command=list(service.command),
        port=port,
        lives_on=lives_on,
        replicas=settings.replicas,
        most_replicas=settings.most_replicas,
        rollout=worker_rollout(platform.worker_surge) if rollout is REPLACE_ONE else rollout,
        reports_log=True,
        probes=_with_longer_startup(probes) if platform.high_availability else probes,
        resources=settings.resources,
        avoid_domain=platform.avoid_domain,
        tolerations=fast_eviction_tolerations() if platform.high_availability and settings.replicas == 1 else (),
        env=[*broker_env(platform, name), *env, *log_env(platform), *(tracing_env(platform) if service.traced else [])],
        config_maps=broker_config_maps(platform),
        pod_annotations={FINGERPRINT: fingerprint(*secrets, platform.users[name].identity)},
        pod_labels=build_mesh_labels(name, args.namespace, has_mesh=platform.in_mesh),
        exposure=exposure,
    )
