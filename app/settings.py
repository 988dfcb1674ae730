"""The environment of the app's containers, read once per process. No secret has a default."""

import re
import string
from enum import StrEnum
from typing import Annotated, Literal, Self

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
from pydantic_settings import BaseSettings, SettingsConfigDict

from app.topology import VHOST

Port = Annotated[int, Field(ge=1, le=65535)]

_WRAPPING = string.whitespace + "\ufeff\u200b\u00a0\u3000\"'“”‘’"
"""What files, shells and clipboards leave around a value."""


def _trimmed(value: object) -> object:
    return value.strip(_WRAPPING) if isinstance(value, str) else value


def _fit_for_a_header(key: SecretStr) -> SecretStr:
    text = key.get_secret_value()
    if not (text.isascii() and text.isprintable()):
        raise ValueError("the key must be one line of printable ASCII characters")
    return key


def _addresses(text: str) -> list[tuple[str, int]]:
    """Of ``host:port,host:port``. An IPv6 address stands in brackets."""
    addresses = []
    for entry in text.split(",") if text.strip() else ():
        found = re.fullmatch(r"(?:([\w.-]+)|\[([\da-fA-F:.]+)\]):(\d{1,5})", entry.strip(), re.ASCII)
        if not found or not 1 <= int(found[3]) <= 65535:
            raise ValueError("REDIS_SENTINELS must be host:port of each Sentinel, with commas between them")
        addresses.append((found[1] or found[2], int(found[3])))
    return list(dict.fromkeys(addresses))


ModelName = Annotated[str, BeforeValidator(_trimmed)]


class Environment(BaseSettings):
    """The base of all settings. An error names the variable, and shows no value: there are secrets among them."""

    # A process uses one of these classes, so the validators of the others are never built.
    model_config = SettingsConfigDict(hide_input_in_errors=True, defer_build=True)


class EventBus(StrEnum):
    """What brings events to those who work on them."""

    RABBITMQ = "rabbitmq"
    """reward-worker publishes them. What users see of themselves is written along with them."""
    KAFKA = "kafka"
    """Debezium reads them from PostgreSQL's log."""


class ProcessSettings(Environment):
    """How a process tells what it does."""

    log_level: str = "INFO"
    otel_exporter_otlp_endpoint: str = ""
    """Where spans go, by OTLP over HTTP: http://collector:4318. Empty: there are none."""


class BrokerSettings(ProcessSettings):
    """What nearly every process needs: the broker."""

    rabbitmq_host: str
    rabbitmq_port: Port = 5672
    rabbitmq_vhost: str = VHOST
    rabbitmq_username: str
    rabbitmq_password: SecretStr
    rabbitmq_ca_file: str = ""
    """PEM certificates of who may vouch for the broker; it must then speak TLS, under its host's name. Empty: plain."""


class RedisSettings(Environment):
    """Where the scans are."""

    redis_host: str = ""
    redis_port: Port = 6379
    redis_password: SecretStr
    redis_tls: bool = False
    """Whether Redis takes TLS alone. Its certificate must then be of an authority that the image trusts."""

    redis_sentinels: str = ""
    """Host and port of each Sentinel, with commas between them. They name the primary, in place of ``redis_host``, and
    take the same password. Each change then waits for a replica."""
    redis_primary_name: str = ""
    """The Sentinels' name for the primary and its replicas."""

    state_ttl_seconds: PositiveInt = 3600
    """A scan's record and what belongs to it live so long after the last write to it; a photo so long in all."""

    @property
    def sentinel_addresses(self) -> list[tuple[str, int]]:
        return _addresses(self.redis_sentinels)

    @model_validator(mode="after")
    def _leads_to_redis(self) -> Self:
        if not self.sentinel_addresses:
            if not self.redis_host:
                raise ValueError("REDIS_HOST or REDIS_SENTINELS must be set")
        elif not self.redis_primary_name:
            raise ValueError("REDIS_SENTINELS needs REDIS_PRIMARY_NAME")
        elif self.redis_tls:
            raise ValueError("REDIS_SENTINELS cannot be used with REDIS_TLS")
        return self


class Settings(BrokerSettings, RedisSettings):
    """What the processes of a scan need."""


class WebhookSettings(Environment):
    """How scans' ends are told to receivers."""

    webhook_secret: SecretStr = SecretStr("")
    """Of which the secret of each user is made. Empty: there are no webhooks."""

    webhook_private_cidrs: str = ""
    """Ranges of private addresses that webhooks may go to all the same, separated by commas."""


class ApiSettings(Settings, WebhookSettings):
    port: Port = 8000
    health_port: Port = 9001

    character_host: str = "character"
    character_port: Port = 50051

    model_kind: str = "external"
    """The value "builtin" tells clients that the workers' model cannot answer questions."""

    outbox_max_entries: PositiveInt = 5000
    """Scans that may wait for the broker. Above it new ones are answered 429. Two minutes of 40 scans a second."""

    user_open_scans: NonNegativeInt = 0
    """Scans of one user that may wait or run at the same time. 0 is no limit."""

    user_scans_per_day: NonNegativeInt = 0
    """Scans that one user may ask for in any 24 hours. 0 is no limit."""

    redis_memory_share: Annotated[float, Field(gt=0, le=1)] = 0.85
    """The share of Redis' maxmemory above which new scans are answered 429: the rest is for the scans under way."""

    redis_waitaof: bool = False
    """Answer 202 only when the scan is on Redis' disk. Costs up to a second where the AOF is synced every second."""

    publisher_threads: PositiveInt = 8
    """Scans that one process hands to the broker at the same time."""

    streams_max: PositiveInt = 2000
    """Event streams that one process keeps open."""


class WorkerSettings(BrokerSettings):
    """What each kind of Celery worker needs."""

    metrics_port: Port = 9000

    worker_concurrency: PositiveInt
    """Tasks that one worker runs at a time, a thread for each."""

    broker_pool_size: PositiveInt = 2
    """Connections for publishing. Each has many confirms under way; more of them make for smaller batches."""

    shutdown_seconds: PositiveInt = 80
    """How long tasks may finish after SIGTERM. Below the pod's grace period of 90 s, above a model call's 60 s."""


class ScanWorkerSettings(WorkerSettings, Settings):
    model_base_url: Annotated[HttpUrl, BeforeValidator(_trimmed), Field(repr=False)]
    """It may hold a password, or a key in its query."""
    model_api_key: Annotated[SecretStr, BeforeValidator(_trimmed), AfterValidator(_fit_for_a_header)] = SecretStr("")
    """Empty: the model needs none."""
    model_vision: ModelName
    model_answer: ModelName
    model_timeout_seconds: PositiveFloat = 60
    """Wall time of one model call, from the connection to the last byte."""

    worker_concurrency: PositiveInt = 500
    """Nearly all of them wait for the model."""


class RewardSettings(RedisSettings):
    """Who decides on rewards, and where they are shown."""

    character_host: str
    character_port: Port = 50051
    character_timeout_seconds: PositiveFloat = 2
    """How long Character may take for one decision. It takes some 10 ms."""

    worker_concurrency: PositiveInt = 16
    """Rewards that one process gives at a time. One takes some 20 ms, so these are far more than 40 scans a second
    need."""


class RewardWorkerSettings(RewardSettings, WorkerSettings, Settings):
    event_bus: EventBus = EventBus.RABBITMQ


class WebhookWorkerSettings(WorkerSettings, WebhookSettings):
    worker_concurrency: PositiveInt = 100
    """Nearly all of them wait for a receiver, for up to 15 s."""


class PostgresSettings(Environment):
    """Where the decisions, the catalogue and the ownerships are."""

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
    """Decisions that one process writes at the same time. Each takes some 3 ms, and a connection of the database."""

    event_bus: EventBus = EventBus.RABBITMQ

    event_retention_days: NonNegativeInt = 0
    """Events leave the store after so many days. 0: never."""

    drain_seconds: PositiveFloat = 5
    """From SIGTERM on new calls are still taken for so long: meanwhile clients hear that this process goes away."""

    shutdown_seconds: PositiveFloat = 10
    """How long calls may finish after that."""


class SaverSettings(BrokerSettings, PostgresSettings):
    """Settings of character-worker and users-worker."""

    metrics_port: Port = 9000

    batch_size: PositiveInt = 50
    """Rows of one INSERT. Twice as many messages are held."""

    batch_seconds: PositiveFloat = 5
    """No event waits longer for others to share its INSERT."""


class KafkaSettings(ProcessSettings):
    """Where events are, if they go by Kafka."""

    metrics_port: Port = 9000

    kafka_bootstrap_servers: str
    """Host and port of one or more brokers, with commas between them."""

    kafka_ca: str = ""
    """PEM certificates of who may vouch for the brokers. Empty: no TLS."""
    kafka_certificate: str = ""
    kafka_key: SecretStr = SecretStr("")
    """By which the brokers know this client, as PEM."""

    @property
    def kafka(self) -> dict[str, str]:
        """What the library needs to connect."""
        tls = {
            "security.protocol": "ssl",
            "ssl.ca.pem": self.kafka_ca,
            "ssl.certificate.pem": self.kafka_certificate,
            "ssl.key.pem": self.kafka_key.get_secret_value(),
        }
        return {"bootstrap.servers": self.kafka_bootstrap_servers} | (tls if self.kafka_ca else {})


class EventsWorkerSettings(KafkaSettings, PostgresSettings, RewardSettings):
    batch_size: PositiveInt = 50
    """Rows of one INSERT."""

    batch_seconds: PositiveFloat = 1
    """No event waits longer for others to share its INSERT."""


class OutboxSettings(KafkaSettings, PostgresSettings):
    kafka_connect_url: HttpUrl
    kafka_replicas: PositiveInt = 1
    """Copies of each topic, on as many brokers."""

    debezium_password: SecretStr
    """Of its role in PostgreSQL. Kafka Connect has it in a variable of the same name."""


class BeatSettings(BrokerSettings):
    metrics_port: Port = 9000

    deadletter_replay_seconds: PositiveInt = 300
    """So often dead letters are tried again."""

    schedule_file: str = "/tmp/celerybeat-schedule"
    """Where it keeps what it has sent last. It may be lost."""


class GatewaySettings(Environment):
    """What Envoy's configuration is made of. Without an issuer the gateway believes the header X-User-ID."""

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
    """The issuer's keys themselves, in place of their address."""

    cors_origins: str = ""
    """The origins whose pages may call the API, separated by commas."""

    gateway_heap_bytes: PositiveInt = 512 * 1024 * 1024
    otel_exporter_otlp_endpoint: str = ""


class AuthzSettings(Settings):
    port: Port = 50052
    metrics_port: Port = 9000

    worker_threads: PositiveInt = 8
    """Checks that one process answers at the same time. They wait for nothing, so more threads would not help."""

    payload_header: str = ""
    """The header in which the gateway forwards the token's payload (base64url). Empty: it forwards the token itself."""

    allow_anonymous: bool = False
    """Whether requests without a token are let through, without a user. A bad token is refused in any case."""

    drain_seconds: PositiveFloat = 5
    """From SIGTERM on new checks are still answered for so long: meanwhile Envoy hears that this process goes away."""
