"""Kafka Connect with Debezium, which reads events from PostgreSQL's log: one Deployment of Debezium's own image.

Strimzi's KafkaConnect would need an image that each user builds, and could not use a Kafka without Strimzi.
"""

import hashlib
import hmac
from dataclasses import dataclass

import pulumi
from pulumi_kubernetes.apps import v1 as apps
from pulumi_kubernetes.core import v1 as core

from ...config.kafka import KafkaConnectSettings, KafkaSettings
from ...library.kubernetes.credentials import FINGERPRINT, fingerprint, plain_env, secret_env
from ...library.kubernetes.disruption import one_at_a_time
from ...library.kubernetes.labels import metadata_of, selector
from ...library.kubernetes.placement import spread
from ...library.kubernetes.probes import Port, by_connection, by_http
from ...library.kubernetes.resources import requirements
from ...library.kubernetes.security import container_context
from ...library.kubernetes.workload import NEVER_TWO, REPLACE_ONE, Exposure, own_pod_spec, replicated, service_spec
from ..app_service import OnPlatform
from .clients import CONNECT, CONNECT_GROUP, has_tls, identity_env, servers

APPLICATION = "events"
REST = Port(name="http", number=8083)

SECRET = "debezium"
SECRET_KEY = "password"
PASSWORD = "DEBEZIUM_PASSWORD"
"""The connector's configuration refers to this variable instead of containing the password."""

WRITABLE = {"tmp": "/tmp", "config": "/kafka/config", "data": "/kafka/data", "logs": "/kafka/logs"}
"""The directories that the image writes to."""
AS_TEXT = "org.apache.kafka.connect.storage.StringConverter"


@dataclass(frozen=True, kw_only=True)
class ConnectArgs(OnPlatform):
    kafka: KafkaSettings
    connect: KafkaConnectSettings


class Connect(pulumi.ComponentResource):
    """Ready when it accepts connector configurations. Needs the Debezium Secret that events.py creates."""

    url: str

    def __init__(self, name: str, args: ConnectArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:kafka_connect:Connect", name, None, opts)
        metadata = metadata_of(name, args.namespace, APPLICATION, name)
        child = pulumi.ResourceOptions(parent=self)
        account = core.ServiceAccount(name, metadata=metadata, automount_service_account_token=False, opts=child)
        after = pulumi.ResourceOptions(parent=self, depends_on=[account])
        deployment = apps.Deployment(name, metadata=metadata, spec=deployment_spec(args), opts=after)
        after_deployment = pulumi.ResourceOptions(parent=self, depends_on=[deployment])
        service = service_spec(Exposure(port=REST.number, target=REST), selector(APPLICATION, name))
        core.Service(name, metadata=metadata, spec=service, opts=after_deployment)
        if args.platform.high_availability:
            one_at_a_time(name, metadata, selector(APPLICATION, name), child)
        self.url = f"http://{name}.{args.namespace}.svc:{REST.number}"
        self.register_outputs({"url": self.url})


def debezium_password(of_postgres: pulumi.Output[str]) -> pulumi.Output[str]:
    """Derives Debezium's database password from PostgreSQL's. The derived password does not reveal the original."""
    return of_postgres.apply(lambda key: hmac.new(key.encode(), SECRET.encode(), hashlib.sha256).hexdigest())


def password_env() -> core.EnvVarArgs:
    return secret_env(PASSWORD, SECRET, SECRET_KEY)


def deployment_spec(args: ConnectArgs) -> apps.DeploymentSpecArgs:
    read_at_start = fingerprint(debezium_password(args.platform.postgres.password))
    volumes = [core.VolumeArgs(name=name, empty_dir=core.EmptyDirVolumeSourceArgs()) for name in WRITABLE]
    spec = own_pod_spec(CONNECT, container(args), volumes=volumes, avoid_domain=args.platform.avoid_domain)
    annotations = {FINGERPRINT: read_at_start}
    if not args.platform.high_availability:
        return replicated(CONNECT, APPLICATION, spec, replicas=1, rollout=NEVER_TWO, annotations=annotations)
    spec.topology_spread_constraints = spread(selector(APPLICATION, CONNECT))
    return replicated(CONNECT, APPLICATION, spec, replicas=2, rollout=REPLACE_ONE, annotations=annotations)


def container(args: ConnectArgs) -> core.ContainerArgs:
    images = args.platform.images
    return core.ContainerArgs(
        name=CONNECT,
        image=images.kafka_connect,
        image_pull_policy=images.pull_policy,
        args=["start"],
        env=[
            *plain_env(environment(args.kafka)),
            password_env(),
            *identity_env(args.kafka, CONNECT),
            *(_build_takeover_env() if args.platform.high_availability else ()),
        ],
        ports=[core.ContainerPortArgs(name=REST.name, container_port=REST.number)],
        startup_probe=by_connection(REST.name, every=2, failures=300),
        liveness_probe=by_connection(REST.name, every=20, failures=3),
        readiness_probe=by_http("/", REST.name, every=5, failures=3),
        resources=requirements(args.connect.resources),
        security_context=container_context(),
        volume_mounts=[core.VolumeMountArgs(name=name, mount_path=path) for name, path in WRITABLE.items()],
    )


def _build_takeover_env() -> list[core.EnvVarArgs]:
    """Returns the variables for an active and a standby pod, which forward requests to each other by pod address."""
    address = core.EnvVarSourceArgs(field_ref=core.ObjectFieldSelectorArgs(field_path="status.podIP"))
    return [
        # Debezium's image derives the second variable from the first.
        core.EnvVarArgs(name="ADVERTISED_HOST_NAME", value_from=address),
        core.EnvVarArgs(name="CONNECT_REST_ADVERTISED_HOST_NAME", value_from=address),
        # By default, the standby waits five minutes before it takes over.
        *plain_env({"CONNECT_SCHEDULED_REBALANCE_MAX_DELAY_MS": "0"}),
    ]


def environment(kafka: KafkaSettings) -> dict[str, str]:
    """Returns the variables that the image turns into Kafka Connect's configuration."""
    copies = str(kafka.copies)
    return {
        "BOOTSTRAP_SERVERS": servers(kafka),
        "GROUP_ID": CONNECT_GROUP,
        "CONFIG_STORAGE_TOPIC": f"{CONNECT_GROUP}.configs",
        "OFFSET_STORAGE_TOPIC": f"{CONNECT_GROUP}.offsets",
        "STATUS_STORAGE_TOPIC": f"{CONNECT_GROUP}.status",
        "CONNECT_CONFIG_STORAGE_REPLICATION_FACTOR": copies,
        "CONNECT_OFFSET_STORAGE_REPLICATION_FACTOR": copies,
        "CONNECT_STATUS_STORAGE_REPLICATION_FACTOR": copies,
        "CONNECT_OFFSET_STORAGE_PARTITIONS": "1",
        "CONNECT_STATUS_STORAGE_PARTITIONS": "1",
        "CONNECT_LISTENERS": f"http://:{REST.number}",
        "CONNECT_KEY_CONVERTER": AS_TEXT,
        "CONNECT_VALUE_CONVERTER": AS_TEXT,
        "CONNECT_PLUGIN_DISCOVERY": "service_load",
        "CONNECT_CONFIG_PROVIDERS": "env",
        "CONNECT_CONFIG_PROVIDERS_ENV_CLASS": "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
        "KAFKA_HEAP_OPTS": "-XX:MaxRAMPercentage=50",
        **(tls() if has_tls(kafka) else {}),
    }


def tls() -> dict[str, str]:
    """Returns TLS settings for each of Connect's three clients: internal topics, producer and admin."""
    settings = {
        "SECURITY_PROTOCOL": "SSL",
        "SSL_TRUSTSTORE_TYPE": "PEM",
        "SSL_TRUSTSTORE_CERTIFICATES": "${env:KAFKA_CA}",
        "SSL_KEYSTORE_TYPE": "PEM",
        "SSL_KEYSTORE_CERTIFICATE_CHAIN": "${env:KAFKA_CERTIFICATE}",
        "SSL_KEYSTORE_KEY": "${env:KAFKA_KEY}",
    }
    clients = ("", "PRODUCER_", "ADMIN_")
    return {f"CONNECT_{client}{name}": value for client in clients for name, value in settings.items()}
