"""Declares the AWS resources for an existing cluster: nodes, volumes, a registry and optional managed stores."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from importlib import metadata

import pulumi
from packaging.version import Version

from ...config.settings import Settings
from ...library.engine.errors import SettingsError
from ..postgres.postgres_config import DATABASE

_OLDEST_SDK = Version("7.51.1")
"""A project lists this SDK itself, so the extra `aws` in pyproject.toml does not restrict its version."""


@dataclass(frozen=True, kw_only=True)
class Cloud:
    """The AWS resources that the rest of the stack uses. Without AWS, all fields keep their defaults."""

    nodes: tuple[pulumi.Resource, ...] = ()
    """Resources that must exist before the brokers."""
    volumes: tuple[pulumi.Resource, ...] = ()
    """Resources that must exist before anything that claims a volume."""
    redis_host: pulumi.Input[str] | None = None
    """The hostname of ElastiCache, which accepts only TLS."""
    postgres_host: pulumi.Input[str] | None = None
    postgres_database: pulumi.Input[str] = DATABASE
    outputs: Mapping[str, pulumi.Input[str]] = field(default_factory=dict)
    backups: tuple[pulumi.Resource, ...] = ()
    """Resources that must exist before PostgreSQL's instances start."""
    backup_url: pulumi.Input[str] = ""
    """Where backups go with ``awsBackups``."""


def cloud(config: Settings) -> Cloud:
    """Declares the AWS resources that the settings enable. Raises ``SettingsError`` for conflicting settings."""
    if not config.aws.cluster_name:
        return Cloud()
    _check_sdk_version()
    # Imported here because pulumi_aws takes a second to load, and stacks without AWS do not need it.
    from .ebs import Ebs, EbsArgs
    from .elasticache import ElastiCache, ElastiCacheArgs
    from .nodes import DataNodes, DataNodesArgs
    from .rds import Rds, RdsArgs
    from .registry import Registry, RegistryArgs

    aws = config.aws
    protect = config.storage.protect_data
    nodes_args = DataNodesArgs(settings=aws, domain=config.rabbitmq.node_domain, brokers=config.rabbitmq.replicas)
    nodes = [] if config.rabbitmq.existing else [DataNodes("data", nodes_args)]
    needs_add_ons = aws.ebs_csi or config.backups.by_aws
    volumes = [Ebs("ebs", EbsArgs(settings=aws, storage_class=config.storage.storage_class))] if needs_add_ons else []
    outputs = {}
    backups = []
    if config.backups.by_aws:
        from .backups import AwsBackups, AwsBackupsArgs

        backups_args = AwsBackupsArgs(cluster_name=aws.cluster_name, settings=config.backups, protect=protect)
        backups.append(AwsBackups("postgres-backups", backups_args))
        outputs["backup_url"] = backups[0].url
    if aws.repository:
        outputs["app_repository"] = Registry("app", RegistryArgs(repository=aws.repository, protect=protect)).url
    redis = postgres = None
    database: pulumi.Input[str] = DATABASE
    if aws.elasticache_node_type:
        redis = ElastiCache("redis", ElastiCacheArgs(settings=aws, redis=config.redis, protect=protect)).host
    if aws.rds_instance_class:
        rds = Rds("postgres", RdsArgs(settings=aws, postgres=config.postgres, protect=protect))
        postgres = rds.host
        database = rds.database
    return Cloud(
        nodes=tuple(nodes),
        volumes=tuple(volumes),
        redis_host=redis,
        postgres_host=postgres,
        postgres_database=database,
        outputs=outputs,
        backups=tuple(backups),
        backup_url=outputs.get("backup_url", ""),
    )


def _check_sdk_version() -> None:
    installed = next((sdk.version for sdk in metadata.distributions(name="pulumi-aws")), None)
    if not installed or Version(installed) < _OLDEST_SDK:
        raise SettingsError(
            f"awsClusterName needs pulumi-aws {_OLDEST_SDK} or later (installed: {installed or 'none'}). "
            "Require it in the program's requirements.txt, and run `pulumi install`. Outside a project, install "
            "eco2-async[aws]."
        )
