"""The Pulumi program of Eco². It declares the stack's parts in dependency order."""

import gc

import pulumi

from infra.config import settings
from infra.services import outputs, stack
from infra.services.authz import Authz, AuthzArgs
from infra.services.autoscaling import Autoscaling, AutoscalingArgs
from infra.services.aws.cloud import cloud
from infra.services.broker import after, declare_broker, declare_messaging
from infra.services.character import Character, CharacterArgs
from infra.services.kafka.events import Kafka, KafkaArgs
from infra.services.namespaces import AUTH, CHARACTER, EVENTS, SCAN
from infra.services.rewards import Rewards, RewardsArgs
from infra.services.scan import Scan, ScanArgs
from infra.services.webhooks import Webhooks, WebhooksArgs

# Pulumi keeps the resources and their inputs until it exits, so garbage collection would only cost time.
gc.disable()

config = settings.load()
stack.verify_manifests(config)

aws = cloud(config)
network = stack.declare_network(config, aws)
broker = declare_broker(config, network.policies, *aws.nodes, *aws.volumes)
messaging = declare_messaging(config, broker, network.flows, network.policies)
redis = stack.declare_redis(config, aws, network)
postgres = stack.declare_postgres(config, aws, network)
platform = stack.platform_of(config, aws, broker, messaging, redis, postgres)

scan = Scan(
    "scan",
    ScanArgs(
        namespace=SCAN,
        platform=platform,
        api=config.api,
        worker=config.worker,
        model=config.model,
        webhooks=config.webhooks,
        gateway=config.own_gateway,
        on_aws=bool(config.aws.cluster_name),
        worker_reaches_internet=network.worker_reaches_internet,
    ),
    after(*messaging.ready, redis),
)
Autoscaling(
    "autoscaling",
    AutoscalingArgs(
        namespace=SCAN, api=config.api, worker=config.worker, cluster=broker.reference, broker_host=str(broker.host)
    ),
    after(scan),
)
character = Character(
    "character",
    CharacterArgs(namespace=CHARACTER, platform=platform, service=config.character, savers=config.savers),
    after(*messaging.ready, postgres),
)
Rewards(
    "rewards",
    RewardsArgs(
        namespace=SCAN,
        platform=platform,
        api=config.api,
        worker=config.rewards,
        beat=config.beat,
        character_host=character.host,
    ),
    after(scan, character),
)
Webhooks("webhooks", WebhooksArgs(namespace=SCAN, platform=platform, worker=config.webhooks), after(scan))
Authz("auth", AuthzArgs(namespace=AUTH, platform=platform, service=config.authz), after(*messaging.ready, redis))
if config.kafka.is_used:
    Kafka(
        "kafka",
        KafkaArgs(
            namespace=EVENTS,
            platform=platform,
            kafka=config.kafka,
            storage=config.storage,
            connect=config.kafka_connect,
            worker=config.events_worker,
            api=config.api,
            character_host=character.host,
        ),
        after(character, redis, network.policies, *aws.volumes),
    )

stack.declare_monitoring(config, aws, network, broker)

addresses = outputs.exports(scan.service, str(broker.name), config.own_gateway, config.api.url, str(broker.namespace))
for name, value in {**addresses, **aws.outputs}.items():
    pulumi.export(name, value)
