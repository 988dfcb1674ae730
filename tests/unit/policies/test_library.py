"""Tests that the pack accepts stacks that are built with the library, and detects faults in them."""

import functools
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest

from infra import (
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
from policies.rules.queues import DEAD
from tests.certificates import Authority
from tests.unit.conftest import IMAGES, UNSET, record
from tests.unit.policies.conftest import as_stack, changed, messages, stopped_by

PINNED = {f"eco2:{key}": value for key, value in UNSET.items() if "Manifest" in key}
PRODUCTION = PINNED | {
    **{f"eco2:{key}": image for key, image in IMAGES.items()},
    "eco2:storageClass": "gp3",
    "eco2:protectData": True,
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
    receivers, password = AlertReceivers(slack_url="https://hooks.slack.example/services/1"), "not-a-real-password"
    cluster = Monitoring("metrics", cluster=cluster_from_config(), receivers=receivers, replicas=2).cluster
    Redis("cache", password=password, clients=["shop"], high_availability=True, cluster=cluster)
    backups = Backups(bucket=Bucket(url="s3://backups/db"))
    PostgreSQL("db", password=password, clients=["shop"], backups=backups, cluster=cluster)


def whole_apps() -> None:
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
    web, shared = Web(replicas=2, health_path="/health", cpu="50m"), SharedVolume(["/media"])
    CeleryApp("blog", app="blog", web=web, shared=shared, entrypoint=True, env={"POSTGRES_DB": "blog"}, **common)


def as_a_guest() -> None:
    cluster = replace(cluster_from_config(), prometheus_namespace="theirs")
    apps(RabbitMQ.existing("mq", namespace="messages", cluster=cluster, tls_ca=authority(), network_policies=True))


def in_a_namespace_of_others() -> None:
    broker = RabbitMQ.existing("mq", namespace="messages", cluster=Cluster(prometheus_namespace="theirs"))
    CeleryApp("shop", broker=broker, image=IMAGE, app="shop", results=RedisResults(), create_namespace=False)


@functools.cache
def library(program: Callable[[], None], is_production: bool = True) -> Stack:
    return as_stack(record(program, PRODUCTION if is_production else PINNED))


def told(against: dict[str, Any]) -> str:
    return "\n".join(f"{rule}: {report.message}" for rule, reports in against.items() for report in reports)


@pytest.mark.parametrize("program", [with_defaults, with_stores, whole_apps, in_a_namespace_of_others])
def test_a_first_stack_passes_with_the_settings_for_the_librarys_defaults(program: Callable[[], None]) -> None:
    against = stopped_by(library(program, is_production=False), "library")
    assert not against, told(against)


@pytest.mark.parametrize("program", [for_production, with_stores, whole_apps, as_a_guest])
def test_a_stack_for_production_passes_once_its_owner_vouches_for_the_volumes(program: Callable[[], None]) -> None:
    stack = library(program)
    against = stopped_by(stack, "prod")
    assert against.keys() == {"require-encrypted-volumes"}, told(against)
    assert not messages("require-encrypted-volumes", *stack.resources, trusted=["gp3"])


def test_the_librarys_defaults_are_not_taken_for_production() -> None:
    assert stopped_by(library(with_defaults, is_production=False), "prod").keys() == {
        "protect-data",
        "require-broker-majority",
        "require-data-nodes",
        "require-encrypted-volumes",
        "require-image-digests",
    }


def of_shop(kind: str, name: str) -> Resource:
    """Returns a resource of the shop by its RabbitMQ name, or by its Kubernetes name if it has none."""
    [found] = (
        one
        for one in library(for_production).of(kind)
        if one.namespace == "shop" and (one.get("spec.name") or one.get("spec.destination") or one.object_name) == name
    )
    return found


WORKERS, GONE = "shop-worker-reports", ""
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
        ("Policy", f"{DEAD}celery", "spec.definition.message-ttl", 1000, "require-archives"),
        ("Permission", WORKERS, "spec.permissions.read", ".*", "forbid-wildcard-permissions"),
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
def test_what_is_broken_in_an_app_is_found(kind: str, name: str, path: str, value: Any, rule: str) -> None:
    own = of_shop(kind, name)
    rest = [one for one in library(for_production).resources if one is not own]
    found = messages(rule, *rest, *([changed(own, path, value)] if path else []))
    assert found
    assert not any("itself failed" in message for message in found)


def test_replicas_may_share_a_node_only_if_an_affinity_keeps_them_together() -> None:
    everything = library(whole_apps).resources
    [web] = (one for one in everything if (one.kind, one.object_name) == ("Deployment", "blog-web"))
    loose = changed(web, "spec.template.spec.affinity.podAffinity", ...)
    for rule in ("spread-replicas", "require-disruption-budgets"):
        assert messages(rule, *(loose if one is web else one for one in everything))


def test_of_an_apps_pods_only_its_servers_may_be_open_to_everybody() -> None:
    [web] = (one for one in library(whole_apps).of("NetworkPolicy") if one.object_name == "shop-web")
    workers = {"app.kubernetes.io/name": "shop", "app.kubernetes.io/component": "shop-worker-default"}
    assert messages("limit-open-rules", changed(web, "spec.podSelector.matchLabels", workers))
    assert messages("limit-open-rules", changed(web, "spec.ingress.2.ports", ...))


def test_the_owner_names_the_repositories_of_apps_beside_those_of_the_components() -> None:
    own = changed(of_shop("Deployment", WORKERS), "spec.template.spec.containers.0.image", "images.example/shop:1")
    assert messages("limit-image-registries", own)
    assert not messages("limit-image-registries", own, of_shop("StatefulSet", "shop-results"), own=["images.example/*"])


def test_the_owner_names_the_namespaces_that_others_close() -> None:
    assert messages("cover-workloads", of_shop("Deployment", WORKERS))
    assert not messages("cover-workloads", of_shop("Deployment", WORKERS), closed=["shop"])
