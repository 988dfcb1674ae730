"""Reads the pod template in a workload's inputs, of which any part may be secret or unknown."""

from collections.abc import Mapping
from typing import Any

from eco2._cli.preview.differences import get_value_at_path
from eco2._cli.preview.names import Names
from eco2._engine.events import Json

_TEMPLATES = {
    "apps/DaemonSet": "spec.template",
    "apps/Deployment": "spec.template",
    "apps/ReplicaSet": "spec.template",
    "apps/StatefulSet": "spec.template",
    "batch/CronJob": "spec.jobTemplate.spec.template",
    "batch/Job": "spec.template",
    "core/Pod": "",
}
_STORE_IMAGES = Names(
    postgresql="postgres postgresql postgis pgvector timescaledb",
    databases="mysql mariadb mongo mongodb cassandra clickhouse-server etcd minio",
    caches="redis redis-stack* valkey",
    brokers="rabbitmq kafka cp-kafka nats",
    search="elasticsearch opensearch",
)
"""The last part of the names of the images that store data."""


def get_template(kind: str, inputs: Json) -> Json:
    """Returns an empty object if the kind has no pods."""
    return get_object(inputs, _TEMPLATES[kind]) if kind in _TEMPLATES else {}


def has_labels(kind: str, inputs: Json, selector: Json) -> bool:
    return selector.items() <= get_object(get_template(kind, inputs), "metadata.labels").items()


def list_store_containers(kind: str, inputs: Json) -> list[Json]:
    containers = list_objects(get_template(kind, inputs), "spec.containers")
    return [item for item in containers if get_name_and_tag(item.get("image")).partition(":")[0] in _STORE_IMAGES]


def get_name_and_tag(image: object) -> str:
    return str(image).partition("@")[0].rpartition("/")[2]


def get_object(value: Any, path: str) -> Json:
    found = get_value_at_path(value, path)
    return found if isinstance(found, Mapping) else {}


def list_objects(value: Any, path: str) -> list[Json]:
    found = get_value_at_path(value, path)
    return [item for item in found if isinstance(item, Mapping)] if isinstance(found, list) else []
