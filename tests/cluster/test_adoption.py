"""An app loses its state, and a new stack adopts its objects."""

import hashlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cluster.app_stacks import ADOPT, PROGRAM, App
from tests.cluster.shop import Shop
from tests.common.clients import wait_for
from tests.common.package import UvTool, build_wheel

pytestmark = pytest.mark.long

WITH_KEY = """
import pulumi
from eco2 import CeleryApp, RabbitMQ, RedisResults, Worker, cluster_from_config

CeleryApp(
    "shop",
    broker=RabbitMQ("mq", namespace="mq", cluster=cluster_from_config(), replicas=1),
    image=pulumi.Config().require("image"),
    app="app.tasks:app",
    workers={"default": Worker(queues=["celery"], cpu="100m")},
    results=RedisResults(),
    generated_secrets=["ROW_KEY"],
)
"""
CIPHER = """
import hashlib, os
from app.tasks import app
def apply_key(text):
    return bytes(a ^ b for a, b in zip(text, hashlib.sha256(os.environ["ROW_KEY"].encode()).digest()))
"""
WORKER = ("deployment/shop-worker-default", "--namespace=shop")


@pytest.fixture
def app(tmp_path: Path) -> Iterator[App]:
    """Deploys the app in a new lab, which replaces the lab of the other tests."""
    shop = Shop(UvTool(tmp_path, build_wheel(tmp_path)))
    shop.package.run_shell("eco2 lab down && eco2 init shop --example celery")
    shop.edit(PROGRAM, lambda _: WITH_KEY)
    try:
        shop.up()
        app = App(shop, "shop", "dev", "shop")
        app.configure()
        yield app
    finally:
        shop.package.run_shell("eco2 lab down")


def digest_secrets(shop: Shop) -> dict[str, str]:
    """Returns digests, so that a failure prints no secret."""
    return {
        f"{namespace}/{secret['metadata']['name']}": hashlib.sha256(str(secret["data"]).encode()).hexdigest()
        for namespace in ("shop", "mq")
        for secret in shop.shell.get("secrets", namespace=namespace)["items"]
    }


def test_adopted_stack_reads_its_old_rows_with_its_old_keys(app: App) -> None:
    shop = app.shop
    shop.python("-c", f"{CIPHER}app.backend.client.set('row', apply_key(b'mug'))")
    secrets = digest_secrets(shop)

    app.run("pulumi stack rm --force --yes --preserve-config")
    app.configure()
    assert f"adopt it with `{ADOPT} pulumi up`" in app.refusal()
    app.run(f"{ADOPT} pulumi up --yes")
    assert digest_secrets(shop) == secrets

    # Only a new pod reads the Secrets again.
    shop.shell.kubectl("scale", *WORKER, "--replicas=0")
    wait_for("the worker to stop", lambda: not shop.shell.list_all_pods("shop", "shop-worker-default"), 180, 1)
    shop.shell.kubectl("scale", *WORKER, "--replicas=1")
    shop.shell.kubectl("rollout", "status", *WORKER)
    assert shop.python("-c", f"{CIPHER}print(apply_key(app.backend.client.get('row')))").strip() == "b'mug'"
    assert shop.value("add.delay(20, 22).get(60)") == 42
    app.run("pulumi preview --expect-no-changes")
