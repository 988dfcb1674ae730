"""What changing an argument does to a deployed component. tests/preview/test_change_effects.py checks every entry."""

import re
from collections.abc import Mapping
from enum import StrEnum


class Effect(StrEnum):
    IN_PLACE = "in place"
    RESTART = "restart"
    REFUSED = "refused"
    HIDES_DATA = "**hides data**"
    DELETES_EXCHANGE = "**deletes the exchange**"
    DELETES_MESSAGES = "**deletes messages**"
    LOSES_DATA = "**loses data**"


IN_PLACE, RESTART, REFUSED, HIDES_DATA, DELETES_EXCHANGE, DELETES_MESSAGES, LOSES_DATA = Effect
Effects = Mapping[str, Effect]
"""The effects of one argument by the kind of change. An empty key stands for any change."""


def _always(effect: Effect, arguments: str) -> dict[str, Effects]:
    return {argument: {"": effect} for argument in arguments.split()}


_NAME = {"with an alias": IN_PLACE, "without": LOSES_DATA}
_SIZE = {"larger": IN_PLACE, "smaller": REFUSED}
_CLUSTER = {"storage class": REFUSED, "images or placement": RESTART, "otherwise": IN_PLACE}
_VERSIONED_CLUSTER = {"older release series": REFUSED, **_CLUSTER}
_OWN_NAMESPACE = {"turned off": LOSES_DATA}
_PART = {"added": RESTART, "removed": LOSES_DATA}
_LIMITS = {"a lower limit that drops messages": DELETES_MESSAGES, "otherwise": IN_PLACE}
_BROKERS = {"more": RESTART, "fewer": REFUSED}
_PROMETHEUS_SIZE = {"larger": RESTART, "smaller": REFUSED}

COMPONENTS: dict[str, dict[str, Effects]] = {
    "RabbitMQ": {
        "name": _NAME,
        "cluster": _VERSIONED_CLUSTER,
        "replicas": _BROKERS,
        "storage": _SIZE,
        "create_namespaces": _OWN_NAMESPACE,
        **_always(REFUSED, "namespace"),
        **_always(RESTART, "resources additional_config tls_secret delay_start_seconds termination_grace_seconds"),
        **_always(IN_PLACE, "plugins tls_ca allowed_namespaces install_operators operators_namespace"),
    },
    "Vhost": {
        "name": _NAME,
        "exchanges": {"added": IN_PLACE, "direct one removed": LOSES_DATA, "other one removed": DELETES_EXCHANGE},
        "queues": {"added": IN_PLACE, "removed": LOSES_DATA},
        "policies": {"first `alternate-exchange` of a direct exchange": LOSES_DATA, **_LIMITS},
        **_always(REFUSED, "broker vhost"),
        **_always(IN_PLACE, "bindings create_vhost default_queue_type tags alert_backlog accept"),
        **_always(IN_PLACE, "max_connections max_queues"),
    },
    "Queue": {
        "retry_after": {"removed": LOSES_DATA, "otherwise": IN_PLACE},
        "policy": {"first `dead-letter-exchange`": LOSES_DATA, **_LIMITS},
        "dead_letter_policy": _LIMITS,
        "delivery_limit": {"lower, without a dead-letter queue": DELETES_MESSAGES, "otherwise": IN_PLACE},
        "defaults": {"turned off": LOSES_DATA},
        **_always(LOSES_DATA, "name"),
        **_always(REFUSED, "type arguments durable auto_delete"),
        **_always(IN_PLACE, "bindings redelivery_delay"),
    },
    "Exchange": {
        "existing": {"set on its only declaration": REFUSED, "otherwise": IN_PLACE},
        "name": {"of a direct exchange": LOSES_DATA, "otherwise": DELETES_EXCHANGE},
        "keep_unrouted": {"turned on": IN_PLACE, "turned off": LOSES_DATA},
        **_always(REFUSED, "type arguments durable auto_delete"),
    },
    "PostgreSQL": {
        "name": _NAME,
        "cluster": _VERSIONED_CLUSTER,
        "storage": _SIZE,
        "parameters": {"read at startup": RESTART, "otherwise": IN_PLACE},
        "backups": {"first endpoint or Pod Identity": RESTART, "otherwise": IN_PLACE},
        "restore": {"added or changed": REFUSED, "removed": IN_PLACE},
        "create_namespaces": _OWN_NAMESPACE,
        **_always(REFUSED, "namespace database owner"),
        **_always(RESTART, "resources"),
        **_always(IN_PLACE, "password clients extensions instances install_operator operator_namespace"),
    },
    "Redis": {
        "name": _NAME,
        "cluster": _CLUSTER,
        "storage": _SIZE,
        "create_namespace": _OWN_NAMESPACE,
        **_always(REFUSED, "namespace"),
        **_always(RESTART, "password memory high_availability"),
        **_always(IN_PLACE, "clients"),
    },
    "Monitoring": {
        "name": _NAME,
        "cluster": _CLUSTER,
        "storage": _PROMETHEUS_SIZE,
        **_always(RESTART, "retention_days resources replicas receivers"),
        **_always(IN_PLACE, "metrics_ports"),
    },
    "CeleryApp": {
        "name": _NAME,
        "workers": {"a queue removed": LOSES_DATA, "otherwise": RESTART},
        "beat": {"removed": LOSES_DATA, "otherwise": RESTART},
        "results": _PART,
        "shared": _PART,
        "generated_secrets": _PART,
        "dead_letter_policy": _LIMITS,
        "create_namespace": _OWN_NAMESPACE,
        **_always(REFUSED, "broker namespace"),
        **_always(RESTART, "image app env secret_env env_from_secrets env_from_config_maps pod"),
        **_always(RESTART, "web flower uses entrypoint"),
        **_always(IN_PLACE, "egress alert_backlog migrate"),
    },
    "SharedVolume": {
        "storage": _SIZE,
        **_always(REFUSED, "storage_class read_write_many"),
        "folders": {"added": RESTART, "moved or removed": HIDES_DATA},
    },
    "RedisResults": {"storage": _SIZE, **_always(RESTART, "memory high_availability")},
    "Beat": {"storage": {**_SIZE, "removed": LOSES_DATA}, **_always(RESTART, "cpu memory env pod options")},
}

SETTINGS: dict[str, Effects] = {
    "rabbitmqReplicas": _BROKERS,
    "rabbitmqImage": {"older release series": REFUSED, "otherwise": RESTART},
    "postgresImage": {"another major version": REFUSED, "otherwise": RESTART},
    "prometheusStorage": _PROMETHEUS_SIZE,
    "highAvailability": {"without `moveStores`": REFUSED},
    "eventBus": {"from `kafka`": LOSES_DATA},
    "monitoringOperator": {"turned off": LOSES_DATA},
    **dict.fromkeys(("rabbitmqStorage", "redisStorage", "postgresStorage", "kafkaStorage"), _SIZE),
    **_always(REFUSED, "storageClass kafkaReplicas rabbitmqExisting"),
    **_always(LOSES_DATA, "postgresHost"),
    **_always(RESTART, "storePriorityClass redisImage redisPassword redisMaxMemory redisResources"),
    **_always(RESTART, "postgresPassword postgresMaxConnections postgresResources"),
}
"""The settings of the stores in Eco²'s own stack."""


def describe_effect(effects: Effects) -> str:
    """Returns the text of a table cell."""
    sentences = (f"{change}: {effect}" if change else effect for change, effect in effects.items())
    return " ".join(re.sub(r"\w", lambda letter: letter[0].upper(), f"{text}.", count=1) for text in sentences)
