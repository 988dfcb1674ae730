"""Tests that the pack accepts stacks that are built with the library, and detects faults in them."""

import functools
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from eco2 import (
    AlertReceivers,
    Backups,
    Beat,
    Bucket,
    CeleryApp,
    Cluster,
    Egress,
    Flower,
    HTTPRoute,
    Ingress,
    Monitoring,
    PostgreSQL,
    RabbitMQ,
    Redis,
    RedisResults,
    Scale,
    SharedVolume,
    Web,
    Worker,
    cluster_from_config,
)

from policies.resources import Resource, Stack
from policies.topology.style import DEAD
from tests.certificates import Authority
from tests.common.policies.pack import as_stack, changed, messages, violations_by_rule
from tests.common.recording import record
from tests.common.stacks import IMAGES, UNSET

PINNED = {f"eco2:{key}": value for key, value in UNSET.items() if "Manifest" in key}
PRODUCTION = PINNED | {
    **{f"eco2:{key}": image for key, image in IMAGES.items()},
    "eco2:storageClass": "gp3",
    "eco2:rabbitmqNodeDomain": "data",
}
IMAGE = f"registry.example/shop:1.4@sha256:{'0' * 64}"


@functools.cache
def authority() -> str:
    with TemporaryDirectory() as folder:
        return Authority.create(Path(folder) / "ca").certificate.read_text()


def apps(broker: RabbitMQ) -> None:
    """Declares two apps. Each has a queue named ``celery`` and its own database."""
    shop = CeleryApp(
        "shop",
        broker=broker,
        image=IMAGE,
        app="app.tasks:app",
        workers={
            "default": Worker(queues=["celery", "high-priority"], replicas=Scale(0, 10), longest_task="10s"),
            "reports": Worker(queues=["reports"], replicas=2, memory="2Gi", longest_task="45m"),
        },
        beat=Beat(),
        results=RedisResults(),
        env={"POSTGRES_DB": "shop"},
        env_from_secrets=["shop-env"],
        egress=[Egress.service("postgres.db", 5432), Egress.internet(443)],
    )
    shop.publisher("web", namespace="web")
    workers = {"default": Worker(queues=["celery", "high-priority"], replicas=Scale(2, 4))}
    CeleryApp("blog", broker=broker, image=IMAGE, app="blog", workers=workers, env={"POSTGRES_DB": "blog"})


def with_defaults() -> None:
    apps(RabbitMQ("mq", cluster=cluster_from_config()))


def for_production() -> None:
    cluster = Monitoring("metrics", cluster=cluster_from_config()).cluster
    apps(RabbitMQ("mq", cluster=cluster, replicas=3, tls_secret="mq-tls", tls_ca=authority()))


def with_stores() -> None:
    receivers = AlertReceivers(slack_url="https://hooks.slack.example/services/1")
    password = "not-a-real-password"
    cluster = Monitoring("metrics", cluster=cluster_from_config(), receivers=receivers, replicas=2).cluster
    Redis("cache", password=password, clients=["shop"], high_availability=True, cluster=cluster)
    backups = Backups(bucket=Bucket(url="s3://backups/db"))
    PostgreSQL("db", password=password, clients=["shop"], backups=backups, cluster=cluster)


def full_apps() -> None:
    cluster = Monitoring("metrics", cluster=cluster_from_config()).cluster
    broker = RabbitMQ("mq", cluster=cluster, replicas=3)
    uses = {
        "DATABASE_URL": PostgreSQL("db", cluster=cluster, instances=1),
        "REDIS_URL": Redis("cache", cluster=cluster),
    }
    common: dict[str, Any] = {"broker": broker, "image": IMAGE, "uses": uses, "migrate": ["./manage.py", "migrate"]}
    CeleryApp(
        "shop",
        app="shop",
        web=Web(["gunicorn", "shop"], replicas=2, host="shop.example", route=Ingress(issuer="letsencrypt"), cpu="50m"),
        flower=Flower(host="flower.example", route=HTTPRoute("gateways/main")),
        generated_secrets=["SECRET_KEY"],
        env={"POSTGRES_DB": "shop"},
        egress=[Egress.internet(443)],
        **common,
    )
    web = Web(replicas=2, health_path="/health", cpu="50m")
    shared = SharedVolume(["/media"])
    CeleryApp("blog", app="blog", web=web, shared=shared, entrypoint=True, env={"POSTGRES_DB": "blog"}, **common)


def with_existing_broker() -> None:
    cluster = replace(cluster_from_config(), prometheus_namespace="theirs")
    apps(RabbitMQ.existing("mq", namespace="messages", cluster=cluster, tls_ca=authority(), network_policies=True))


def in_shared_namespace() -> None:
    broker = RabbitMQ.existing("mq", namespace="messages", cluster=Cluster(prometheus_namespace="theirs"))
    CeleryApp("shop", broker=broker, image=IMAGE, app="shop", results=RedisResults(), create_namespace=False)


@functools.cache
def library(program: Callable[[], None], is_production: bool = True) -> Stack:
    return as_stack(record(program, PRODUCTION if is_production else PINNED))


def format_violations(violations: dict[str, Any]) -> str:
    return "\n".join(f"{rule}: {report.message}" for rule, reports in violations.items() for report in reports)


@pytest.mark.parametrize("program", [with_defaults, with_stores, full_apps, in_shared_namespace])
def test_library_defaults_pass_library_policies(program: Callable[[], None]) -> None:
    violations = violations_by_rule(library(program, is_production=False), "library")
    assert not violations, format_violations(violations)


@pytest.mark.parametrize("program", [for_production, with_stores, full_apps, with_existing_broker])
def test_prod_stack_passes_with_trusted_storage_class(program: Callable[[], None]) -> None:
    stack = library(program)
    violations = violations_by_rule(stack, "prod")
    assert violations.keys() == {"require-encrypted-volumes"}, format_violations(violations)
    assert not messages("require-encrypted-volumes", *stack.resources, trusted=["gp3"])


def test_library_defaults_fail_prod_policies() -> None:
    assert violations_by_rule(library(with_defaults, is_production=False), "prod").keys() == {
        "require-broker-majority",
        "require-data-nodes",
        "require-encrypted-volumes",
        "require-image-digests",
    }


def test_library_prod_policies_refuse_single_stores_but_allow_a_single_redis() -> None:
    def list_findings(program: Callable[[], None]) -> dict[str, bool]:
        found = violations_by_rule(library(program), "library-prod").get("require-store-replicas", [])
        return {report.message.partition(":")[0]: report.is_notice for report in found}

    assert list_findings(with_stores) == {}
    assert list_findings(for_production) == {"StatefulSet shop/shop-results": False}
    assert list_findings(full_apps) == {"Cluster.postgresql.cnpg.io db/db": False, "StatefulSet cache/cache": True}


def shop_resource(kind: str, name: str) -> Resource:
    """Returns a resource of the shop by its RabbitMQ name, or by its Kubernetes name if it has none."""
    [resource] = (
        resource
        for resource in library(for_production).resources_of_kind(kind)
        if resource.namespace == "shop"
        and (resource.get("spec.name") or resource.get("spec.destination") or resource.object_name) == name
    )
    return resource


WORKERS = "shop-worker-reports"
GONE = ""
INTERNET = "spec.egress.3"


@pytest.mark.parametrize(
    ("kind", "name", "path", "value", "rule"),
    [
        # The other app's objects with the same names must not satisfy these rules.
        ("Deployment", "shop-worker-default", GONE, None, "require-consumers"),
        ("Queue", "celery", GONE, None, "require-queues-of-consumers"),
        ("Binding", "celery", GONE, None, "require-bound-queues"),
        ("Exchange", "celery.tasks", GONE, None, "require-routes-of-publishers"),
        ("Queue", f"{DEAD}celery", GONE, None, "require-dead-letter-queues"),
        ("Policy", "celery.tasks", GONE, None, "require-alternate-exchanges"),
        ("Policy", "celery", "spec.definition.delivery-limit", ..., "require-work-queue-limits"),
        ("Policy", f"{DEAD}celery", "spec.definition.delivery-limit", 10, "require-archives"),
        ("Permission", WORKERS, "spec.permissions.read", ".*", "forbid-wildcard-permissions"),
        ("Permission", WORKERS, "spec.permissions.read", r"^([\w.-]+)$", "forbid-wildcard-permissions"),
        ("Permission", WORKERS, "spec.permissions.write", r"^([\w.-]+)$", "forbid-wildcard-permissions"),
        ("Permission", WORKERS, "spec.permissions.read", "^(celery)$", "require-rights-for-work"),
        ("Deployment", WORKERS, "spec.template.spec.terminationGracePeriodSeconds", 90, "require-grace-periods"),
        ("Deployment", "shop-beat", "spec.replicas", 2, "keep-single-pods"),
        ("StatefulSet", "shop-results", "spec.replicas", 2, "keep-single-pods"),
        ("NetworkPolicy", WORKERS, f"{INTERNET}.to.0.ipBlock.except", ..., "limit-open-rules"),
        ("NetworkPolicy", WORKERS, f"{INTERNET}.ports", ..., "limit-open-rules"),
        ("NetworkPolicy", WORKERS, "spec.podSelector.matchLabels", {"app": "other"}, "limit-open-rules"),
        ("NetworkPolicy", "shop-results", GONE, None, "require-measurable-pods"),
        ("ServiceMonitor", "shop-queues", "metadata.labels.release", "other", "require-watched-monitors"),
        (
            "ScaledObject",
            "shop-worker-default",
            "spec.triggers.0.metadata.queueName",
            "^celery$",
            "require-targets-of-autoscalers",
        ),
    ],
)
def test_broken_celery_app_is_detected(kind: str, name: str, path: str, value: Any, rule: str) -> None:
    original = shop_resource(kind, name)
    rest = [resource for resource in library(for_production).resources if resource is not original]
    found = messages(rule, *rest, *([changed(original, path, value)] if path else []))
    assert found
    assert not any("itself failed" in message for message in found)


def test_replicas_may_share_a_node_only_if_an_affinity_keeps_them_together() -> None:
    everything = library(full_apps).resources
    [web] = (resource for resource in everything if (resource.kind, resource.object_name) == ("Deployment", "blog-web"))
    loose = changed(web, "spec.template.spec.affinity.podAffinity", ...)
    for rule in ("spread-replicas", "require-disruption-budgets"):
        assert messages(rule, *(loose if resource is web else resource for resource in everything))


def test_only_app_servers_may_have_open_ingress() -> None:
    [web] = (
        policy for policy in library(full_apps).resources_of_kind("NetworkPolicy") if policy.object_name == "shop-web"
    )
    workers = {"app.kubernetes.io/name": "shop", "app.kubernetes.io/component": "shop-worker-default"}
    assert messages("limit-open-rules", changed(web, "spec.podSelector.matchLabels", workers))
    assert messages("limit-open-rules", changed(web, "spec.ingress.2.ports", ...))


def test_app_image_repositories_are_configurable() -> None:
    resource = changed(
        shop_resource("Deployment", WORKERS), "spec.template.spec.containers.0.image", "images.example/shop:1"
    )
    assert messages("limit-image-registries", resource)
    assert not messages(
        "limit-image-registries", resource, shop_resource("StatefulSet", "shop-results"), own=["images.example/*"]
    )


def test_externally_isolated_namespaces_are_configurable() -> None:
    assert messages("cover-workloads", shop_resource("Deployment", WORKERS))
    assert not messages("cover-workloads", shop_resource("Deployment", WORKERS), closed=["shop"])
