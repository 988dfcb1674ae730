"""An example of each change in docs/_generators/effects.py, and the Pulumi program that declares them side by side.

The program also runs on the components of a release, so it imports only what that release has.
"""

import contextvars
import gc
import json
import os
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

import eco2
import pulumi
from pulumi.runtime import resource
from pulumi.runtime.settings import set_root_resource

from infra.config import settings
from infra.services import stack
from infra.services.aws.cloud import cloud
from infra.services.broker import declare_broker, declare_messaging
from infra.services.kafka.strimzi import Strimzi, StrimziArgs
from tests.common.stacks import PINNED, UNSET, stack_config

Arguments = Mapping[str, Any]

CLUSTER = replace(
    PINNED,
    prometheus_manifest=UNSET["prometheusOperatorManifest"],
    prometheus_sha256=UNSET["prometheusOperatorManifestSha256"],
    protect_data=False,
)
"""A disposable cluster, on which the engine carries out each change. test_deletion.py has the default protection."""
RESOURCES = eco2.Resources(cpu_request="1", cpu_limit="2", memory_request="3Gi", memory_limit="3Gi")
BUCKET = eco2.Bucket(url="s3://backups/shop")
PASSWORD = "another-unreal-password"
SHARED = eco2.SharedVolume(["/media"])
RENAMED = {"name": "renamed", "opts": pulumi.ResourceOptions(aliases=[pulumi.Alias(name="shop")])}
KAFKA = {"eventBus": "kafka", "kafkaConnectImage": "registry.example/connect:1", "kafkaReplicas": 3}
TLS = {"tls_secret": "tls", "tls_ca": os.environ.get("CA", "")}
DELETION = "would delete the exchange 'events'"
"""This refusal ends the program, so it is tested alone."""
DROPS = "a lower limit that drops messages"
BROKER_NAMESPACE = contextvars.ContextVar("namespace", default="mq")
"""Each case has its own, because the cases would otherwise share their queues."""


@dataclass(frozen=True)
class Case:
    owner: str
    argument: str
    change: str
    after: Arguments
    """The arguments that differ from ``before``."""
    before: Arguments = field(default_factory=dict)
    refusal: str = ""
    """A part of the error."""

    def __str__(self) -> str:
        return f"{self.owner}.{self.argument} {self.change}".strip()


def case(owner: str, argument: str, value: Any, change: str = "", refusal: str = "", **before: Any) -> Case:
    return Case(owner, argument, change, {argument: value}, before, refusal)


def any_change(owner: str, **values: Any) -> Iterator[Case]:
    return (case(owner, argument, value) for argument, value in values.items())


def sizes(owner: str, argument: str = "storage", **others: Any) -> Iterator[Case]:
    before: Arguments = {argument: "20Gi", **others}
    yield case(owner, argument, "1Ti", "larger", **before)
    yield case(owner, argument, "9000Mi", "smaller", "from 20Gi to 9000Mi", **before)


def names(owner: str, **before: Any) -> Iterator[Case]:
    yield Case(owner, "name", "with an alias", RENAMED, before)
    yield case(owner, "name", "renamed", "without")
    if owner != "Monitoring":
        yield case(owner, "namespace", "elsewhere", refusal="elsewhere")


def common(owner: str) -> Iterator[Case]:
    yield from names(owner)
    yield from sizes(owner)
    yield case(owner, "cluster", replace(CLUSTER, storage_class="fast"), "storage class", "from the default to fast")
    yield case(owner, "cluster", replace(CLUSTER, node_domain="data"), "images or placement")
    yield case(owner, "cluster", replace(CLUSTER, api_ports=(8443,), prometheus_namespace="metrics"), "otherwise")


def with_images(**images: str) -> eco2.Cluster:
    return replace(CLUSTER, images=eco2.Images(**images))


def broker_cases() -> Iterator[Case]:
    row = partial(case, "RabbitMQ")
    yield from common("RabbitMQ")
    yield row("cluster", with_images(rabbitmq="rabbitmq:4.1.1"), "older release series", "to 4.1")
    yield row("replicas", 3, "more")
    yield row("replicas", 1, "fewer", "from 3 to 1", replicas=3)
    yield row("create_namespaces", False, "turned off")
    yield row("install_operators", False, install_operators=True)
    yield row("tls_secret", "another", **TLS)
    yield row("tls_ca", TLS["tls_ca"] * 2, **TLS)
    yield from any_change("RabbitMQ", resources=RESOURCES, delay_start_seconds=9, termination_grace_seconds=99)
    yield from any_change("RabbitMQ", additional_config="channel_max = 256")
    yield from any_change("RabbitMQ", plugins=["rabbitmq_shovel"], allowed_namespaces=["a"], operators_namespace="a")


def plain_orders() -> list[Any]:
    return [eco2.Queue(name="orders", defaults=False)]


def policies_for_orders(limits: Arguments) -> list[Any]:
    return [eco2.Policy(name="limits", pattern="^orders$", apply_to="queues", definition=limits)]


def dead_letter_policies(owner: str) -> Iterator[Case]:
    yield case(owner, "dead_letter_policy", {"message-ttl": 86_400_000}, DROPS)
    yield case(owner, "dead_letter_policy", {"max-length-bytes": 2**30}, "otherwise")


def direct_exchange() -> list[object]:
    return [eco2.Exchange(name="events")]


def own_alternate() -> list[object]:
    definition = {"alternate-exchange": "to.orders"}
    return [eco2.Policy(name="rest", pattern="^events$", apply_to="exchanges", definition=definition)]


def vhost_cases() -> Iterator[Case]:
    """The values are functions, because the releases lack these classes."""
    row = partial(case, "Vhost")
    yield Case("Vhost", "name", "with an alias", RENAMED)
    yield row("name", "renamed", "without")
    yield row("broker", "other", refusal=".svc to other.")
    yield row("vhost", "other", refusal="from shop to other")
    yield row("queues", lambda: [eco2.Queue(name="orders"), eco2.Queue(name="mails")], "added")
    yield row("queues", [], "removed")
    yield row("exchanges", direct_exchange, "added")
    yield row("exchanges", [], "direct one removed", exchanges=direct_exchange)
    yield row("exchanges", [], "other one removed", exchanges=lambda: [eco2.Exchange(name="events", type="topic")])
    yield row("policies", own_alternate, "first `alternate-exchange` of a direct exchange", exchanges=direct_exchange)
    yield row("bindings", lambda: [eco2.Binding(exchange="amq.topic", queue="orders", routing_key="#")])
    for change, limits in ((DROPS, {"max-length": 1}), ("otherwise", {"consumer-timeout": 3_600_000})):
        yield row("policies", partial(policies_for_orders, limits), change, queues=plain_orders)
    yield from any_change("Vhost", create_vhost=False, default_queue_type="quorum", tags=["eu"], alert_backlog=5)
    yield row("accept", ["no-route:orders"])
    for limit in ("max_connections", "max_queues"):
        yield row(limit, 10, operator="1.20.1")


def queue_and_exchange_cases() -> Iterator[Case]:
    row = partial(case, "Queue")
    yield row("retry_after", "", "removed", retry_after="5s")
    yield row("retry_after", "9s", "otherwise", retry_after="5s")
    yield row("policy", {"dead-letter-exchange": "amq.fanout"}, "first `dead-letter-exchange`")
    yield row("policy", {"message-ttl": 1000}, "otherwise")
    yield row("policy", {"expires": 60_000}, DROPS)
    yield row("delivery_limit", 3, "lower, without a dead-letter queue", defaults=False)
    yield row("delivery_limit", 3, "otherwise")
    yield from dead_letter_policies("Queue")
    yield row("defaults", False, "turned off")
    yield from any_change("Queue", name="other", bindings={"amq.topic": ["#"]}, redelivery_delay="5s")
    yield case("Exchange", "name", "other", "of a direct exchange")
    yield case("Exchange", "name", "other", "otherwise", type="topic")
    yield case("Exchange", "keep_unrouted", True, "turned on", keep_unrouted=False)
    yield case("Exchange", "keep_unrouted", False, "turned off")
    yield case("Exchange", "existing", False, "otherwise", existing=True)
    yield case("Exchange", "existing", True, "set on its only declaration", DELETION)
    for owner, kind in (("Queue", "classic"), ("Exchange", "topic")):
        yield case(owner, "type", kind, refusal=f"to {kind}")
        yield case(owner, "arguments", {"x-note": "a"}, refusal="The arguments of")
        yield case(owner, "durable", False, refusal="The durability of", type=kind)
        yield case(owner, "auto_delete", True, refusal="The auto_delete of", type=kind)


def database_cases() -> Iterator[Case]:
    row = partial(case, "PostgreSQL")
    restore = eco2.Restore(bucket=BUCKET)
    newer = with_images(postgres_cluster="postgresql:18.1")
    own_s3 = replace(BUCKET, endpoint="https://s3.example")
    yield from common("PostgreSQL")
    yield row("cluster", CLUSTER, "older release series", "from 18 to 17", cluster=newer)
    yield row("database", "other", refusal="from app to other")
    yield row("owner", "other", refusal="from app to other", restore=restore)
    yield row("storage", "1Gi", "smaller", "from 10Gi to 1Gi", backups=backups_with_secret_url)
    yield row("extensions", ["cube"], extensions=["hstore"])
    yield row("parameters", {"max_connections": 200}, "read at startup")
    yield row("parameters", {"work_mem": "8MB"}, "otherwise")
    yield row("backups", eco2.Backups(bucket=own_s3), "first endpoint or Pod Identity")
    yield row("backups", eco2.Backups(bucket=BUCKET), "otherwise")
    yield row("restore", restore, "added or changed", "nothing would be restored")
    yield row("restore", None, "removed", restore=restore)
    yield row("create_namespaces", False, "turned off")
    yield row("install_operator", False, install_operator=True)
    yield from any_change("PostgreSQL", resources=RESOURCES, password=PASSWORD, clients=["a"])
    yield from any_change("PostgreSQL", instances=1, operator_namespace="a")


def backups_with_secret_url() -> eco2.Backups:
    return eco2.Backups(bucket=eco2.Bucket(url=pulumi.Output.secret("s3://backups/shop")))


def redis_and_monitoring_cases() -> Iterator[Case]:
    yield from common("Redis")
    yield from any_change("Redis", password=PASSWORD, memory="1Gi", high_availability=True, clients=["a"])
    yield case("Redis", "high_availability", False, high_availability=True)
    yield case("Redis", "create_namespace", False, "turned off")
    yield from sizes("Redis", high_availability=True)
    yield from common("Monitoring")
    yield from any_change("Monitoring", retention_days=30, resources=RESOURCES, replicas=2, metrics_ports=[8080])
    yield case("Monitoring", "receivers", lambda: eco2.AlertReceivers(slack_url="https://slack.example/1"))


PARTS: Arguments = {"results": eco2.RedisResults(), "shared": SHARED, "generated_secrets": ["KEY"]}
TWO_QUEUES = {"default": eco2.Worker(queues=["celery", "reports"])}


def app_cases() -> Iterator[Case]:
    row = partial(case, "CeleryApp")
    rows = partial(any_change, "CeleryApp")
    yield from names("CeleryApp", beat=eco2.Beat(), **PARTS)
    yield row("broker", "other", refusal="from mq to other")
    yield row("workers", None, "a queue removed", workers=TWO_QUEUES)
    yield row("workers", TWO_QUEUES, "otherwise")
    yield row("beat", None, "removed", beat=eco2.Beat())
    yield row("beat", eco2.Beat(), "otherwise", beat=eco2.Beat(storage=None))
    for argument, value in PARTS.items():
        yield row(argument, value, "added")
        yield row(argument, () if isinstance(value, list) else None, "removed", **{argument: value})
    yield row("create_namespace", False, "turned off")
    yield row("web", eco2.Web(["new"]), web=eco2.Web(["old"]))
    yield row("flower", eco2.Flower(memory="1Gi"), flower=eco2.Flower())
    yield row("uses", lambda: {"CACHE": eco2.Redis("cache", password=PASSWORD)})
    yield from rows(image="registry.example/shop:2", app="other:app", env={"A": "1"}, secret_env={"A": "1"})
    yield from rows(env_from_secrets=["a"], env_from_config_maps=["a"], pod=eco2.Pod(uid=1000), entrypoint=True)
    yield from rows(egress=[eco2.Egress.internet(443)], alert_backlog=5, migrate=["migrate"])
    yield from dead_letter_policies("CeleryApp")


def app_volume_cases() -> Iterator[Case]:
    for owner in ("SharedVolume", "RedisResults", "Beat"):
        yield from sizes(owner)
    yield case("SharedVolume", "storage_class", "", refusal="from fast to the default", storage_class="fast")
    yield case("SharedVolume", "read_write_many", True, refusal="from ReadWriteOnce to ReadWriteMany")
    yield case("SharedVolume", "folders", ["/media", "/uploads"], "added")
    yield case("SharedVolume", "folders", ["/data/media"], "moved or removed")
    yield from any_change("RedisResults", memory="1Gi", high_availability=True)
    yield case("Beat", "storage", None, "removed")
    yield from any_change("Beat", cpu="200m", memory="1Gi", env={"A": "1"}, pod=eco2.Pod(uid=1000))
    yield case("Beat", "options", ["--max-interval=5"])


def setting_cases() -> Iterator[Case]:
    row = partial(case, "settings")
    rows = partial(any_change, "settings")
    for store in ("rabbitmq", "redis", "postgres", "prometheus"):
        yield from sizes("settings", f"{store}Storage")
    yield from sizes("settings", "kafkaStorage", **KAFKA)
    yield row("rabbitmqReplicas", 3, "more")
    yield row("rabbitmqReplicas", 1, "fewer", "from 3 to 1", rabbitmqReplicas=3)
    yield row("rabbitmqImage", "rabbitmq:4.1.1", "older release series", "to 4.1")
    yield row("rabbitmqImage", "rabbitmq:4.3.1", "otherwise", rabbitmqImage="rabbitmq:4.2.9")
    yield row("postgresImage", "postgres:18.1", "another major version", "from 17 to 18")
    yield row("postgresImage", "postgres:17.99", "otherwise")
    yield row("highAvailability", True, "without `moveStores`", "moveStores forward")
    yield row("eventBus", "rabbitmq", "from `kafka`", **KAFKA)
    yield row("monitoringOperator", False, "turned off")
    yield row("storageClass", "fast", refusal="from gp3 to fast")
    yield row("kafkaReplicas", 5, refusal="from 3 to 5", **KAFKA)
    existing = {"rabbitmqExisting": "theirs", "rabbitmqExistingNamespace": "mq"}
    yield Case("settings", "rabbitmqExisting", "", existing, refusal="from eco2-rabbitmq to theirs")
    yield from rows(postgresHost="db.example", storePriorityClass="high", redisImage="redis:8.4.0")
    yield from rows(redisPassword=PASSWORD, redisMaxMemory="100Mi", redisResources={"cpuLimit": "2"})
    yield from rows(postgresPassword=PASSWORD, postgresMaxConnections=120, postgresResources={"cpuLimit": "2"})


CASES = [
    *broker_cases(),
    *vhost_cases(),
    *queue_and_exchange_cases(),
    *database_cases(),
    *redis_and_monitoring_cases(),
    *app_cases(),
    *app_volume_cases(),
    *setting_cases(),
]


def app(name: str = "shop", broker: str = "mq", cluster: eco2.Cluster = CLUSTER, **arguments: Any) -> None:
    existing = eco2.RabbitMQ.existing(broker, namespace=BROKER_NAMESPACE.get(), cluster=cluster)
    eco2.CeleryApp(name, broker=existing, **{"image": "registry.example/shop:1", "app": "shop:app", **arguments})


def vhost(name: str = "shop", broker: str = "mq", operator: str = "", **arguments: Any) -> None:
    cluster = replace(CLUSTER, operators=replace(CLUSTER.operators, topology_version=operator))
    existing = eco2.RabbitMQ.existing(broker, namespace=BROKER_NAMESPACE.get(), cluster=cluster)
    eco2.Vhost(name, broker=existing, **{"queues": [eco2.Queue(name="orders")], **arguments})


def own_stack(setting: str, **overlay: Any) -> None:
    """Declares the part of Eco²'s stack that the setting affects."""
    root = Path(settings.__file__).parents[2]  # A release has its own defaults.
    values = stack_config("dev", root, protectData=False, **overlay).items()
    texts = {key: value if isinstance(value, str) else json.dumps(value) for key, value in values}
    pulumi.runtime.set_all_config(texts, ["eco2:modelApiKey", "eco2:redisPassword", "eco2:postgresPassword"])
    config = settings.load()
    aws = cloud(config)
    nothing: Any = pulumi.ComponentResource("test:index:Network", "none")
    network = stack.ClosedNamespaces(policies=nothing, flows=(), monitoring="monitoring")
    if setting == "highAvailability":
        stack.declare_network(config, aws)
    elif setting == "rabbitmqExisting":
        declare_messaging(config, declare_broker(config), (), nothing)
    elif setting.startswith("rabbitmq"):
        declare_broker(config)
    elif setting.startswith(("prometheus", "monitoring")):
        stack.declare_monitoring(config, aws, network, eco2.RabbitMQ.existing("mq", namespace="rabbitmq"))
    elif config.kafka.is_used:
        args = StrimziArgs(namespace="events", settings=config.kafka, storage=config.storage, accounts={}, clients=[])
        Strimzi("kafka", args)
    else:
        (stack.declare_redis if setting.startswith("redis") else stack.declare_postgres)(config, aws, network)


DECLARE: dict[str, Callable[..., object]] = {
    "RabbitMQ": partial(eco2.RabbitMQ, name="shop", cluster=CLUSTER, install_operators=False),
    "PostgreSQL": partial(eco2.PostgreSQL, name="shop", cluster=CLUSTER, install_operator=False),
    "Redis": partial(eco2.Redis, name="shop", cluster=CLUSTER),
    "Monitoring": partial(eco2.Monitoring, name="shop", cluster=CLUSTER),
    "Vhost": vhost,
    "Queue": lambda **arguments: vhost(queues=[eco2.Queue(**{"name": "orders", **arguments})]),
    "Exchange": lambda **arguments: vhost(exchanges=[eco2.Exchange(**{"name": "events", **arguments})]),
    "CeleryApp": app,
    "SharedVolume": lambda **arguments: app(shared=replace(SHARED, **arguments)),
    "RedisResults": lambda **arguments: app(results=eco2.RedisResults(**arguments)),
    "Beat": lambda **arguments: app(beat=eco2.Beat(**arguments)),
}


def declare(number: int, is_changed: bool) -> None:
    """Declares a case below a root of its own, which puts its number into every URN."""
    example = CASES[number]
    BROKER_NAMESPACE.set(f"mq{number}")
    set_root_resource(pulumi.ComponentResource(f"case:{number}:Case", "case"))
    given = {**example.before, **(example.after if is_changed else {})}
    arguments = {key: value() if callable(value) else value for key, value in given.items()}
    DECLARE.get(example.owner, partial(own_stack, example.argument))(**arguments)


def main(numbers: list[int], *, is_changed: bool) -> None:
    gc.disable()
    # The file URIs in each resource's stack trace would take much of the time.
    vars(resource)["_get_source_position_for_frame"] = lambda _: None
    for number in numbers:
        contextvars.copy_context().run(declare, number, is_changed)
