"""The stack's settings, read from ``pulumi.Config``.

Each field names its key in the ``eco2`` namespace. Pulumi.yaml declares each key's description, type and default.
Projects with another name get the same defaults.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Annotated, Any, TypeVar, get_type_hints

import pulumi

from ..library.engine.checks import at_least
from ..library.engine.errors import SettingsError
from ..library.kubernetes import priority
from ..library.kubernetes.cluster import Cluster
from ..library.kubernetes.live_checks import check_whole_stack
from ..library.kubernetes.resources import amount, quantity
from ..library.protection.lifting import allow_unprotecting_whole_stack
from ..library.settings.addresses import cidrs, port_numbers
from ..library.settings.cluster import OperatorSettings, StorageSettings
from ..library.settings.keys import CONFIG_NAMESPACE, Group, Key, declarations
from ..library.settings.unread_settings import refuse_unread_settings
from ..library.stores import redis
from .alerting import AlertingSettings
from .availability import AvailabilitySettings
from .aws import AwsSettings
from .backups import BackupSettings
from .checks import check_digests, check_password
from .exposure import check_deployed_load_balancer, check_exposure
from .gateway import GatewaySettings, has_internal_load_balancer
from .images import REQUIRED, ImageSettings
from .kafka import EventsWorkerSettings, KafkaConnectSettings, KafkaSettings
from .monitoring import AlertThresholdSettings, MonitoringSettings
from .network import LOAD_BALANCER, NetworkSettings, is_private
from .postgres import MoveSettings, PostgresOperatorSettings, check_stores
from .rabbitmq import RabbitmqSettings
from .resources import Component
from .services import (
    ApiSettings,
    AuthzSettings,
    BeatSettings,
    CharacterSettings,
    LoggingSettings,
    ModelSettings,
    RewardSettings,
    SaverSettings,
    TracingSettings,
    WebhookSettings,
    WorkerSettings,
)

AnyGroup = TypeVar("AnyGroup", bound=Group)


@dataclass(frozen=True, kw_only=True)
class RedisSettings(Component, redis.RedisSettings):
    component = "redis"
    password: Annotated[pulumi.Output[str], Key("redisPassword", check_password)]
    storage: Annotated[str, Key("redisStorage", quantity)]
    max_memory: Annotated[str, Key("redisMaxMemory", quantity)]

    def __post_init__(self) -> None:
        super().__post_init__()
        held = amount(self.max_memory)
        if held > 0.75 * amount(self.memory_limit):
            raise SettingsError(
                f"redisMaxMemory ({self.max_memory}) must be at most three quarters of redisResources.memoryLimit "
                f"({self.memory_limit}): Redis forks to rewrite its file, and would run out of memory."
            )
        if amount(self.storage) < redis.VOLUME_FACTOR * held:
            fitting = int(amount(self.storage) / redis.VOLUME_FACTOR / 2**20)
            raise SettingsError(
                f"redisStorage ({self.storage}) must be at least {redis.VOLUME_FACTOR} times redisMaxMemory "
                f"({self.max_memory}), or Redis cannot rewrite its files. Raise redisStorage to "
                f"{redis.format_min_storage(held)} if its StorageClass allows volume expansion, or lower "
                f"redisMaxMemory to {fitting}Mi if Redis holds less data than that. Both keep the volumes."
            )


CONNECTION_MEMORY = "4Mi"
"""The memory that one connection may use for sorting (PostgreSQL's default ``work_mem``)."""


@dataclass(frozen=True, kw_only=True)
class PostgresSettings(Component):
    component = "postgres"
    host: Annotated[str, Key("postgresHost")]
    password: Annotated[pulumi.Output[str], Key("postgresPassword", check_password)]
    storage: Annotated[str, Key("postgresStorage")]
    max_connections: Annotated[int, Key("postgresMaxConnections", at_least(20))]

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.max_connections * amount(CONNECTION_MEMORY) > 0.5 * amount(self.memory_limit):
            raise SettingsError(
                f"postgresMaxConnections ({self.max_connections}) times {CONNECTION_MEMORY} must be at most half of "
                f"postgresResources.memoryLimit ({self.memory_limit}): the server would run out of memory under load."
            )


_ONLY_PRIVATE_CLIENTS = (
    "clientCidrs has only private addresses, so the load balancer rejects every client on the internet. List the "
    "clients' addresses there, and those of the nodes and the load balancer in nodeCidrs. For private clients, "
    "request an internal load balancer: apiLoadBalancerScheme on AWS, apiServiceAnnotations elsewhere."
)


@dataclass(frozen=True, kw_only=True)
class Settings:
    images: ImageSettings
    operators: OperatorSettings
    network: NetworkSettings
    storage: StorageSettings
    rabbitmq: RabbitmqSettings
    redis: RedisSettings
    postgres: PostgresSettings
    api: ApiSettings
    worker: WorkerSettings
    model: ModelSettings
    rewards: RewardSettings
    beat: BeatSettings
    character: CharacterSettings
    savers: SaverSettings
    authz: AuthzSettings
    logging: LoggingSettings
    tracing: TracingSettings
    monitoring: MonitoringSettings
    alerts: AlertThresholdSettings
    aws: AwsSettings
    webhooks: WebhookSettings
    gateway: GatewaySettings
    kafka: KafkaSettings
    kafka_connect: KafkaConnectSettings
    events_worker: EventsWorkerSettings
    availability: AvailabilitySettings
    alerting: AlertingSettings
    postgres_operator: PostgresOperatorSettings
    backups: BackupSettings
    move: MoveSettings

    def __post_init__(self) -> None:
        threads = (self.worker.most_replicas or self.worker.replicas) * self.worker.concurrency
        object.__setattr__(self, "alerts", self.alerts.with_default_thresholds(threads))
        has_real_users = self.availability.production or bool(self.gateway.issuer)
        object.__setattr__(self, "api", self.api.with_default_limit(has_real_users=has_real_users))
        self._check_gateway_settings()
        check_exposure(self.api, self.own_gateway, is_internal=self.has_internal_load_balancer)
        check_stores(self.move, self.backups, is_high=self.availability.high, has_own_postgres=self.has_own_postgres)
        if self.backups.by_aws and not self.aws.cluster_name:
            raise SettingsError(
                "awsBackups needs awsClusterName. Outside of EKS, unset it and use backupUrl with keys."
            )
        self.alerting.check_prometheus(is_own=self.monitoring.operator)
        if self.kafka.is_used and self.aws.rds_instance_class:
            raise SettingsError(
                "eventBus kafka cannot be used with rdsInstanceClass: Debezium needs a replication role that "
                "the stack cannot create on RDS. Use PostgreSQL in the cluster, or eventBus rabbitmq."
            )
        if self.model.is_builtin and not self.images.model:
            raise SettingsError(
                "model builtin needs modelImage, the image that holds its weights. Build it from "
                "app/builtin_model/Dockerfile, push it, and use: pulumi config set eco2:modelImage NAME:TAG"
            )
        if self.images.digests == REQUIRED:
            check_digests(self.images_run())

    def _check_gateway_settings(self) -> None:
        gateway_settings = {
            "authIssuer": self.gateway.issuer,
            "allowedHosts": self.gateway.allowed_hosts,
            "corsOrigins": self.gateway.cors_origins,
            "gatewayTlsSecret": self.gateway.tls_secret,
            "apiCertificateArn": self.api.certificate_arn,
        }
        for key, value in gateway_settings.items():
            if value and self.own_gateway is None:
                raise SettingsError(
                    f"{key} is for the stack's own gateway, but gatewayNamespace replaces that gateway. "
                    f"Unset gatewayNamespace, or unset {key} and configure the cluster's gateway instead."
                )
        if self.has_tls and self.api.url.startswith("http://"):
            raise SettingsError(f"apiUrl must start with https://: the API serves only HTTPS (got {self.api.url!r}).")

    @property
    def cluster(self) -> Cluster:
        """The ``Cluster`` of the library's components. It has no Prometheus: the stack declares its own monitors."""
        return Cluster(
            images=self.images,
            operators=self.operators,
            storage_class=self.storage.storage_class,
            protect_data=self.storage.protect_data,
            priority_class=self.storage.priority_class or priority.ECO2,
            node_domain=self.rabbitmq.node_domain,
            api_cidrs=cidrs("kubernetesApiCidrs", self.network.kubernetes_api_cidrs),
            api_ports=port_numbers("kubernetesApiPorts", self.network.kubernetes_api_ports),
            webhook_namespace=self.network.webhook_namespace,
        )

    @property
    def has_tls(self) -> bool:
        return bool(self.gateway.tls_secret or self.api.certificate_arn)

    @property
    def own_gateway(self) -> GatewaySettings | None:
        """The gateway's settings, or None if the cluster's gateway replaces it."""
        return None if self.network.gateway_namespace else self.gateway

    @property
    def has_own_redis(self) -> bool:
        return not self.aws.elasticache_node_type

    @property
    def has_sentinels(self) -> bool:
        return self.availability.high and self.has_own_redis

    @property
    def has_own_postgres(self) -> bool:
        return not (self.aws.rds_instance_class or self.postgres.host)

    @property
    def has_replicated_postgres(self) -> bool:
        return self.availability.high and self.has_own_postgres

    @property
    def installs_postgres_operator(self) -> bool:
        return self.has_replicated_postgres and self.postgres_operator.is_own

    @property
    def has_internal_load_balancer(self) -> bool:
        return has_internal_load_balancer(self.api, on_aws=bool(self.aws.cluster_name))

    def images_run(self) -> dict[str, str]:
        elsewhere = {"nginxImage"}
        if not self.has_own_redis:
            elsewhere |= {"redisImage", "redisExporterImage"}
        if not self.has_own_postgres or (self.availability.high and not self.move.is_forward):
            elsewhere |= {"postgresImage", "postgresExporterImage"}
        if not self.has_replicated_postgres:
            elsewhere.add("postgresClusterImage")
        if not self.installs_postgres_operator:
            elsewhere.add("postgresOperatorImage")
        if self.rabbitmq.existing:
            elsewhere.add("rabbitmqImage")
        if not self.rabbitmq.own_operators:
            elsewhere |= {"clusterOperatorImage", "topologyOperatorImage"}
        if not self.monitoring.operator:
            elsewhere |= {"prometheusImage", "prometheusOperatorImage", "prometheusConfigReloaderImage"}
        if self.alerting.receivers is None:
            elsewhere.add("alertmanagerImage")
        if self.own_gateway is None:
            elsewhere.add("gatewayImage")
        if not self.kafka.is_used:
            elsewhere.add("kafkaConnectImage")
        if not self.model.is_builtin:
            elsewhere.add("modelImage")
        return {key: image for key, image in self.images.by_key().items() if key not in elsewhere}


def load() -> Settings:
    """Reads the whole configuration of the stack. Raises ``SettingsError`` for the first invalid value."""
    check_whole_stack()
    allow_unprotecting_whole_stack()
    refuse_unread_settings(declarations())
    return read_all()


def read_all() -> Settings:
    """Reads all groups of settings, without the checks of a running program. Raises ``SettingsError``."""
    availability = read(AvailabilitySettings)
    read_groups: dict[str, Any] = {
        name: availability.with_minimum_replicas(read(group)) for name, group in groups().items()
    }
    settings = Settings(**read_groups)
    check_deployed_load_balancer(settings.api)
    for warning in (*_load_balancer_warnings(settings), *_availability_warnings(settings)):
        pulumi.log.warn(warning)
    return settings


def _availability_warnings(settings: Settings) -> Iterator[str]:
    """Yields warnings about single points of failure."""
    stores = {"Redis": settings.has_own_redis, "PostgreSQL": settings.has_own_postgres}
    single = " and ".join(name for name, is_own in stores.items() if is_own)
    if single and settings.availability.production and not settings.availability.high:
        yield (
            f"The stack has a single pod of {single}, so one node failure can cause an outage. Set highAvailability. "
            "For a running stack, follow docs/how-to/high-availability.md."
        )
    if settings.availability.high and settings.rabbitmq.replicas == 1:
        yield "Scans stop while the only broker's node is unavailable. Set rabbitmqReplicas to 3."


def _load_balancer_warnings(settings: Settings) -> Iterator[str]:
    api = settings.api
    if api.service_type != LOAD_BALANCER or not api.client_cidrs:
        return
    may_be_internal = api.scheme == "internal" or api.annotations
    if not may_be_internal and all(is_private(cidr) for cidr in cidrs("clientCidrs", api.client_cidrs)):
        yield _ONLY_PRIVATE_CLIENTS


def read(group: type[AnyGroup]) -> AnyGroup:
    """Reads one group of settings, such as ``RabbitmqSettings``, without the others. Raises ``SettingsError``."""
    return group(**group.values(pulumi.Config(CONFIG_NAMESPACE)))


def groups() -> dict[str, type[Group]]:
    return get_type_hints(Settings)


def config_keys() -> dict[str, type]:
    objects = {group.resources_key(): dict for group in groups().values() if issubclass(group, Component)}
    return {key.name: type_ for group in groups().values() for type_, key in group.keys().values()} | objects
