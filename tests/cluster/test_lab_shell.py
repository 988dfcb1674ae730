"""Plain Pulumi commands in the shell of `eco2 lab env`, in a project whose dev stack is set up for another cluster."""

from collections.abc import Iterator

import pytest
import yaml

from lab.clients.apis import open_management_client
from tests.cluster.shop import Shop
from tests.common.clients import wait_for
from tests.common.package import UvTool, build_wheel

pytestmark = pytest.mark.long

OWN_SETTINGS = {
    "kubernetes:context": "elsewhere",
    "shop:image": "registry.example/shop:1",
    "shop:token": {"secure": "v1:of-another-passphrase"},
}
ADDITIONS = """
from eco2 import Queue, Vhost

Vhost("events", broker=broker, queues=[Queue(name="invoices")])
config = pulumi.Config()
pulumi.export("greeting", config.get("greeting", "none"))
pulumi.export("token", config.get_secret("token") or "none")
pulumi.export("surge", cluster.worker_surge)
"""


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    """Deploys the Celery template with a Vhost in a new lab, which replaces the lab of the other tests."""
    base_dir = tmp_path_factory.mktemp("package")
    shop = Shop(UvTool(base_dir, build_wheel(base_dir)))
    shop.package.run_shell("eco2 lab down")
    shop.package.run_shell("eco2 init shop --example celery")
    file = shop.folder / "Pulumi.dev.yaml"
    file.write_text(yaml.safe_dump({"config": (yaml.safe_load(file.read_text())["config"] or {}) | OWN_SETTINGS}))
    with (shop.folder / "stacks" / "__main__.py").open("a") as program:
        program.write(ADDITIONS)
    try:
        shop.run_shell("eco2 lab up --set workerSurge=false")
        yield shop
    finally:
        shop.package.run_shell("eco2 lab down")


def run(shop: Shop, command: str) -> str:
    return shop.run_shell(f'eval "$(eco2 lab env)" && {command}')


def deploy(shop: Shop, command: str) -> dict:
    run(shop, command)
    return yaml.safe_load(run(shop, "pulumi stack output --json --show-secrets"))


def test_next_update_uses_the_values_of_config_set(shop: Shop) -> None:
    run(shop, "pulumi config set greeting hello && pulumi config set --stack dev eco2:workerSurge true")
    run(shop, "echo typed | pulumi config set --secret token")
    expected = {"greeting": "hello", "token": "typed", "surge": True}
    assert expected.items() <= deploy(shop, "pulumi up --stack dev --yes --skip-preview").items()
    assert expected.items() <= deploy(shop, "eco2 deploy").items()

    own = yaml.safe_load((shop.folder / "Pulumi.dev.yaml").read_text())
    assert (OWN_SETTINGS | {"shop:greeting": "hello"}).items() <= own["config"].items()
    assert "encryptionsalt" not in own

    run(shop, "pulumi config rm greeting && pulumi config rm token")
    expected = {"greeting": "none", "token": "none"}
    assert expected.items() <= deploy(shop, "cd stacks && pulumi up --yes --skip-preview").items()


def test_manual_finds_the_context_of_the_lab(shop: Shop) -> None:
    assert run(shop, "pulumi config get kubernetes:context") == run(shop, "kubectl config current-context")


def test_dead_letters_of_the_app_and_the_vhost_are_listed_together(shop: Shop) -> None:
    send = "from app.tasks import app; print(app.send_task('unknown').id)"
    task = run(shop, f'kubectl -n shop exec deployment/shop-worker-default -- python -c "{send}"').strip()
    user = shop.shell.read_secret("mq", "mq-default-user")
    address = f"http://{shop.shell.get_cluster_ip('mq', 'mq')}:15672"
    expiring = {"routing_key": "invoices", "properties": {"expiration": "0"}, "payload": "late"}
    with open_management_client(address, (user["username"], user["password"])) as client:
        answer = client.post(
            "/api/exchanges/events/amq.default/publish", json=expiring | {"payload_encoding": "string"}
        )
    assert answer.json()["routed"]

    def list_both() -> bool:
        app, _, vhost = shop.run_shell("eco2 dead-letters list").partition("Dead letters of --vhost events:")
        return task in app and "invoices" in vhost

    wait_for("both dead letters", list_both, 120, every_seconds=2)
    assert task in shop.run_shell("eco2 dead-letters list --queue celery")
    assert task not in shop.run_shell("eco2 dead-letters list --queue invoices")
