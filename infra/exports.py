"""The names that users import from ``eco2``."""

from .library.celery.app import CeleryApp, Publisher
from .library.celery.arguments import (
    Beat,
    Egress,
    Migration,
    Pod,
    RedisResults,
    ResultsFromSecret,
    Scale,
    SharedVolume,
    Worker,
)
from .library.celery.web import Flower, HTTPRoute, Ingress, Web
from .library.engine.replaced_images import keep_running_images
from .library.kubernetes.cluster import Cluster, Images, Operators
from .library.kubernetes.resources import Resources
from .library.monitoring.installation import Monitoring
from .library.monitoring.receivers import AlertReceivers
from .library.postgres.backups import Backups, Bucket, Restore
from .library.postgres.component import PostgreSQL
from .library.protection.lifting import watch_for_removals
from .library.rabbitmq.clients import VhostClient, VhostViewer
from .library.rabbitmq.component import RabbitMQ
from .library.rabbitmq.definitions import Binding, Exchange, Policy, Queue
from .library.rabbitmq.vhost import Vhost
from .library.settings.cluster import cluster_from_config
from .library.stores.component import Redis

# A program may read its image as soon as it has imported the components.
keep_running_images()
watch_for_removals()

__all__ = [
    "AlertReceivers",
    "Backups",
    "Beat",
    "Binding",
    "Bucket",
    "CeleryApp",
    "Cluster",
    "Egress",
    "Exchange",
    "Flower",
    "HTTPRoute",
    "Images",
    "Ingress",
    "Migration",
    "Monitoring",
    "Operators",
    "Pod",
    "Policy",
    "PostgreSQL",
    "Publisher",
    "Queue",
    "RabbitMQ",
    "Redis",
    "RedisResults",
    "Resources",
    "Restore",
    "ResultsFromSecret",
    "Scale",
    "SharedVolume",
    "Vhost",
    "VhostClient",
    "VhostViewer",
    "Web",
    "Worker",
    "cluster_from_config",
]
