"""The Django template loses its state, and a new stack adopts its objects."""

import hashlib
from collections.abc import Iterator

import pytest

from tests.cluster.test_example import Shop
from tests.cluster.test_ownership import ADOPT
from tests.cluster.test_several_stacks import App, identities
from tests.common.package import UvTool, build_wheel

pytestmark = pytest.mark.long

SESSION = "from django.contrib.sessions.backends.db import SessionStore as Session; "
"""Django stores a session as a row that it signs with the generated ``DJANGO_SECRET_KEY``."""


@pytest.fixture(scope="module")
def app(tmp_path_factory: pytest.TempPathFactory) -> Iterator[App]:
    """Deploys the template in a new lab, which replaces the lab of the other tests."""
    place = tmp_path_factory.mktemp("package")
    shop = Shop(UvTool(place, build_wheel(place)))
    shop.package.run_shell("eco2 init shop --example django && eco2 down")
    try:
        shop.up()
        app = App(shop, "shop", "dev", "shop")
        app.configure()
        yield app
    finally:
        shop.package.run_shell("eco2 down")


def run_in_django(shop: Shop, code: str) -> str:
    return shop.python("manage.py", "shell", "--verbosity=0", f"--command={SESSION}{code}").strip()


def digest_secrets(shop: Shop) -> dict[str, str]:
    """Returns digests, so that a failure prints no secret."""
    return {
        f"{namespace}/{secret['metadata']['name']}": hashlib.sha256(str(secret["data"]).encode()).hexdigest()
        for namespace in ("shop", "mq", "db")
        for secret in shop.shell.get("secrets", namespace=namespace)["items"]
    }


def test_adopted_stack_reads_its_old_rows_with_its_old_keys(app: App) -> None:
    shop = app.shop
    key = run_in_django(shop, "row = Session(); row['cart'] = 'mug'; row.create(); print(row.session_key)")
    app.store_row_and_task()
    app.scale_workers(1)
    secrets, stores = digest_secrets(shop), identities(shop)

    app.run("pulumi stack rm --force --yes --preserve-config")
    app.configure()
    assert f"adopt it with `{ADOPT} pulumi up`" in app.refusal()
    app.run(f"{ADOPT} pulumi up --yes")
    app.run("pulumi preview --expect-no-changes")

    assert digest_secrets(shop) == secrets
    assert identities(shop) == stores
    shop.shell.kubectl("rollout", "restart", "deployment/shop-worker-default", "--namespace=shop")
    shop.shell.kubectl("rollout", "status", "deployment/shop-worker-default", "--namespace=shop")
    assert run_in_django(shop, f"print(Session({key!r})['cart'])") == "mug"
    app.assert_intact()
