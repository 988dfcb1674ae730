"""Kafka's clients, with their permissions and connection settings."""

from pulumi_kubernetes.core.v1 import EnvVarArgs

from ...application import topology
from ...config.kafka import KafkaSettings
from ...library.kubernetes.credentials import secret_env
from .. import namespaces
from .strimzi import AUTHORITY, BOOTSTRAP, PORT, Access

CONNECT = "kafka-connect"
OUTBOX = "outbox"
WORKER = "events-worker"

CONNECT_GROUP = "eco2-connect"
"""Kafka Connect's group ID and topic prefix. It is specific to Eco², so another Connect can share the brokers."""
_HEARTBEATS = "__debezium-heartbeat.eco2"
_TOPICS = tuple(topic.name for topic in topology.TOPICS)

ACCOUNTS = {
    CONNECT: (
        Access(topic=f"{CONNECT_GROUP}.", is_prefix=True, operations=("Create", "DescribeConfigs", "Read", "Write")),
        Access(group=CONNECT_GROUP, operations=("Read",)),
        Access(topic=_HEARTBEATS, operations=("Create", "Write")),
        *(Access(topic=topic, operations=("Write",)) for topic in _TOPICS),
    ),
    OUTBOX: tuple(Access(topic=topic, operations=("Describe",)) for topic in _TOPICS),
    WORKER: (
        *(Access(topic=topic, operations=("Read",)) for topic in _TOPICS),
        *(Access(group=group, operations=("Read",)) for group in topology.EVENT_GROUPS),
    ),
}
"""The minimum permissions of each client."""


def servers(settings: KafkaSettings) -> str:
    return settings.bootstrap or f"{BOOTSTRAP}.{namespaces.EVENTS}.svc:{PORT}"


def has_tls(settings: KafkaSettings) -> bool:
    return settings.is_own or bool(settings.secret)


def identity_env(settings: KafkaSettings, client: str) -> list[EnvVarArgs]:
    """Returns the variables with the client's certificates for mutual TLS."""
    if not has_tls(settings):
        return []
    authority, user_secret = (AUTHORITY, client) if settings.is_own else (settings.secret, settings.secret)
    return [
        secret_env("KAFKA_CA", authority, "ca.crt"),
        secret_env("KAFKA_CERTIFICATE", user_secret, "user.crt"),
        secret_env("KAFKA_KEY", user_secret, "user.key"),
    ]
