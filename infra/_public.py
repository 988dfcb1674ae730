"""The names that ``infra`` exports. They are loaded on first use."""

from .config.cluster import cluster_from_config
from .library.celery.app import CeleryApp, Publisher
from .library.celery.arguments import Beat, Egress, Pod, RedisResults, ResultsFromSecret, Scale, Worker
from .library.cluster import Cluster, Images, Operators
from .library.kubernetes.resources import Resources
from .library.monitoring.installation import Monitoring
from .library.monitoring.receivers import AlertReceivers
from .library.postgres.backups import Backups, Bucket, Restore
from .library.postgres.component import PostgreSQL
from .library.rabbitmq.component import RabbitMQ
from .library.stores.component import Redis

__all__ = [
    "AlertReceivers",
    "Backups",
    "Beat",
    "Bucket",
    "CeleryApp",
    "Cluster",
    "Egress",
    "Images",
    "Monitoring",
    "Operators",
    "Pod",
    "PostgreSQL",
    "Publisher",
    "RabbitMQ",
    "Redis",
    "RedisResults",
    "Resources",
    "Restore",
    "ResultsFromSecret",
    "Scale",
    "Worker",
    "cluster_from_config",
]
