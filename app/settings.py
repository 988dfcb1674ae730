"""The environment variables of the application's containers, read once per process. No secret has a default value."""

import json
import math
import re
import string
from enum import StrEnum
from typing import Annotated, Any, Literal, Self

from pydantic import (
    AfterValidator,
    BeforeValidator,
    Field,
    HttpUrl,
    NonNegativeInt,
    PositiveFloat,
    PositiveInt,
    SecretStr,
    model_validator,
)
from pydantic_settings import BaseSettings, NoDecode, SettingsConfigDict

from app.topology import VHOST, model_timeout

Port = Annotated[int, Field(ge=1, le=65535)]

_TRIMMED_CHARACTERS = string.whitespace + "\ufeff\u200b\u00a0\u3000\"'“”‘’"
"""Characters that files, shells and clipboards tend to leave around a value."""


def _trim_value(value: object) -> object:
    return value.strip(_TRIMMED_CHARACTERS) if isinstance(value, str) else value


def _validate_header_value(key: SecretStr) -> SecretStr:
    text = key.get_secret_value()
    if not (text.isascii() and text.isprintable()):
        raise ValueError("the key must be one line of printable ASCII characters")
    return key


def _parse_addresses(text: str) -> list[tuple[str, int]]:
    """Parses ``host:port,host:port``. An IPv6 address must be in brackets."""
    addresses = []
    for entry in text.split(",") if text.strip() else ():
        match = re.fullmatch(r"(?:([\w.-]+)|\[([\da-fA-F:.]+)\]):(\d{1,5})", entry.strip(), re.ASCII)
        if not match or not 1 <= int(match[3]) <= 65535:
            raise ValueError("REDIS_SENTINELS must be host:port of each Sentinel, with commas between them")
        addresses.append((match[1] or match[2], int(match[3])))
    return list(dict.fromkeys(addresses))


def _parse_request_fields(value: object) -> object:
    if not isinstance(value, str):
        return value
    usage = 'MODEL_REQUEST_FIELDS must be a JSON object, such as {"temperature": 0}'
    try:
        fields = json.loads(value.strip(_TRIMMED_CHARACTERS) or "{}")
    except ValueError:
        raise ValueError(usage) from None
    if not isinstance(fields, dict):
        raise ValueError(usage)
    if "model" in fields or "messages" in fields or fields.get("stream"):
        raise ValueError("MODEL_REQUEST_FIELDS must not set model, messages or stream")
    return fields


ModelTimeout = Annotated[float, Field(gt=0, allow_inf_nan=False)]
ModelName = Annotated[str, BeforeValidator(_trim_value)]


class Environment(BaseSettings):
    """The base class of all settings. Errors name the variable but never show its value, which may be a secret."""

    # A process uses one of these classes, so the validators of the others are never built.
    model_config = SettingsConfigDict(hide_input_in_errors=True, defer_build=True)


class EventBus(StrEnum):
    """The system that delivers events to their consumers."""

    RABBITMQ = "rabbitmq"
    """reward-worker publishes the events. The data behind ``GET /me`` is written together with them."""
    KAFKA = "kafka"
    """Debezium reads the events from PostgreSQL's write-ahead log."""


class ImageDownloader(StrEnum):
    """Who downloads the picture at a scan's ``image_url``."""

    WORKER = "worker"
    """scan-worker downloads it, and the model never sees a URL."""
    MODEL = "model"
    """The model gets the URL."""
    NONE = "none"
    """Only uploaded photos are accepted."""


def _check_downloader(value: object) -> object:
    if value not in list(ImageDownloader):
        raise ValueError(f"IMAGE_URL_DOWNLOADER must be worker, model or none (got {value!r}). Unset it to use worker")
    return value


Downloader = Annotated[ImageDownloader, BeforeValidator(_check_downloader)]


class ProcessSettings(Environment):
    """Logging and tracing settings."""

    log_level: str = "INFO"
    otel_exporter_otlp_endpoint: str = ""
    """The OTLP/HTTP endpoint for spans, such as http://collector:4318. Empty disables tracing."""


class BrokerSettings(ProcessSettings):
    """The connection to RabbitMQ, which almost every process needs."""

    rabbitmq_host: str
    rabbitmq_port: Port = 5672
    rabbitmq_vhost: str = VHOST
    rabbitmq_username: str
    rabbitmq_password: SecretStr
    rabbitmq_ca_file: str = ""
    """A PEM file of trusted CAs. If set, the broker must use TLS with a certificate for its hostname."""


class RedisSettings(Environment):
    """The connection to Redis, which stores the scans."""

    redis_host: str = ""
    redis_port: Port = 6379
    redis_password: SecretStr
    redis_tls: bool = False
    """Whether to connect with TLS. The image must trust the CA of the server's certificate."""

    redis_sentinels: str = ""
    """The Sentinels, as comma-separated ``host:port`` pairs. They use the same password as Redis.

    If set, the Sentinels' primary replaces ``redis_host``, and every write waits for a replica.
    """
    redis_primary_name: str = ""
    """The Sentinels' name for the primary and its replicas."""

    state_ttl_seconds: PositiveInt = 3600
    """This long after its last change, an unfinished scan fails and an ended one expires. No photo is kept longer."""

    @property
    def sentinel_addresses(self) -> list[tuple[str, int]]:
        return _parse_addresses(self.redis_sentinels)

    @model_validator(mode="after")
    def _check_redis_address(self) -> Self:
        if not self.sentinel_addresses:
            if not self.redis_host:
                raise ValueError("REDIS_HOST or REDIS_SENTINELS must be set")
        elif not self.redis_primary_name:
            raise ValueError("REDIS_SENTINELS needs REDIS_PRIMARY_NAME")
        elif self.redis_tls:
            raise ValueError("REDIS_SENTINELS cannot be used with REDIS_TLS")
        return self


class Settings(BrokerSettings, RedisSettings):
    """The settings of processes that need both RabbitMQ and Redis."""


class WebhookSettings(Environment):
    """The settings for signing and sending webhooks."""

    webhook_secret: SecretStr = SecretStr("")
    """The secret from which each user's signing secret is derived. Empty disables webhooks."""

    webhook_private_cidrs: str = ""
    """Comma-separated private CIDR ranges that webhooks may be sent to."""


class ApiSettings(Settings, WebhookSettings):
    port: Port = 8000
    health_port: Port = 9001

    character_host: str = "character"
    character_port: Port = 50051

    model_kind: str = "external"
    """The value "builtin" tells clients that the workers' model cannot answer questions."""
    model_timeout_seconds: ModelTimeout = model_timeout.DEFAULT_SECONDS
    """The workers' timeout of one model call. It tells clients how long a scan may take."""

    outbox_max_entries: PositiveInt = 5000
    """The limit of the scans, and of the webhooks, that wait for the broker. The default is 2 minutes at 40/s."""

    user_open_scans: NonNegativeInt = 0
    """The maximum number of waiting or running scans per user. 0 means unlimited."""

    user_scans_per_day: NonNegativeInt = 0
    """The maximum number of scans per user in any 24 hours. 0 means unlimited."""

    redis_memory_share: Annotated[float, Field(gt=0, le=1)] = 0.85
    """The fraction of Redis' maxmemory above which new scans get a 429. The rest is reserved for running scans."""

    publisher_threads: PositiveInt = 8
    """The number of scans that one process publishes concurrently."""

    streams_max: PositiveInt = 2000
    """The maximum number of open event streams per process."""

    image_url_downloader: Downloader = ImageDownloader.WORKER


class WorkerSettings(BrokerSettings):
    """The settings that all Celery workers share."""

    metrics_port: Port = 9000

    worker_concurrency: PositiveInt = 16
    """The number of tasks that a worker runs concurrently, each in its own thread."""

    broker_pool_size: PositiveInt = 2
    """The number of publishing connections. Each carries many messages at once, so more connections shrink batches."""

    shutdown_seconds: PositiveInt = 80
    """The time for tasks to finish after SIGTERM. Keep it between the longest task and the pod's grace period."""


class ScanWorkerSettings(WorkerSettings, Settings):
    model_base_url: Annotated[HttpUrl, BeforeValidator(_trim_value), Field(repr=False)]
    """The URL may contain a password or an API key, so it is hidden from ``repr``."""
    model_api_key: Annotated[SecretStr, BeforeValidator(_trim_value), AfterValidator(_validate_header_value)] = (
        SecretStr("")
    )
    """Leave it empty if the model needs no key."""
    model_vision: ModelName
    model_answer: ModelName
    model_timeout_seconds: ModelTimeout = model_timeout.DEFAULT_SECONDS
    """The total timeout of one model call, from connecting to the last byte."""
    model_request_fields: Annotated[
        dict[str, Any], NoDecode, BeforeValidator(_parse_request_fields), Field(default_factory=dict, repr=False)
    ]
    """A JSON object whose fields are added to each request. The value null removes a field."""
    image_url_downloader: Downloader = ImageDownloader.WORKER

    worker_concurrency: PositiveInt = 500
    """The default is high because almost all threads only wait for the model."""

    @property
    def extra_model_seconds(self) -> int:
        """How much longer than by default a model call may take. Leases and the shutdown grow by this time."""
        return math.ceil(max(self.model_timeout_seconds - model_timeout.DEFAULT_SECONDS, 0))

    @model_validator(mode="after")
    def _extend_shutdown(self) -> Self:
        if "shutdown_seconds" not in self.model_fields_set:
            self.shutdown_seconds += self.extra_model_seconds
        return self


class RewardSettings(RedisSettings):
    """The settings for granting rewards through Character and showing them in Redis."""

    character_host: str
    character_port: Port = 50051
    character_timeout_seconds: PositiveFloat = 10
    """The timeout of one reward decision, which normally takes about 10 ms.

    It covers the wait for a slow database, which would otherwise spend all its time on abandoned calls.
    """

    worker_concurrency: PositiveInt = 16
    """The number of concurrent rewards per process. One takes about 20 ms, so the default easily handles 40 scans/s."""


class RewardWorkerSettings(RewardSettings, WorkerSettings, Settings):
    event_bus: EventBus = EventBus.RABBITMQ


class WebhookWorkerSettings(WorkerSettings, RedisSettings, WebhookSettings):
    worker_concurrency: PositiveInt = 100
    """The default is high because almost all threads only wait for a receiver, for up to 15 s."""


class PostgresSettings(Environment):
    """The connection to PostgreSQL, which stores the reward decisions, the catalogue and the ownerships."""

    postgres_host: str
    postgres_port: Port = 5432
    postgres_database: str = "character"
    postgres_username: str = "postgres"
    postgres_password: SecretStr

    postgres_wait_seconds: PositiveFloat = 120
    """How long a migration waits for the database to accept connections."""


class CharacterSettings(BrokerSettings, PostgresSettings):
    port: Port = 50051
    metrics_port: Port = 9000

    database_connections: PositiveInt = 8
    """The number of concurrent decisions per process. Each holds a database connection for about 3 ms."""

    event_bus: EventBus = EventBus.RABBITMQ

    event_retention_days: NonNegativeInt = 0
    """Events are deleted after this many days. 0 keeps them forever."""

    drain_seconds: PositiveFloat = 5
    """How long new calls are still accepted after SIGTERM, while clients learn about the shutdown."""

    shutdown_seconds: PositiveFloat = 10
    """How long running calls may take to finish after the drain."""


class SaverSettings(BrokerSettings, PostgresSettings):
    """Settings of character-worker and users-worker."""

    metrics_port: Port = 9000

    batch_size: PositiveInt = 50
    """The maximum number of rows per INSERT. The saver prefetches twice as many messages."""

    batch_seconds: PositiveFloat = 5
    """The longest time that an event waits for its batch to fill."""


class KafkaSettings(ProcessSettings):
    """The connection to Kafka, if it is the event bus."""

    metrics_port: Port = 9000

    kafka_bootstrap_servers: str
    """One or more brokers, as comma-separated ``host:port`` pairs."""

    kafka_ca: str = ""
    """The trusted CA certificates in PEM format. Empty disables TLS."""
    kafka_certificate: str = ""
    kafka_key: SecretStr = SecretStr("")
    """The private key of the client certificate. Both are in PEM format."""

    @property
    def kafka(self) -> dict[str, str]:
        """The connection settings for the Kafka client."""
        tls = {
            "security.protocol": "ssl",
            "ssl.ca.pem": self.kafka_ca,
            "ssl.certificate.pem": self.kafka_certificate,
            "ssl.key.pem": self.kafka_key.get_secret_value(),
        }
        return {"bootstrap.servers": self.kafka_bootstrap_servers} | (tls if self.kafka_ca else {})


class EventsWorkerSettings(KafkaSettings, PostgresSettings, RewardSettings):
    batch_size: PositiveInt = 50
    """The maximum number of rows per INSERT."""

    batch_seconds: PositiveFloat = 1
    """The longest time that an event waits for its batch to fill."""


class OutboxSettings(KafkaSettings, PostgresSettings):
    kafka_connect_url: HttpUrl
    kafka_replicas: PositiveInt = 1
    """The replication factor of each topic."""

    debezium_password: SecretStr
    """The password of Debezium's PostgreSQL role. Kafka Connect needs it in a variable of the same name."""


class BeatSettings(BrokerSettings):
    metrics_port: Port = 9000

    deadletter_replay_seconds: PositiveInt = 300
    """The interval between replays of dead letters."""

    schedule_file: str = "/tmp/celerybeat-schedule"
    """The file in which beat records its last runs. Losing it is harmless."""


class GatewaySettings(Environment):
    """The inputs of Envoy's configuration. Without an issuer, the gateway trusts the X-User-ID header."""

    api_host: str = "scan-api"
    api_port: Port = 8000
    authz_host: str = "authz"
    authz_port: Port = 50052

    auth_issuer: str = ""
    auth_audience: str = ""
    auth_audience_claim: Literal["aud", "client_id"] = "aud"
    """The claim that names the audience. Cognito's access tokens have no ``aud``."""
    auth_jwks_uri: str = ""
    auth_jwks: str = ""
    """The issuer's key set itself, as an alternative to ``auth_jwks_uri``."""

    allowed_hosts: str = ""
    """The hostnames that a gateway without an issuer serves besides loopback names, separated by commas."""
    cors_origins: str = ""
    """The origins whose pages may call the API, separated by commas."""

    gateway_heap_bytes: PositiveInt = 512 * 1024 * 1024
    otel_exporter_otlp_endpoint: str = ""


class AuthzSettings(Settings):
    port: Port = 50052
    metrics_port: Port = 9000

    worker_threads: PositiveInt = 8
    """The number of concurrent checks per process. Checks do no I/O, so more threads would not help."""

    payload_header: str = ""
    """The header in which the gateway forwards the token's base64url payload. If empty, authz reads Authorization."""

    allow_anonymous: bool = False
    """Whether to allow requests without a token, with no user id. Invalid tokens are always rejected."""

    drain_seconds: PositiveFloat = 5
    """How long new checks are still answered after SIGTERM, while Envoy learns about the shutdown."""
