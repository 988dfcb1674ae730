"""Managed Redis: ElastiCache in two zones, encrypted at rest and in transit.

A failover can lose the latest writes, because ElastiCache confirms a write before its replica has it.
"""

from dataclasses import dataclass
from functools import partial

import pulumi
from pulumi_aws.elasticache import ParameterGroup, ParameterGroupParameterArgs, ReplicationGroup, SubnetGroup

from ...config.aws import ROTATE, AwsSettings
from ...config.checks import check_store_password
from ...config.settings import RedisSettings
from ...library.stores.redis import PORT
from .iam import TAGS
from .private_access import private_access

ENGINE = "redis"
VERSION = "7.1"
FAMILY = "redis7"
PASSWORD_CHECK = partial(check_store_password, "redisPassword", refused="._~+/=")
"""ElastiCache allows fewer special characters in a password than Redis does."""


@dataclass(frozen=True, kw_only=True)
class ElastiCacheArgs:
    settings: AwsSettings
    redis: RedisSettings
    protect: bool


class ElastiCache(pulumi.ComponentResource):
    """Ready when the primary accepts TLS connections with ``redisPassword``."""

    host: pulumi.Output[str]
    """The primary endpoint, which follows failovers."""

    def __init__(self, name: str, args: ElastiCacheArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:elasticache:ElastiCache", name, None, opts)
        child = pulumi.ResourceOptions(parent=self)
        subnets = SubnetGroup(name, subnet_ids=list(args.settings.subnets), tags=TAGS, opts=child)
        access = private_access(name, PORT, args.settings, child)
        parameters = ParameterGroup(
            name,
            family=FAMILY,
            # A full Redis refuses writes, and the API answers 429. Evicting would drop accepted scans.
            parameters=[ParameterGroupParameterArgs(name="maxmemory-policy", value="noeviction")],
            tags=TAGS,
            opts=child,
        )
        group = ReplicationGroup(
            name,
            description="Eco2: states, photos and outbox of the scans",
            engine=ENGINE,
            engine_version=VERSION,
            node_type=args.settings.elasticache_node_type,
            parameter_group_name=parameters.name,
            subnet_group_name=subnets.name,
            security_group_ids=[access.id],
            port=PORT,
            num_cache_clusters=2,
            automatic_failover_enabled=True,
            multi_az_enabled=True,
            at_rest_encryption_enabled=True,
            transit_encryption_enabled=True,
            auth_token=args.redis.password.apply(PASSWORD_CHECK),
            auth_token_update_strategy=args.settings.elasticache_token_update or ROTATE,
            # A snapshot would keep users' photos after they are deleted.
            snapshot_retention_limit=0,
            apply_immediately=True,
            tags=TAGS,
            # A changed strategy also resends the password to AWS, so the strategy changes only on request.
            opts=pulumi.ResourceOptions(
                parent=self,
                protect=args.protect or None,
                ignore_changes=[] if args.settings.elasticache_token_update else ["auth_token_update_strategy"],
            ),
        )
        self.host = group.primary_endpoint_address
        self.register_outputs({"host": self.host})
