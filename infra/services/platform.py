"""The infrastructure that the application's services share, and the environment variables that point to it."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import pulumi
from pulumi_kubernetes.core.v1 import EnvVarArgs, Secret

from ..application import topology
from ..config.images import ImageSettings
from ..config.kafka import KAFKA
from ..config.rabbitmq import RabbitmqSettings
from ..config.settings import PostgresSettings, RedisSettings
from ..library.kubernetes.credentials import plain_env, secret, secret_env
from ..library.kubernetes.labels import metadata_of
from ..library.rabbitmq import cluster as rabbitmq
from ..library.rabbitmq import trust as broker_trust
from ..library.rabbitmq.users import User
from ..library.stores import redis
from ..library.stores.store import PASSWORD_KEY
from .postgres import postgres_config

REDIS_SECRET = "redis"
POSTGRES_SECRET = "postgres"


@dataclass(frozen=True, kw_only=True)
class Platform:
    images: ImageSettings
    log_level: str
    otlp_endpoint: str
    rabbitmq: RabbitmqSettings
    redis: RedisSettings
    postgres: PostgresSettings
    rabbitmq_host: str
    redis_host: pulumi.Input[str]
    redis_tls: bool
    postgres_host: pulumi.Input[str]
    postgres_database: pulumi.Input[str]
    users: Mapping[str, User]
    avoid_domain: str
    """The node domain that is reserved for the brokers."""
    event_bus: str
    high_availability: bool
    worker_surge: bool
    redis_sentinels: Sequence[str]
    """The Sentinels as ``host:port``. If empty, clients connect to ``redis_host``."""
    redis_primary_name: str
    in_mesh: bool
    """Whether the application's pods have Istio sidecars."""


def broker_env(platform: Platform, service: str) -> list[EnvVarArgs]:
    user, settings = platform.users[service], platform.rabbitmq
    address = {
        "RABBITMQ_HOST": platform.rabbitmq_host,
        "RABBITMQ_PORT": str(rabbitmq.amqp_port(settings)),
        "RABBITMQ_VHOST": topology.VHOST,
    }
    tls = {"RABBITMQ_CA_FILE": f"{broker_trust.FOLDER}/{broker_trust.KEY}"} if settings.tls_ca else {}
    return [
        *plain_env(address | tls),
        secret_env("RABBITMQ_USERNAME", user.secret_name, "username"),
        secret_env("RABBITMQ_PASSWORD", user.secret_name, "password"),
    ]


def broker_config_maps(platform: Platform) -> dict[str, str]:
    return {broker_trust.NAME: broker_trust.FOLDER} if platform.rabbitmq.tls_ca else {}


def redis_env(platform: Platform) -> list[EnvVarArgs]:
    address = {"REDIS_HOST": platform.redis_host, "REDIS_PORT": str(redis.PORT)}
    tls = {"REDIS_TLS": "true"} if platform.redis_tls else {}
    if platform.redis_sentinels:
        address["REDIS_SENTINELS"] = ",".join(platform.redis_sentinels)
        address["REDIS_PRIMARY_NAME"] = platform.redis_primary_name
    return [*plain_env(address | tls), secret_env("REDIS_PASSWORD", REDIS_SECRET, PASSWORD_KEY)]


def postgres_env(platform: Platform) -> list[EnvVarArgs]:
    address = {
        "POSTGRES_HOST": platform.postgres_host,
        "POSTGRES_PORT": str(postgres_config.PORT),
        "POSTGRES_DATABASE": platform.postgres_database,
        "POSTGRES_USERNAME": postgres_config.USER,
    }
    return [*plain_env(address), secret_env("POSTGRES_PASSWORD", POSTGRES_SECRET, PASSWORD_KEY)]


def bus_env(platform: Platform) -> list[EnvVarArgs]:
    """Returns the variables for services that publish events. The application defaults to RabbitMQ."""
    return plain_env({"EVENT_BUS": KAFKA} if platform.event_bus == KAFKA else {})


def log_env(platform: Platform) -> list[EnvVarArgs]:
    return plain_env({"LOG_LEVEL": platform.log_level})


def tracing_env(platform: Platform) -> list[EnvVarArgs]:
    """Returns the tracing variables, for pods that infra/services/flows.py allows to reach the collector."""
    return plain_env({"OTEL_EXPORTER_OTLP_ENDPOINT": platform.otlp_endpoint} if platform.otlp_endpoint else {})


@dataclass(frozen=True, kw_only=True)
class Credentials:
    """Creates an application's Secrets in its namespace, because pods cannot read Secrets in other namespaces."""

    namespace: str
    application: str
    parent: pulumi.Resource

    def redis(self, platform: Platform) -> Secret:
        return self.secret(REDIS_SECRET, {PASSWORD_KEY: platform.redis.password})

    def postgres(self, platform: Platform) -> Secret:
        return self.secret(POSTGRES_SECRET, {PASSWORD_KEY: platform.postgres.password})

    def secret(self, name: str, values: Mapping[str, pulumi.Input[str]]) -> Secret:
        metadata = metadata_of(name, self.namespace, self.application, "credentials")
        opts = pulumi.ResourceOptions(parent=self.parent)
        return secret(f"{self.application}-{name}", metadata, values, opts)
