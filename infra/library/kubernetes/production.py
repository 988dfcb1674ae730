"""Warns about what a production stack lacks. Only the user can supply it, so nothing is refused."""

from ..engine.errors import warn_once
from .cluster import Cluster


def warn_if_unmonitored(cluster: Cluster) -> None:
    if cluster.production and not cluster.prometheus_namespace:
        warn_once(
            "This production stack has components without alerts. Set eco2:prometheusNamespace to the namespace of the "
            "cluster's Prometheus. If it has none, add Monitoring with receivers to the program, and pass its cluster "
            "to the other components. See docs/how-to/monitoring.md."
        )


def warn_about_missing_receivers(cluster: Cluster) -> None:
    if cluster.production:
        warn_once(
            "This production stack's alerts notify nobody. Pass receivers=AlertReceivers(...) to Monitoring. See "
            "docs/reference/components/monitoring.md."
        )


def warn_about_missing_backups(cluster: Cluster, database: str) -> None:
    if cluster.production:
        warn_once(
            f"The production database {database} has no backups. Pass "
            'backups=Backups(bucket=Bucket(url="s3://BUCKET/PATH", ...)) to PostgreSQL. See '
            "docs/reference/components/postgresql.md#backups."
        )
