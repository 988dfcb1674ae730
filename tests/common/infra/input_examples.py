"""Programs that together set every argument that can be an Output. Most values contain ``MARK``."""

from collections.abc import Callable
from typing import Any

import eco2

from infra.library.kubernetes.flows import Flow, Namespace
from tests.common.stacks import PINNED, UNSET

MARK = "zz"
Call = Callable[..., Any]
"""Calls its first argument with the others, after a test has replaced some of them."""

WATCHED = eco2.Cluster(prometheus_namespace="metrics")
APP = {"image": "registry.example/shop:1", "app": "shop:app"}
PASSWORD = "zz-not-a-real-password"


def resources(call: Call) -> Any:
    return call(eco2.Resources, cpu_request="1", cpu_limit="2", memory_request="1Gi", memory_limit="2Gi")


def plain_app(**arguments: Any) -> eco2.CeleryApp:
    return eco2.CeleryApp(
        "shop", **{"broker": eco2.RabbitMQ.existing("mq", namespace="mq", cluster=WATCHED)} | APP | arguments
    )


def cluster(call: Call, ca: str) -> None:
    defaults = vars(eco2.Images(rabbitmq="rabbitmq:4.2.9"))
    images = {name: f"zz.example/{image or 'operator:1'}" for name, image in defaults.items()}
    names = "storage_class priority_class node_domain webhook_namespace keda_namespace prometheus_namespace"
    described = call(
        eco2.Cluster,
        **{name: f"zz-{name.replace('_', '-')}" for name in names.split()},
        images=call(eco2.Images, **images | {"pull_policy": "Never"}),
        operators=PINNED.operators,
        runbooks="https://zz.example",
        prometheus_manifest=UNSET["prometheusOperatorManifest"],
        prometheus_sha256=UNSET["prometheusOperatorManifestSha256"],
    )
    eco2.Monitoring("metrics", cluster=described, receivers=eco2.AlertReceivers(slack_url="https://slack.example"))
    eco2.PostgreSQL("db", cluster=described)
    plain_app(
        broker=eco2.RabbitMQ("mq", cluster=described),
        workers={"default": eco2.Worker(replicas=eco2.Scale(0, 2))},
        web=eco2.Web(static={"/static/": "/app/static"}),
        results=eco2.RedisResults(),
        shared=eco2.SharedVolume(["/media"]),
    )


def monitoring(call: Call, ca: str) -> None:
    urls = {"webhook_url": "https://10.1.0.1/zz", "slack_url": "https://zz.example"}
    pinned = eco2.Cluster(
        prometheus_manifest=UNSET["prometheusOperatorManifest"],
        prometheus_sha256=UNSET["prometheusOperatorManifestSha256"],
    )
    receivers = call(eco2.AlertReceivers, **urls, cidrs=["10.1.0.0/16"], namespace="zz-pager")
    call(eco2.Monitoring, "metrics", cluster=pinned, resources=resources(call), metrics_ports=[81], receivers=receivers)


def broker(call: Call, ca: str) -> None:
    created = call(
        eco2.RabbitMQ,
        "mq",
        cluster=WATCHED,
        namespace="zz-mq",
        resources=resources(call),
        plugins=["zz_plugin"],
        additional_config="cluster_name = zz",
        tls_secret="zz-tls",
        tls_ca=ca,
        allowed_namespaces=["shop", "zz-tools"],
        install_operators=False,
    )
    call(created.admit, "tools", "zz-tools", [Flow(Namespace("tools"), created.pods, (created.port,))])
    plain_app(broker=created)


def vhost(call: Call, ca: str) -> None:
    queue = call(
        eco2.Queue,
        name="orders",
        delivery_limit=5,
        retry_after="30s",
        redelivery_delay="5s",
        policy={"max-length": 1000},
        dead_letter_policy={"message-ttl": 86_400_000},
    )
    policy = call(
        eco2.Policy, name="spare", pattern="zz", apply_to="exchanges", definition={"alternate-exchange": "zz"}
    )
    existing = call(eco2.RabbitMQ.existing, "zz", namespace="zz-mq", cluster=WATCHED, tls_ca=ca, network_policies=True)
    created = call(eco2.Vhost, "shop", broker=existing, vhost="zz", queues=[queue], policies=[policy])
    call(created.client, "api", namespace="zz-api", pods={"app": "zz"}, consumes=["orders"], egress_policy=True)
    call(created.client, "remote", addresses=["10.20.0.0/16"], consumes=["orders"])


def postgres(call: Call, ca: str) -> None:
    keys = {"access_key_id": "zz-id", "secret_access_key": "zz-key"}
    written = call(eco2.Bucket, url="s3://zz-new", endpoint="http://s3.zz-storage.svc:9000", **keys)
    read = call(eco2.Bucket, url="s3://zz-old", role_arn="arn:aws:iam::111122223333:role/zz")
    database = call(
        eco2.PostgreSQL,
        "db",
        cluster=WATCHED,
        password=PASSWORD,
        namespace="zz-db",
        database="zz_shop",
        owner="zz_owner",
        clients=["zz-tools"],
        resources=resources(call),
        parameters={"max_connections": 200, "search_path": "zz"},
        extensions=["cube"],
        backups=call(eco2.Backups, bucket=written),
        restore=call(eco2.Restore, bucket=read, name="zz-former", time="2026-03-01T14:30:00Z"),
        install_operator=False,
    )
    plain_app(uses={"DATABASE_URL": database})


def redis(call: Call, ca: str) -> None:
    single = call(eco2.Redis, "cache", namespace="zz-cache", password=PASSWORD, clients=["zz"], create_namespace=False)
    group = call(eco2.Redis, "locks", namespace="zz-locks", high_availability=True, cluster=WATCHED)
    plain_app(uses={"CACHE": single, "LOCKS": group.format("{sentinels}")})


def app(call: Call, ca: str) -> None:
    created = call(
        eco2.CeleryApp,
        "shop",
        broker=call(eco2.RabbitMQ.existing, "zz", namespace="zz-mq", cluster=WATCHED, tls_ca=ca, network_policies=True),
        namespace="zz-shop",
        image="zz.example/shop:1",
        app="zz:app",
        dead_letter_policy={"message-ttl": 86_400_000},
        env={"A": "zz"},
        secret_env={"B": "zz"},
        env_from_secrets=["zz"],
        env_from_config_maps=["zz"],
        workers={"default": eco2.Worker(replicas=eco2.Scale(0, 2))},
        results=call(eco2.RedisResults, high_availability=True),
        migrate=["zz"],
        entrypoint=["zz"],
        web=eco2.Web(host="shop.example", route=eco2.Ingress(issuer="acme")),
        flower=eco2.Flower(),
    )
    call(created.publisher, "api", namespace="zz-api", labels={"app": "zz"})
    created.publisher("cron", labels={"app": "cron"})


def pods(call: Call, ca: str) -> None:
    pairs = {"example.com/key": "zz"}
    plain_app(
        pod=call(
            eco2.Pod, pull_secrets=["zz"], node_selector=pairs, service_account_annotations=pairs, annotations=pairs
        ),
        migrate=eco2.Migration(["migrate"], pod=call(eco2.Pod, service_account="zz")),
        results=call(eco2.ResultsFromSecret, "zz"),
        shared=call(eco2.SharedVolume, ["/media"], storage_class="zz"),
        egress=[
            call(eco2.Egress.service, "zz.zz-search", 9200, labels={"app": "zz"}),
            call(eco2.Egress.addresses, "10.0.8.0/24", 5432),
            call(eco2.Egress.internet, 443),
        ],
    )


def processes(call: Call, ca: str) -> None:
    common = {"env": {"A": "zz"}, "options": ["--zz"]}
    plain_app(
        workers={"default": call(eco2.Worker, replicas=call(eco2.Scale, 0, 2, 7), **common)},
        beat=call(eco2.Beat, **common),
        migrate=call(eco2.Migration, ["zz"], env={"A": "zz"}),
    )


def servers(call: Call, ca: str) -> None:
    common = {"host": "zz.example", "clients": ["zz-proxy"], "env": {"A": "zz"}}
    ingress = call(eco2.Ingress, class_name="zz", tls_secret="zz", issuer="zz", annotations={"key": "zz"})
    plain_app(
        web=call(eco2.Web, ["zz"], route=ingress, health_path="/zz", static={"/static/": "/app/static"}, **common),
        flower=call(eco2.Flower, route=call(eco2.HTTPRoute, "zz/zz", "zz"), options=["--url-prefix=zz"], **common),
    )


EXAMPLES = (cluster, monitoring, broker, vhost, postgres, redis, app, pods, processes, servers)
