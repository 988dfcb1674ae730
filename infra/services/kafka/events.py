"""Declares the Kafka event bus: brokers (unless they exist), Debezium, its supervisor and the consumers."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

import pulumi
from pulumi_kubernetes.core.v1 import EnvVarArgs

from ...config.kafka import EventsWorkerSettings
from ...config.services import ApiSettings
from ...library.kubernetes import network
from ...library.kubernetes.credentials import FINGERPRINT, fingerprint, plain_env
from ...library.kubernetes.placement import fast_eviction_tolerations
from ...library.kubernetes.probes import METRICS
from ...library.kubernetes.workload import CONSUMER, REPLACE_ONE, worker_rollout
from ...library.settings.cluster import StorageSettings
from .. import declared, flows
from ..app_service import AppService, AppServiceArgs
from ..character import GRPC
from ..platform import Credentials, log_env, postgres_env, redis_env, tracing_env
from ..scan import state_env
from .clients import ACCOUNTS, CONNECT, OUTBOX, WORKER, identity_env, servers
from .connect import APPLICATION, SECRET, SECRET_KEY, Connect, ConnectArgs, debezium_password, password_env
from .strimzi import Strimzi, StrimziArgs


@dataclass(frozen=True, kw_only=True)
class KafkaArgs(ConnectArgs):
    storage: StorageSettings
    worker: EventsWorkerSettings
    api: ApiSettings
    character_host: str


class Kafka(pulumi.ComponentResource):
    """Ready when Debezium reads the outbox and the consumers have their partitions. Needs Character's tables."""

    def __init__(self, name: str, args: KafkaArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:kafka:Kafka", name, None, opts)
        platform = args.platform
        credentials = Credentials(namespace=args.namespace, application=APPLICATION, parent=self)
        needed: list[pulumi.Resource] = [
            credentials.postgres(platform),
            credentials.redis(platform),
            credentials.secret(SECRET, {SECRET_KEY: debezium_password(platform.postgres.password)}),
        ]
        if args.kafka.is_own:
            strimzi_args = StrimziArgs(
                namespace=args.namespace,
                settings=args.kafka,
                storage=args.storage,
                accounts=ACCOUNTS,
                # NetworkPolicies are additive, so the stack's policy admits any other clients that flows.py lists.
                clients=[peer for client in flows.KAFKA_CLIENTS for peer in network.peers(client)],
            )
            needed.append(Strimzi("strimzi", strimzi_args, pulumi.ResourceOptions(parent=self)))
        after = pulumi.ResourceOptions(parent=self, depends_on=needed)
        connect = Connect(CONNECT, args, after)
        outbox = outbox_args(args, connect.url)
        AppService(OUTBOX, outbox, pulumi.ResourceOptions(parent=self, depends_on=[connect]))
        AppService(WORKER, worker_args(args), after)
        self.register_outputs({})


def outbox_args(args: KafkaArgs, connect_url: str) -> AppServiceArgs:
    settings = {"KAFKA_CONNECT_URL": connect_url, "KAFKA_REPLICAS": str(args.kafka.copies)}
    return _client_args(args, OUTBOX, [*plain_env(settings), password_env()], replicas=1)


def worker_args(args: KafkaArgs) -> AppServiceArgs:
    character = {"CHARACTER_HOST": args.character_host, "CHARACTER_PORT": str(GRPC.number)}
    env = [*plain_env(character), *redis_env(args.platform), *state_env(args.api)]
    worker = _client_args(args, WORKER, env, replicas=args.worker.replicas)
    return replace(worker, rollout=worker_rollout(args.platform.worker_surge))


def _client_args(args: KafkaArgs, name: str, env: Sequence[EnvVarArgs], replicas: int) -> AppServiceArgs:
    """Returns the arguments of a service that uses Kafka and PostgreSQL, but not RabbitMQ."""
    platform = args.platform
    service = declared.BY_NAME[name]
    return AppServiceArgs(
        namespace=args.namespace,
        application=APPLICATION,
        images=platform.images,
        command=list(service.command),
        port=METRICS,
        replicas=replicas,
        rollout=REPLACE_ONE,
        reports_log=True,
        probes=CONSUMER,
        resources=args.worker.resources,
        avoid_domain=platform.avoid_domain,
        tolerations=fast_eviction_tolerations() if platform.high_availability and replicas == 1 else (),
        env=[
            *plain_env({"KAFKA_BOOTSTRAP_SERVERS": servers(args.kafka)}),
            *identity_env(args.kafka, name),
            *postgres_env(platform),
            *env,
            *(tracing_env(platform) if service.traced else []),
            *log_env(platform),
        ],
        pod_annotations={FINGERPRINT: fingerprint(platform.postgres.password, platform.redis.password)},
        # The namespace stays outside the mesh, because it also holds Kafka's brokers.
        pod_labels=declared.build_mesh_labels(name, args.namespace, has_mesh=platform.in_mesh),
        service=service,
    )
