"""Recognises the resources that hold data, in a plan or state of any release."""

import re
from collections.abc import Mapping
from typing import Any

from .resource_types import SECRET, STATEFUL_SET

GENERATED_SECRET = "generated-secret"
"""The component label of the Secrets for an app's ``generated_secrets``."""
MESSAGE_HOLDER = re.compile(r"kubernetes:rabbitmq\.com/\w+:(Queue|Vhost|RabbitmqCluster)")
"""Matches the types whose deletion deletes messages."""

_KUBERNETES_KINDS: Mapping[str, tuple[str, ...]] = {
    "core": ("Namespace", "PersistentVolumeClaim"),
    "apps": ("StatefulSet",),
    "rabbitmq.com": ("RabbitmqCluster", "Vhost", "Queue"),
    "postgresql.cnpg.io": ("Cluster",),
    "monitoring.coreos.com": ("Prometheus",),
    "kafka.strimzi.io": ("Kafka", "KafkaNodePool", "KafkaTopic"),
}
_AWS_KINDS: Mapping[str, tuple[str, ...]] = {
    "ecr": ("Repository",),
    "elasticache": ("ReplicationGroup",),
    "rds": ("Instance",),
    "s3": ("Bucket",),
}


def holds_data(type_token: str, inputs: Mapping[str, Any]) -> bool:
    """Returns whether deleting or replacing a resource loses data."""
    metadata = inputs.get("metadata")
    labels = metadata.get("labels") if isinstance(metadata, Mapping) else None
    component = labels.get("app.kubernetes.io/component") if isinstance(labels, Mapping) else None
    if type_token == SECRET:
        return component == GENERATED_SECRET
    if type_token == STATEFUL_SET and component == "sentinel":
        return False
    package, _, rest = type_token.partition(":")
    kinds = {"kubernetes": _KUBERNETES_KINDS, "aws": _AWS_KINDS}.get(package, {})
    return rest.rpartition(":")[2] in kinds.get(rest.partition("/")[0], ())
