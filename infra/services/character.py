"""The Character service, its migration and cache warm-up Jobs, and the two workers that save rewards."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import pulumi
from pulumi_kubernetes.core.v1 import EnvVarArgs

from ..application import topology
from ..config.services import CharacterSettings, SaverSettings
from ..library.kubernetes.credentials import plain_env
from ..library.kubernetes.probes import Port
from ..library.kubernetes.workload import CACHE, KEEP_ALL, NAMES_SETTLE_SECONDS, ROUTES_SETTLE_SECONDS, Exposure
from . import declared
from .app_job import AppJob, AppJobArgs
from .app_service import AppService, AppServiceArgs, OnPlatform, service_args
from .platform import Credentials, broker_config_maps, broker_env, bus_env, log_env, postgres_env

APPLICATION = "character"
SERVICE = "character"
MIGRATION = "character-migration"
WARM_UP = "character-warm-up"
SAVERS = {service.name: service.command[-1] for service in topology.SERVICES if "app.savers" in service.command}
"""Maps each saver's name, which is also its RabbitMQ user, to its argument for ``app.savers``."""

GRPC = Port(name="grpc", number=50051)


@dataclass(frozen=True, kw_only=True)
class CharacterArgs(OnPlatform):
    service: CharacterSettings
    savers: SaverSettings


class Character(pulumi.ComponentResource):
    """Ready when all pods are ready and have been told to reload the catalogue. Migrations run first."""

    host: str
    """The in-cluster DNS name, which resolves to the addresses of all pods."""

    def __init__(self, name: str, args: CharacterArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:character:Character", name, None, opts)
        credentials = Credentials(namespace=args.namespace, application=APPLICATION, parent=self)
        password = credentials.postgres(args.platform)
        migration = AppJob(MIGRATION, migration_args(args), self._child_options(password))
        service = AppService(SERVICE, character_args(args), self._child_options(migration))
        for saver in SAVERS:
            AppService(saver, saver_args(args, saver), self._child_options(migration))
        AppJob(WARM_UP, warm_up_args(args), self._child_options(service))
        self.host = f"{SERVICE}.{args.namespace}.svc"
        self.register_outputs({"host": self.host})

    def _child_options(self, needed: pulumi.Resource) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(parent=self, depends_on=[needed])


def migration_args(args: CharacterArgs) -> AppJobArgs:
    return job_args(args, MIGRATION, postgres_env(args.platform), {})


def warm_up_args(args: CharacterArgs) -> AppJobArgs:
    platform = args.platform
    env = [*broker_env(platform, SERVICE), *postgres_env(platform), *log_env(platform)]
    return job_args(args, WARM_UP, env, broker_config_maps(platform))


def job_args(args: CharacterArgs, name: str, env: Sequence[EnvVarArgs], config_maps: Mapping[str, str]) -> AppJobArgs:
    return AppJobArgs(
        namespace=args.namespace,
        application=APPLICATION,
        images=args.platform.images,
        command=list(declared.BY_NAME[name].command),
        resources=args.service.resources,
        avoid_domain=args.platform.avoid_domain,
        env=env,
        config_maps=config_maps,
    )


def character_args(args: CharacterArgs) -> AppServiceArgs:
    retention = {"EVENT_RETENTION_DAYS": str(args.service.event_retention_days)}
    # With several pods, an update could replace all of them while clients still cache their addresses.
    settle_seconds = NAMES_SETTLE_SECONDS if args.service.replicas > 1 else ROUTES_SETTLE_SECONDS
    return service_args(
        args,
        APPLICATION,
        SERVICE,
        args.service,
        env=[*postgres_env(args.platform), *bus_env(args.platform), *plain_env(retention)],
        secrets=[args.platform.postgres.password],
        rollout=KEEP_ALL,
        probes=CACHE,
        exposure=Exposure(port=GRPC.number, target=GRPC, headless=True, settle_seconds=settle_seconds),
    )


def saver_args(args: CharacterArgs, name: str) -> AppServiceArgs:
    return service_args(
        args,
        APPLICATION,
        name,
        args.savers,
        env=postgres_env(args.platform),
        secrets=[args.platform.postgres.password],
    )
