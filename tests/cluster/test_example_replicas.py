"""The Celery example's `prod` with a database: from one replica to the template's three, and with three from the start.

The tests build on each other.
"""

import json
from collections.abc import Iterator

import pytest

from infra.library.rabbitmq.dead_letters import dead_letter_queue
from lab.clients.brokers import run_rabbitmqctl
from tests.cluster.shop import Shop, assert_each_feature_works
from tests.common.clients import Json, wait_for
from tests.common.package import UvTool, build_wheel

pytestmark = [pytest.mark.long, pytest.mark.prod]

PROGRAM, POLICIES = "stacks/__main__.py", "policies/prod.json"
DATABASE = 'uses={"DATABASE_URL": PostgreSQL("db", namespace=f"db{suffix}", cluster=cluster, instances=replicas)},'
ONE_REPLICA = {PROGRAM: ("replicas = 3 if", "replicas = 1 if"), POLICIES: ('"least": 3', '"least": 1')}
DEAD_LETTERS = dead_letter_queue("celery")
ROWS = 1000


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    """Deploys the example in a new lab, which replaces the lab of the other tests."""
    base_dir = tmp_path_factory.mktemp("package")
    shop = Shop(UvTool(base_dir, build_wheel(base_dir)))
    shop.package.run_shell("eco2 lab down")
    shop.package.run_shell("eco2 init shop --example celery")
    replace(shop, PROGRAM, "from eco2 import ", "from eco2 import PostgreSQL, ")
    replace(shop, PROGRAM, "beat=Beat(),", f"beat=Beat(), {DATABASE}")
    for file, (three, one) in ONE_REPLICA.items():
        replace(shop, file, three, one)
    try:
        shop.up("--stack prod")
        yield shop
    finally:
        shop.package.run_shell("eco2 lab down")


def replace(shop: Shop, file: str, old: str, new: str) -> None:
    assert old in (shop.folder / file).read_text()
    shop.edit(file, lambda text: text.replace(old, new))


def python(shop: Shop, *arguments: str) -> str:
    return shop.shell.kubectl("exec", "-n=shop-prod", "deployment/shop-worker-default", "--", "python", *arguments)


def evaluate(shop: Shop, expression: str) -> Json:
    return json.loads(python(shop, "-c", f"import json; from app.tasks import *; print(json.dumps({expression}))"))


def sql(shop: Shop, statement: str) -> str:
    psql = ("psql", "--dbname=app", "--tuples-only", "--no-align", f"--command={statement}")
    return shop.shell.kubectl("exec", "-n=db-prod", "service/db-rw", "--container=postgres", "--", *psql).strip()


def list_claims(shop: Shop) -> set[str]:
    return set(
        shop.shell.kubectl("get", "pvc", "--all-namespaces", "--output=jsonpath={.items[*].metadata.uid}").split()
    )


def read_queues(shop: Shop) -> dict[str, Json]:
    command = ("list_queues", "--vhost=shop-prod.shop", "name", "type", "messages", "online", "--formatter=json")
    queues = json.loads(run_rabbitmqctl(shop.shell, *command, pod="mq-prod/mq-server-0"))
    return {queue["name"]: queue for queue in queues if queue["type"] == "quorum"}


def assert_is_replicated(shop: Shop) -> None:
    def count_members() -> set[int]:
        return {len(queue["online"]) for queue in read_queues(shop).values()}

    wait_for("three members of each queue", lambda: count_members() == {3}, 600, every_seconds=10)
    streaming = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
    wait_for("two standbys", lambda: sql(shop, streaming) == "2", 600, every_seconds=5)
    assert_each_feature_works(python(shop, "-m", "app.demo"))


def test_dry_run_keeps_the_settings(shop: Shop) -> None:
    settings = shop.folder / ".lab/Pulumi.prod.yaml"
    before = settings.read_text()
    shop.edit("app/tasks.py", lambda text: text + "\nVERSION = 2\n")
    assert "shop-worker-default" in shop.run_shell("eco2 deploy --stack prod --dry-run")
    assert settings.read_text() == before


def test_more_replicas_keep_the_volumes_and_their_data(shop: Shop) -> None:
    sql(shop, f"CREATE TABLE numbers AS SELECT generate_series(1, {ROWS})")
    task = evaluate(shop, "(result := report.delay(7)).get(60) and result.id")
    evaluate(shop, "app.send_task('unknown').id")
    wait_for("the dead letter", lambda: read_queues(shop)[DEAD_LETTERS]["messages"] == 1)
    claims = list_claims(shop)

    for file, (three, one) in ONE_REPLICA.items():
        replace(shop, file, one, three)
    shop.run_shell("eco2 deploy --stack prod")

    assert_is_replicated(shop)
    assert claims < list_claims(shop)
    assert sql(shop, "SELECT count(*) FROM numbers") == str(ROWS)
    assert evaluate(shop, f"app.AsyncResult({task!r}).result") == 7
    assert read_queues(shop)[DEAD_LETTERS]["messages"] == 1


def test_new_stack_is_replicated(shop: Shop) -> None:
    shop.run_shell("eco2 lab down")
    shop.up("--stack prod")
    assert_is_replicated(shop)
    shop.run_shell("eco2 doctor --stack prod")
