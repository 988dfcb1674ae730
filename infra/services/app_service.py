"""One service of the app's image. Jobs (app_job.py) run in the same kind of pod."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

import pulumi
from pulumi_kubernetes.core import v1 as core

from .._app import topology
from ..config.cluster import Images
from ..config.services import Beat, Replicated
from ..library.checks import SettingsError
from ..library.kubernetes.credentials import FINGERPRINT, fingerprint
from ..library.kubernetes.placement import _leaving_dead_nodes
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
)
from .platform import Platform, broker_config_maps, broker_env, log_env, tracing_env

HEALTH = Port(name="health", number=9001)
"""Health pages of a web server, which answers them however many requests wait."""
_CROWDED_START_SECONDS = 300


@dataclass(frozen=True, kw_only=True)
class AppPodArgs(PodArgs):
    images: Images
    image: str = field(init=False)
    pull_policy: str = field(init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "image", self.images.app)
        object.__setattr__(self, "pull_policy", self.images.pull_policy)


@dataclass(frozen=True, kw_only=True)
class AppServiceArgs(AppPodArgs, WorkloadArgs):
    service: topology.Service | None = None
    """What it does on the broker. None: what app/topology.py says of the service of this name."""


class AppService(Workload):
    """A ``Workload`` whose Deployment says what it does on the broker."""

    _TYPE = "eco2:app_service:AppService"

    def __init__(self, name: str, args: AppServiceArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(name, replace(args, annotations={**messages_of(name, args.service), **args.annotations}), opts)


def messages_of(service: str, known: topology.Service | None = None) -> dict[str, str]:
    """What it does on the broker, as annotations: a container's command does not say it, and policies ask for it."""
    own = known or next((one for one in topology.SERVICES if one.name == service), None)
    if own is None:
        raise SettingsError(f"AppService {service!r} needs service=Service(...), to say what it does on the broker.")
    sent = [f"{task.exchange}/{task.queue}" for task in topology.TASKS if task.exchange in own.publishes]
    named = {"consumes": own.consumes, "publishes": own.publishes, "listens": own.listens, "sends": sent}
    return {f"eco2.dev/{doing}": ",".join(names) for doing, names in named.items() if names}


@dataclass(frozen=True, kw_only=True)
class OnPlatform:
    """Arguments of a component that runs services of the app's image."""

    namespace: str
    platform: Platform


def _patient(probes: Probes) -> Probes:
    """After a drain all pods of a node start at once. One that is ended for being slow has to begin again."""
    return replace(probes, startup_seconds=max(probes.startup_seconds, _CROWDED_START_SECONDS))


def service_args(
    args: OnPlatform,
    application: str,
    name: str,
    settings: Replicated | Beat,
    *,
    command: Sequence[str],
    env: Sequence[core.EnvVarArgs],
    secrets: Sequence[pulumi.Input[str]],
    traced: bool = True,
    port: Port = METRICS,
    lives_on: Port | None = None,
    rollout: Rollout | None = REPLACE_ONE,
    probes: Probes = CONSUMER,
    exposure: Exposure | None = None,
) -> AppServiceArgs:
    """A service with a RabbitMQ user; without more it is a consumer.

    ``env`` is what it is told besides the broker's address, and a change of ``secrets`` replaces its pods.
    """
    platform = args.platform
    return AppServiceArgs(
        namespace=args.namespace,
        application=application,
        images=platform.images,
        command=["python", "-m", *command],
        port=port,
        lives_on=lives_on,
        replicas=settings.replicas,
        most_replicas=settings.most_replicas,
        rollout=rollout,
        probes=_patient(probes) if platform.high_availability else probes,
        resources=settings.resources,
        avoid_domain=platform.avoid_domain,
        tolerations=_leaving_dead_nodes() if platform.high_availability and settings.replicas == 1 else (),
        env=[*broker_env(platform, name), *env, *log_env(platform), *(tracing_env(platform) if traced else [])],
        config_maps=broker_config_maps(platform),
        pod_annotations={FINGERPRINT: fingerprint(*secrets, platform.users[name].identity)},
        exposure=exposure,
    )
