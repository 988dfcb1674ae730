"""A running stack of a release is upgraded to the current code, with data and under load.

The release runs its own program, components and app image. In dev, the same update moves RabbitMQ from 4.1 to 4.2.
In prod, a second update moves it from 4.2 to 4.3, as the manual describes.
"""

import json
import os
import shutil
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import httpx
import pytest

from app import topology
from eco2._base.cache import Cache
from eco2._base.paths import FOLDER, Checkout, get_cache_root, read_environment
from infra.library.kubernetes.ownership import OWNER
from lab.builder.building import build_images_in_background, build_tools_in_background
from lab.builder.images import NEXT_BROKER, OLD_BROKER, ONLY_FOR_ECO2, SERIES_VARIABLE
from lab.chaos.clients import PHOTO, SCAN_TIMEOUT_SECONDS
from lab.chaos.measuring import REWARD_SECONDS, LoadGenerator, count_duplicate_rewards
from lab.clients.brokers import run_rabbitmqctl
from lab.clients.database import run_query
from lab.clients.health import API
from lab.clients.rewards import FLUSH_SECONDS, RewardRows
from lab.clients.shell import Shell
from lab.kubernetes.cluster import LabCluster
from lab.kubernetes.image_store import ImageStore
from lab.model.answers import VISION_SCHEMA
from tests.cluster.brokers import assert_stream_replicates, connect_broker
from tests.cluster.docs_reader import create_docs_reader
from tests.cluster.environment import lab_stack
from tests.cluster.outages import Lab
from tests.common.broker_series import require_next_broker
from tests.common.clients import ROOT, ModelControl, Scans, wait_for
from tests.common.releases import LAST_RELEASE, RELEASES
from tests.common.rewards import CAN, assert_all_granted_once, reward_of

pytestmark = [pytest.mark.long, pytest.mark.every_stack, pytest.mark.timeout(2700)]

RELEASE_BY_STACK = {"dev": RELEASES[1], "prod": LAST_RELEASE}
SERIES_BY_STACK = {"dev": ("4.1", "4.2"), "prod": ("4.2", "4.3")}
STORES = ("rabbitmq", "redis", "postgres")
RESTARTS_BY_STACK = {"dev": STORES, "prod": ("redis",)}
"""The stores that the update restarts. For prod, the changelog announces them under "Before you upgrade"."""
USERS = 10
"""These users earn a reward before the update, and scan the same item again during it."""
DEAD = topology.dead_letter_queue(topology.SCAN_TASKS[0].queue)
PRESERVED_KINDS = (
    "namespaces",
    "persistentvolumeclaims",
    "persistentvolumes",
    "statefulsets",
    "rabbitmqclusters",
    "queues",
)


def run_lab(*words: str, **environment: str) -> None:
    """Runs a command of the current lab. Python searches the working directory before PYTHONPATH."""
    subprocess.run([sys.executable, "-m", "eco2", *words], cwd=ROOT, env=os.environ | environment, check=True)


def load_image(stack: str, name: str, root: Path) -> str:
    """Builds an image from the files in ``root``, loads it onto the nodes, and returns its reference."""
    checkout = Checkout.locate_current()
    with (
        build_tools_in_background(checkout) as tools,
        build_images_in_background(Checkout(root), tools, requested=(*ONLY_FOR_ECO2, name)) as images,
    ):
        store = ImageStore(Cache(get_cache_root()), tools.programs["containerd"], tools.programs["ctr"])
        cluster = LabCluster(checkout, stack, tools.programs, images, store)
        cluster.add_images(images.node_archives())
        return cluster.pinned_image(name)


@pytest.fixture
def released_lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, pytestconfig: pytest.Config) -> Iterator[Lab]:
    """Deploys the release in a new lab, which replaces the lab of the other tests."""
    stack = pytestconfig.getoption("--stack")
    monkeypatch.delenv(SERIES_VARIABLE, raising=False)
    if stack == "prod":
        require_next_broker()
    folder = Path(shutil.copytree(RELEASE_BY_STACK[stack].root, tmp_path / "release"))
    (folder / ".venv").symlink_to(sys.prefix)
    monkeypatch.setenv(FOLDER, str(folder))
    run_lab("down")
    try:
        run_lab("up", f"--stack={stack}", "--no-deploy")
        image = load_image(stack, "app", RELEASE_BY_STACK[stack].root)
        old_broker = [f"--set=rabbitmqImage={OLD_BROKER}"] if stack == "dev" else []
        run_lab("up", f"--stack={stack}", f"--set=appImage={image}", *old_broker, PYTHONPATH=str(folder))
        shell = Shell(read_environment())
        with httpx.Client(base_url=shell.environment["API_URL"], timeout=30) as http, connect_broker(shell) as broker:
            yield Lab(shell, Scans(http), broker)
    finally:
        run_lab("down")


def update(stack: str) -> None:
    """Upgrades the stack. A folder without a project deploys the current program and stack file."""
    (Checkout.locate_current().folder / "Pulumi.yaml").unlink()
    run_lab("up", f"--stack={stack}")


def move_to_next_series(lab: Lab, folder: Path) -> None:
    """Follows the manual, with a transient queue on each broker. The image has a digest, so it needs no setup."""
    image = load_image("prod", NEXT_BROKER, ROOT)
    for number, node in enumerate(lab.broker.everywhere("nodes")):
        lab.broker.declare_transient_queue(f"transient-{number}", node=node["name"])
    reader = create_docs_reader(lab_stack("prod"), folder)
    assert not disabled_feature_flags(lab.shell)
    assert sum(not (queue["durable"] or queue["exclusive"]) for queue in lab.broker.list_in_vhost("queues")) == 3
    reader("pulumi config set eco2:rabbitmqImage IMAGE", IMAGE=image)
    reader("pulumi up")
    assert running_images(lab.shell, "rabbitmq", "rabbitmq") == {image}


@contextmanager
def stores_restart_once(lab: Lab, *restarted: str) -> Iterator[None]:
    """Checks that the block replaces each pod of these stores once, and no pod of the others.

    It also waits until the stack is healthy.
    """

    def list_scheduled_pods() -> set[tuple[str, str]]:
        events = json.loads(lab.shell.kubectl("get", "events", "--all-namespaces", "--output=json"))["items"]
        pods = (event["involvedObject"] for event in events if event["reason"] == "Scheduled")
        return {(pod["name"], pod["uid"]) for pod in pods if pod["namespace"] in STORES}

    before = list_scheduled_pods()
    yield
    lab.wait_until_healthy()
    expected = [pod["metadata"]["name"] for store in restarted for pod in lab.shell.list_pods(store, store)]
    assert sorted(name for name, _ in list_scheduled_pods() - before) == sorted(expected)


def object_uids(shell: Shell) -> set[tuple[str, str, str]]:
    """Returns the objects' UIDs, which change if an object is recreated."""
    found = ((kind, obj["metadata"]) for kind in PRESERVED_KINDS for obj in shell.get(kind)["items"])
    return {(kind, metadata["name"], metadata["uid"]) for kind, metadata in found}


def assert_data_is_protected(shell: Shell, stack: str) -> None:
    """Checks that objects from the release have received the current code's protections."""
    state = json.loads(shell("pulumi", "stack", "export", f"--stack={stack}").stdout)["deployment"]["resources"]

    def read_option(kind: str, option: str) -> set[bool]:
        return {resource.get(option, False) for resource in state if resource["type"].endswith(f":{kind}")}

    assert read_option("CustomResourceDefinition", "retainOnDelete") == {True}
    assert read_option("Queue", "protect") == {True}
    assert shell.get("namespaces", "rabbitmq")["metadata"]["annotations"][OWNER].endswith(f"/{stack}")


def running_images(shell: Shell, namespace: str, component: str) -> set[str]:
    return {pod["spec"]["containers"][0]["image"] for pod in shell.ready_pods(namespace, component)}


def broker_series(lab: Lab) -> str:
    return lab.broker.http.get("/api/overview").json()["rabbitmq_version"].rpartition(".")[0]


def disabled_feature_flags(shell: Shell) -> list[str]:
    """Returns the disabled flags that RabbitMQ requires before an upgrade to its next release series."""
    flags = json.loads(run_rabbitmqctl(shell, "list_feature_flags", "name", "state", "stability", "--formatter=json"))
    return [flag["name"] for flag in flags if flag["state"] != "enabled" and flag["stability"] != "experimental"]


def failed_scans(lab: Lab, count: int) -> list[str]:
    """Creates failed scans, each of which leaves a dead letter."""
    address = f"http://{lab.shell.get_cluster_ip('model', 'model')}:8000"
    with (
        httpx.Client(base_url=address, timeout=30) as http,
        ModelControl(http).set(vision_seconds=0.1, fault="error500", fault_schema=VISION_SCHEMA),
    ):
        tasks = [lab.scans.submit_url(CAN, user=f"unlucky-{position}") for position in range(count)]
        assert {lab.scans.finish(task, SCAN_TIMEOUT_SECONDS)["status"] for task in tasks} == {"failed"}
    wait_for("their dead letters", lambda: lab.messages_in(DEAD) == count)
    return tasks


def test_upgrade_under_load_keeps_stores_scans_and_rewards(
    released_lab: Lab, pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory
) -> None:
    stack = pytestconfig.getoption("--stack")
    shell = released_lab.shell
    scans = released_lab.scans
    rows = RewardRows(partial(run_query, shell), "user")
    rewarded = [scans.submit(PHOTO, rows.user_id_at(position)) for position in range(USERS)]
    assert_all_granted_once(scans, rows, rewarded, SCAN_TIMEOUT_SECONDS)
    failed = failed_scans(released_lab, 3)
    states = {task: scans.status(task) for task in (*rewarded, *failed)}
    decided = rows.decided
    objects = object_uids(shell)
    old_series = broker_series(released_lab)

    with LoadGenerator(shell.environment["API_URL"], 1, rows.prefix).generate_load() as load:
        with stores_restart_once(released_lab, *RESTARTS_BY_STACK[stack]):
            update(stack)
        if stack == "prod":
            with stores_restart_once(released_lab, "rabbitmq"):
                move_to_next_series(released_lab, tmp_path_factory.mktemp("reader"))
    sys.stdout.write(f"answers to POSTs during the update: {Counter(scan.fault or scan.status for scan in load)}\n")

    assert (old_series, broker_series(released_lab)) == SERIES_BY_STACK[stack]
    assert running_images(shell, "scan", API) == {load_image(stack, "app", ROOT)}
    assert objects - object_uids(shell) == set()
    assert_data_is_protected(shell, stack)
    assert {task: {key: scans.status(task)[key] for key in state} for task, state in states.items()} == states
    assert decided.items() <= rows.decided.items()

    accepted = {position: scan.task_id for position, scan in enumerate(load) if scan.task_id}
    assert len(accepted) > max(USERS, len(load) / 2)
    ends = {position: scans.settle(task, REWARD_SECONDS) for position, task in accepted.items()}
    assert [end for end in ends.values() if end["status"] != "completed"] == []
    granted = {position for position, end in ends.items() if reward_of(end)["status"] == "granted"}
    assert granted == accepted.keys() - range(USERS)
    count = USERS + len(granted)
    wait_for(
        "all rewards", lambda: len(set(rows.granted)) >= count and rows.are_complete(), REWARD_SECONDS, every_seconds=1
    )
    time.sleep(FLUSH_SECONDS + 1)
    assert count_duplicate_rewards(rows) == 0

    assert released_lab.messages_in(DEAD) == len(failed)
    requeue = ("python", "-m", "app.deadletters", "requeue", f"--queue={DEAD}", "--yes")
    shell.kubectl("exec", "deployment/reward-worker", "--namespace=scan", "--", *requeue)
    assert {scans.finish(task, SCAN_TIMEOUT_SECONDS)["status"] for task in failed} == {"completed"}
    wait_for("the feature flags of the new series", lambda: not disabled_feature_flags(shell), 120, every_seconds=5)
    if stack == "prod":
        assert_stream_replicates(shell, released_lab.broker)
