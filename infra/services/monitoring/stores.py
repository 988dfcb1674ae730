"""Scrape targets and alerts for replicated Redis and PostgreSQL."""

from collections.abc import Iterator, Sequence

from ...config.settings import Settings
from ...library.monitoring.rules import Rule
from ...library.monitoring.stores import (
    POSTGRES_METRICS_PORT,
    build_postgres_alerts,
    build_redis_alerts,
    instance_labels,
)
from ...library.monitoring.targets import Target
from ...library.stores import redis, replicated
from .. import namespaces
from ..postgres.move import CLUSTER
from .targets import REDIS, of_app

SENTINELS = of_app(namespaces.REDIS, redis.COMPONENT, replicated.SENTINEL)
INSTANCES = Target(
    name=CLUSTER, namespace=namespaces.POSTGRES, pods=instance_labels(CLUSTER), port=POSTGRES_METRICS_PORT
)
INSTANCE_COUNT = 3


def list_scrape_targets(config: Settings) -> Iterator[Target]:
    """Yields the additional targets. Replicated Redis servers use the same target as a single server."""
    if config.has_sentinels:
        yield SENTINELS
    if config.has_replicated_postgres:
        yield INSTANCES


def build_alert_groups(config: Settings) -> dict[str, Sequence[Rule]]:
    by_group: dict[str, Sequence[Rule]] = {}
    if config.has_sentinels:
        own = f'namespace="{namespaces.REDIS}"'
        by_group["eco2-redis"] = list(build_redis_alerts(REDIS.name, SENTINELS.name, replicated.PODS, own))
    if config.has_replicated_postgres:
        backup_hours = config.backups.max_age_hours if config.backups._is_enabled else 0
        by_group["eco2-postgres"] = list(build_postgres_alerts(INSTANCES.name, CLUSTER, INSTANCE_COUNT, backup_hours))
    return by_group
