"""The Celery example with KEDA and with Sentinels, as a second project on the operators of Eco²'s stack."""

import json
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from eco2._base.cache import Cache
from eco2._base.paths import Checkout, get_cache_root
from eco2._project.project import create_project
from lab.builder.building import build_images_in_background, build_tools_in_background
from lab.builder.images import PROJECT_BASE
from lab.clients.processes import kill_in
from lab.clients.shell import Shell
from lab.kubernetes.cluster import LabCluster
from lab.kubernetes.image_store import ImageStore
from lab.lifecycle import build_own_image
from tests.cluster.clients import Stack
from tests.cluster.scaling import Autoscaled, deliveries, install_autoscalers
from tests.cluster.shop import assert_each_feature_works
from tests.common.clients import ROOT, Json, wait_for

pytestmark = [pytest.mark.long, pytest.mark.high_availability]

MAX_REPLICAS = 3
EDITS = {
    '"" if pulumi.get_stack() == "dev" else f"-{pulumi.get_stack()}"': '""',
    "from eco2 import ": "from eco2 import Scale, ",
    'queues=["reports"], ': f'queues=["reports"], replicas=Scale(0, {MAX_REPLICAS}, tasks_per_pod=2), ',
    "replicas=replicas)": "replicas=replicas, install_operators=False)",
}
BROKER_NETWORK_POLICY = """
from pulumi_kubernetes.networking.v1 import NetworkPolicy

to_mq = {"to": [{"namespace_selector": {"match_labels": {"kubernetes.io/metadata.name": "mq"}}}]}
NetworkPolicy(
    "to-mq",
    metadata={"namespace": "rabbitmq-system"},
    spec={"pod_selector": {}, "policy_types": ["Egress"], "egress": [to_mq]},
    opts=pulumi.ResourceOptions(parent=broker),
)
"""
"""Eco²'s stack allows its operators to reach only its own broker."""
LAB_SETTINGS = (
    "rabbitmqImage",
    "redisImage",
    "redisExporterImage",
    "imagePullPolicy",
    "storageClass",
    "kubernetesApiCidrs",
    "topologyOperatorVersion",
)
BACKLOG, BACKLOG_SECONDS = 24, 10
"""One worker would need two minutes for this backlog."""
LAST_SECONDS = 50
"""Long enough for the autoscaler to notice that there are too many workers."""


@pytest.fixture(scope="module")
def keda(shell: Shell) -> None:
    install_autoscalers(workerScaling="keda")


def build_and_load_image(folder: Path) -> str:
    """Builds the project's image and loads it onto the nodes, as ``eco2 lab up`` does in a project's own lab."""
    checkout = Checkout.locate_current()
    with (
        build_tools_in_background(checkout) as tools,
        build_images_in_background(checkout, tools, requested=[PROJECT_BASE]) as images,
    ):
        reference, archive = build_own_image(Checkout(ROOT, called_in=folder), images)
        store = ImageStore(Cache(get_cache_root()), tools.programs["containerd"], tools.programs["ctr"])
        cluster = LabCluster(checkout, "prod", tools.programs, images, store)
        cluster.add_images({reference: archive})
        return cluster.pinned_reference(reference)


def edit(folder: Path, edits: dict[str, str], added: str = "") -> None:
    program = folder / "stacks" / "__main__.py"
    text = program.read_text()
    for old, new in edits.items():
        assert text.count(old) == 1, old
        text = text.replace(old, new)
    program.write_text(text + added)


@pytest.fixture(scope="module")
def shop(shell: Shell, stack: Stack, keda: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    folder = tmp_path_factory.mktemp("shop")
    state = tmp_path_factory.mktemp("state")
    create_project(Checkout.locate_current(), folder, "celery", name="shop")
    edit(folder, EDITS, BROKER_NETWORK_POLICY)
    own_shell = Shell(shell.environment | {"PULUMI_BACKEND_URL": f"file://{state}", "PULUMI_STACK": "dev"})
    shop_stack = Stack(own_shell, "dev", folder / "Pulumi.dev.yaml", folder)
    labs, settings = (yaml.safe_load(source.config_file.read_text()) for source in (stack, shop_stack))
    settings["config"] |= {f"eco2:{key}": labs["config"][f"eco2:{key}"] for key in LAB_SETTINGS}
    settings["config"]["shop:image"] = build_and_load_image(folder)
    shop_stack.config_file.write_text(yaml.safe_dump(settings))
    own_shell("pulumi", "stack", "init", "dev", cwd=folder)
    try:
        shop_stack.update()
        yield shop_stack
    finally:
        shop_stack.destroy()


@pytest.fixture
def workers(shop: Stack) -> Autoscaled:
    return Autoscaled(shop.shell, "shop", "shop-worker-reports")


def evaluate(shell: Shell, expression: str) -> list[object]:
    """Evaluates an expression in a worker of the other queue."""
    program = f"from app.tasks import *; print(json.dumps({expression}))"
    return list(
        json.loads(shell.kubectl("exec", "-n=shop", "deploy/shop-worker-default", "--", "python", "-c", program))
    )


def send(shell: Shell, reports: int, seconds: int) -> list[object]:
    return evaluate(shell, f"[report.delay({seconds}).id for _ in range({reports})]")


def results(shell: Shell, tasks: list[object]) -> list[object]:
    return evaluate(shell, f"[app.AsyncResult(one).get(120) for one in {tasks}]")


def log(shell: Shell, pod: Json, *options: str) -> str:
    return shell.kubectl("logs", "-n=shop", pod["metadata"]["name"], *options)


def test_workers_scale_with_backlog_without_interrupting_tasks(shell: Shell, workers: Autoscaled) -> None:
    def has_taken_one(pod: Json, tasks: list[object]) -> bool:
        output = log(shell, pod)
        return any(f"[{task}] received" in output for task in tasks)

    workers.wait_for_pods(0)
    backlog = send(shell, BACKLOG, BACKLOG_SECONDS)
    pods = workers.wait_for_pods(MAX_REPLICAS)
    assert results(shell, backlog) == [BACKLOG_SECONDS] * BACKLOG
    assert all(has_taken_one(pod, backlog) for pod in pods)

    workers.wait_until_scale_up_has_settled()
    last = send(shell, MAX_REPLICAS, LAST_SECONDS)
    wait_for("every worker to hold a task", lambda: all(has_taken_one(pod, last) for pod in pods), every_seconds=1)
    last_words = log(shell, workers.scale_down_at_once(), "--follow")
    _, _, while_it_ended = last_words.partition("Warm shutdown")
    assert any(f"[{task}] succeeded" in while_it_ended for task in last), last_words
    assert results(shell, last) == [LAST_SECONDS] * MAX_REPLICAS

    workers.scale_to_zero_at_once()
    counts = deliveries(shell.list_pods("mq", "rabbitmq"), "shop", ["reports"])
    assert counts == Counter(delivered=BACKLOG + MAX_REPLICAS, acknowledged=BACKLOG + MAX_REPLICAS, redelivered=0)


def test_update_keeps_keda_replica_count(shop: Stack, workers: Autoscaled) -> None:
    def deployment() -> Json:
        return shop.shell.get("deployments", workers.name, namespace=workers.namespace)

    workers.wait_for_pods(0)
    before = deployment()
    edit(shop.project, {'longest_task="45m"': 'longest_task="44m"'})
    shop.update()
    after = deployment()
    assert after["spec"]["template"] != before["spec"]["template"]
    assert after["spec"]["replicas"] == 0
    assert after["metadata"]["generation"] == before["metadata"]["generation"] + 1, (
        "the update also rescaled the Deployment"
    )


def primary_of_results(shell: Shell) -> str:
    """Returns the primary's pod name. The Sentinels report the address of the Service with the same name."""
    address, _ = evaluate(shell, "app.backend.client.connection_pool.get_master_address()")
    [service] = (
        service
        for service in shell.get("services", namespace="shop")["items"]
        if service["spec"]["clusterIP"] == address
    )
    return str(service["metadata"]["name"])


def test_results_survive_move_to_sentinel_and_failover(shell: Shell, shop: Stack) -> None:
    early = evaluate(shell, "[add.delay(20, 22).id]")
    assert results(shell, early) == [42]
    edit(shop.project, {"high_availability=replicas > 1": "high_availability=True"})
    shop.update()
    Autoscaled(shell, "shop", "shop-worker-default").wait_for_pods(2)

    former = primary_of_results(shell)
    one_a_second = evaluate(shell, "[add.apply_async((n, 0), countdown=n + 2).id for n in range(40)]")
    kill_in([shell.get("pods", former, namespace="shop")], "redis-server")
    assert results(shell, early + one_a_second) == [42, *range(40)]
    assert primary_of_results(shell) != former
    demo = ("exec", "-n=shop", "deploy/shop-worker-default", "--", "python", "-m", "app.demo")
    assert_each_feature_works(shell.kubectl(*demo))
