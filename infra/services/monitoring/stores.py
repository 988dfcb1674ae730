"""Alerts for Redis and the replicated PostgreSQL."""

from collections.abc import Sequence

from ...config.settings import Settings
from ...library.monitoring.rules import Rule
from ...library.monitoring.stores import build_postgres_alerts, build_redis_alerts, build_rewrite_alert
from ...library.stores import replicated
from .. import namespaces
from ..postgres.move import CLUSTER
from .targets import INSTANCES, REDIS, SENTINELS

INSTANCE_COUNT = 3


def build_alert_groups(config: Settings) -> dict[str, Sequence[Rule]]:
    by_group: dict[str, Sequence[Rule]] = {}
    if config.has_own_redis:
        own = f'namespace="{namespaces.REDIS}"'
        failover = build_redis_alerts(REDIS.name, SENTINELS.name, replicated.PODS, own) if config.has_sentinels else ()
        by_group["eco2-redis"] = [*failover, build_rewrite_alert(REDIS.name, own)]
    if config.has_replicated_postgres:
        backup_hours = config.backups.max_age_hours if config.backups.is_enabled else 0
        by_group["eco2-postgres"] = list(build_postgres_alerts(INSTANCES.name, CLUSTER, INSTANCE_COUNT, backup_hours))
    return by_group
