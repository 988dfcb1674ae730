"""RabbitMQ's plugins, and the exchange types that they add."""

BUNDLED = tuple(
    f"rabbitmq_{name}"
    for line in (
        "amqp1_0 auth_backend_cache auth_backend_http auth_backend_internal_loopback auth_backend_ldap",
        "auth_backend_oauth2 auth_mechanism_ssl aws consistent_hash_exchange event_exchange exchange_federation",
        "federation federation_common federation_management federation_prometheus jms_topic_exchange management",
        "management_agent mqtt peer_discovery_aws peer_discovery_common peer_discovery_consul peer_discovery_etcd",
        "peer_discovery_k8s prometheus queue_federation random_exchange recent_history_exchange sharding shovel",
        "shovel_management shovel_prometheus stomp stream stream_common stream_management top tracing trust_store",
        "web_dispatch web_mqtt web_mqtt_examples web_stomp web_stomp_examples",
    )
    for name in line.split()
)
COMMUNITY = ("rabbitmq_delayed_message_exchange", "rabbitmq_lvc_exchange", "rabbitmq_message_deduplication")

EXCHANGE_TYPES = {
    **dict.fromkeys(("direct", "fanout", "headers", "topic", "x-local-random"), ""),
    "x-consistent-hash": "consistent_hash_exchange",
    "x-delayed-message": "delayed_message_exchange",
    "x-jms-topic": "jms_topic_exchange",
    "x-lvc": "lvc_exchange",
    "x-message-deduplication": "message_deduplication",
    "x-modulus-hash": "sharding",
    "x-random": "random_exchange",
    "x-recent-history": "recent_history_exchange",
}
"""The plugin that each type needs in RabbitMQ 4.2, without the prefix ``rabbitmq_``."""
HASH_ARGUMENTS = ("hash-header", "hash-property")
"""What a consistent-hash exchange can hash instead of the routing key."""
