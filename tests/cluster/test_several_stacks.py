"""Two stacks of the Django template and a second app share a cluster. The first stack comes from a release.

The tests build on each other. After the first deployment, they use plain ``pulumi up`` and ``pulumi destroy``.
"""

import re
import shutil
from collections.abc import Iterator

import pytest

from tests.cluster.app_stacks import PROGRAM, App
from tests.cluster.shop import Shop
from tests.common.package import UvTool, build_wheel
from tests.common.releases import RELEASES
from tests.common.word_count import submit

pytestmark = pytest.mark.long
HOLD_DATA = "namespaces,pvc,rabbitmqclusters,queues.rabbitmq.com,clusters.postgresql.cnpg.io,crds"
ALLOW_SHARING = "pulumi config set kubernetes:upsertExistingObjects true"


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    """Deploys the release's project in a new lab, which replaces the lab of the other tests."""
    place = tmp_path_factory.mktemp("package")
    released = tmp_path_factory.mktemp("release")
    shop = Shop(UvTool(place, build_wheel(place)))
    UvTool(released, build_wheel(released, RELEASES[3].root)).run_shell(f"eco2 init {shop.folder} --example django")
    shop.package.run_shell("eco2 lab down")
    try:
        shop.up()
        yield shop
    finally:
        shop.package.run_shell("eco2 lab down")


@pytest.fixture(scope="module")
def first(shop: Shop) -> App:
    app = App(shop, "shop", "dev", "shop")
    app.configure()
    return app


@pytest.fixture(scope="module")
def staging(shop: Shop) -> App:
    app = App(shop, "shop", "staging", "shop-staging")
    app.configure()
    return app


@pytest.fixture(scope="module")
def blog(shop: Shop) -> App:
    shop.package.run_shell("eco2 init blog --example django")
    shop.package.run_shell("uv venv && uv pip install --python=.venv --requirement requirements.txt", "blog/stacks")
    app = App(shop, "blog", "blog", "shop-blog")
    app.configure()
    return app


def identities(shop: Shop) -> set[str]:
    return set(shop.shell.kubectl("get", HOLD_DATA, "-A", "--output=jsonpath={.items[*].metadata.uid}").split())


def test_operators_of_a_released_stack_are_not_taken_over(blog: App) -> None:
    assert "belongs to another Pulumi stack, which could delete it" in blog.refusal()


def test_released_stack_updates_without_replacing_data(shop: Shop, first: App) -> None:
    before = identities(shop)
    with first.web() as http:
        first.reports.append(submit(http, 1))
    shop.run_shell("eco2 init --update && cd stacks && uv pip install --python=.venv --requirement requirements.txt")
    first.run("pulumi up --yes")
    assert identities(shop) == before
    first.assert_intact()


def test_staging_with_the_same_namespaces_is_refused(staging: App) -> None:
    assert "belongs to the stack shop/dev, so the stack shop/staging cannot create it" in staging.refusal()


def test_three_stacks_share_operators_but_no_data(shop: Shop, first: App, staging: App, blog: App) -> None:
    shutil.copy(shop.package.folder / "blog" / PROGRAM, shop.folder / PROGRAM)
    # Three whole apps request more CPU than a 2-core node has, and the release's lab has no nginx image.
    for program in (shop.folder / PROGRAM, shop.package.folder / "blog" / PROGRAM):
        program.write_text(re.sub(r" +static=.*\n", "", program.read_text()).replace('cpu="100m"', 'cpu="20m"'))
    # The release's Pulumi.yaml does not share operators yet.
    assert ALLOW_SHARING in staging.refusal()
    staging.run(ALLOW_SHARING)
    pods = ("get", "pods", "--namespace=rabbitmq-system", "--output=name")
    operators = shop.shell.kubectl(*pods)
    for app in (staging, blog):
        app.run("pulumi up --yes")
        with app.web() as http:
            assert http.get(first.reports[0]).status_code == 404
    assert shop.shell.kubectl(*pods) == operators
    staging.run("pulumi preview --refresh --expect-no-changes")


def test_destroying_a_stack_leaves_the_others_intact(first: App, staging: App, blog: App, shop: Shop) -> None:
    """A stack is destroyed only if the operators still remove its finalizers."""
    apps = [first, staging, blog]
    while apps:
        for app in apps:
            app.store_row_and_task()
        destroyed = apps.pop(0)
        destroyed.run("pulumi state unprotect --all --yes")
        destroyed.run("pulumi destroy --yes")
        assert not shop.shell.kubectl("get", "namespace", destroyed.namespace, "--ignore-not-found")
        for app in apps:
            app.assert_intact()


def test_later_stack_uses_the_remaining_operators(staging: App) -> None:
    staging.reports.clear()
    staging.run("pulumi up --yes")
    staging.assert_intact()


def test_doctor_reports_a_database_without_its_operator(shop: Shop, staging: App) -> None:
    shop.shell.kubectl("delete", "deployment", "cnpg-controller-manager", "--namespace=cnpg-system")
    assert "db-staging/db needs cloudnative-pg, which is not installed" in staging.run("eco2 doctor", False).stdout
