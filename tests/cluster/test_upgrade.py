"""A running stack of a release is upgraded to the current code, with data and under load.

The release runs its own program, components and app image. Prod is a project of the last release, whose user runs only
the commands under "Before you upgrade" in the changelog. A second update moves its RabbitMQ from 4.2 to a later series,
as the manual describes. Dev starts from an early release, and the same update moves its RabbitMQ from 4.1 to 4.2.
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
from dataclasses import replace
from functools import partial
from pathlib import Path

import httpx
import pytest

from app import topology
from app.api.version import VERSION
from eco2._base.cache import Cache
from eco2._base.paths import FOLDER, Checkout, get_cache_root, read_environment
from infra.library.kubernetes.ownership import OWNER
from lab.builder.building import build_images_in_background, build_tools_in_background
from lab.builder.images import NEXT_BROKER, OLD_BROKER, ONLY_FOR_ECO2, SERIES_VARIABLE, find_next_series
from lab.chaos.clients import PHOTO, SCAN_TIMEOUT_SECONDS
from lab.chaos.measuring import REWARD_SECONDS, LoadGenerator, count_duplicate_rewards
from lab.clients.brokers import run_rabbitmqctl
from lab.clients.database import run_query
from lab.clients.health import API
from lab.clients.rewards import FLUSH_SECONDS, RewardRows
from lab.clients.shell import Shell
from lab.deploy.stack_file import find_lab_defaults
from lab.kubernetes.cluster import LabCluster
from lab.kubernetes.image_store import ImageStore
from lab.kubernetes.nodes import NODE_RANGE, REGISTRY
from lab.model.answers import VISION_SCHEMA
from tests.cluster.brokers import assert_stream_replicates, connect_broker
from tests.cluster.new_user import (
    LAB_FLAGS,
    ManifestServer,
    NewUser,
    create_new_user,
    empty_lab,
    push_image,
    shared_folder,
)
from tests.cluster.outages import Lab
from tests.common.broker_series import require_next_broker
from tests.common.clients import ROOT, ModelControl, Scans, wait_for
from tests.common.package import build_wheel
from tests.common.releases import RELEASES
from tests.common.rewards import CAN, assert_all_granted_once, reward_of
from tests.common.upgrade_steps import IN_PROJECT, ReleasedTool, list_commands

pytestmark = [pytest.mark.long, pytest.mark.timeout(2700)]

EARLY_RELEASE = RELEASES[1]
STORES = ("rabbitmq", "redis", "postgres")
ANNOUNCED_RESTARTS = ("rabbitmq", "redis")
"""The stores that restart according to "Before you upgrade"."""
ACCESS = f"--set clientCidrs={NODE_RANGE} --set allowedHosts=scan.example --set imageUrlDownloader=model"
"""Prod's clients call it from the host without tokens, and only the lab's model knows their URLs."""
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
    subprocess.run([sys.executable, "-m", "eco2", "lab", *words], cwd=ROOT, env=os.environ | environment, check=True)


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


@contextmanager
def connect_lab(shell: Shell) -> Iterator[Lab]:
    url = f"http://{shell.get_cluster_ip('scan', API)}"
    with httpx.Client(base_url=url, timeout=30) as http, connect_broker(shell) as broker:
        yield Lab(shell, Scans(http), broker)


@pytest.fixture
def early_lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Lab]:
    """Deploys an early release's dev in a new lab, which replaces the lab of the other tests."""
    monkeypatch.delenv(SERIES_VARIABLE, raising=False)
    folder = Path(shutil.copytree(EARLY_RELEASE.root, tmp_path / "release"))
    (folder / ".venv").symlink_to(sys.prefix)
    monkeypatch.setenv(FOLDER, str(folder))
    run_lab("down")
    try:
        run_lab("up", "--no-deploy")
        image = load_image("dev", "app", EARLY_RELEASE.root)
        run_lab("up", f"--set=appImage={image}", f"--set=rabbitmqImage={OLD_BROKER}", PYTHONPATH=str(folder))
        with connect_lab(Shell(read_environment())) as lab:
            yield lab
    finally:
        run_lab("down")


@pytest.fixture
def user(monkeypatch: pytest.MonkeyPatch) -> Iterator[NewUser]:
    """Provides a user of the last release, who has deployed its prod to a new lab as its manual describes."""
    monkeypatch.delenv(SERIES_VARIABLE, raising=False)
    require_next_broker()
    with shared_folder() as folder, empty_lab(folder, "--stack=prod"), ManifestServer() as manifests:
        current = create_new_user(folder, manifests)
        package = ReleasedTool(folder / "released")
        with current.profile.open("a") as profile:
            profile.write(f"deactivate\n{package.exports} PULUMI_SKIP_CONFIRMATIONS=true\n")
        user = replace(current, package=package)
        images = user.image_flags("postgresOperator", "postgresCluster", "alertmanager")
        answers = f"--issuer none --alerts none --set highAvailability=false --registry {REGISTRY}/own"
        answers += f" {ACCESS}"
        sizes = " ".join(f"--set {key}={value}" for key, value in find_lab_defaults({"config": {}}).items())
        user.run_shell("eco2 init")
        user.run_shell(f"echo any-model-key | eco2 setup --stack prod --yes {LAB_FLAGS} {answers} {images} {sizes}")
        user.run_shell("pulumi up --skip-preview")
        yield user


def run_commands(user: NewUser, *commands: str) -> None:
    """Runs the commands, and confirms setup's plan as the user would on a terminal."""
    for command in commands:
        result = user.run_shell(f"{command} --yes" if command.startswith("eco2 setup") else command)
        sys.stdout.write(f"{time.strftime('%X')} $ {command}\n{result.stdout[-5000:]}{result.stderr}")


def move_to_next_series(lab: Lab, user: NewUser) -> None:
    """Follows the manual, with a transient queue on each broker."""
    load_image("prod", NEXT_BROKER, ROOT)
    image = push_image(NEXT_BROKER)
    for number, node in enumerate(lab.broker.everywhere("nodes")):
        lab.broker.declare_transient_queue(f"transient-{number}", node=node["name"])
    assert not disabled_feature_flags(lab.shell)
    assert sum(not (queue["durable"] or queue["exclusive"]) for queue in lab.broker.list_in_vhost("queues")) == 3
    run_commands(user, f"pulumi config set eco2:rabbitmqImage {image}", "eco2 setup --stack prod", "pulumi up")
    assert running_images(lab.shell, "rabbitmq", "rabbitmq") == {user.settings("prod")["rabbitmqImage"]}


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


def assert_data_is_protected(shell: Shell, stack: str, exported_state: str) -> None:
    """Checks that objects from the release have received the current code's protections."""
    state = json.loads(exported_state)["deployment"]["resources"]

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


@contextmanager
def keeps_data_under_load(lab: Lab) -> Iterator[None]:
    """Stores scans, rewards and dead letters, and sends scans during the block. Then checks that all of them remain."""
    shell = lab.shell
    scans = lab.scans
    rows = RewardRows(partial(run_query, shell), "user")
    rewarded = [scans.submit(PHOTO, rows.user_id_at(position)) for position in range(USERS)]
    assert_all_granted_once(scans, rows, rewarded, SCAN_TIMEOUT_SECONDS)
    failed = failed_scans(lab, 3)
    states = {task: scans.status(task) for task in (*rewarded, *failed)}
    decided = rows.decided
    objects = object_uids(shell)

    with LoadGenerator(str(scans.http.base_url), 1, rows.prefix).generate_load() as load:
        yield
    sys.stdout.write(f"answers to POSTs during the update: {Counter(scan.fault or scan.status for scan in load)}\n")

    assert objects - object_uids(shell) == set()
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

    assert lab.messages_in(DEAD) == len(failed)
    retry = ("python", "-m", "app.deadletters", "retry", f"--queue={DEAD}", "--yes")
    shell.kubectl("exec", "deployment/reward-worker", "--namespace=scan", "--", *retry)
    assert {scans.finish(task, SCAN_TIMEOUT_SECONDS)["status"] for task in failed} == {"completed"}
    wait_for("the feature flags of the new series", lambda: not disabled_feature_flags(shell), 120, every_seconds=5)


def test_early_release_upgrades_under_load(early_lab: Lab) -> None:
    shell = early_lab.shell
    assert broker_series(early_lab) == "4.1"

    with keeps_data_under_load(early_lab), stores_restart_once(early_lab, *STORES):
        # A folder without a project deploys the current program and stack file.
        (Checkout.locate_current().folder / "Pulumi.yaml").unlink()
        run_lab("up")

    assert broker_series(early_lab) == "4.2"
    assert running_images(shell, "scan", API) == {load_image("dev", "app", ROOT)}
    assert_data_is_protected(shell, "dev", shell("pulumi", "stack", "export", "--stack=dev").stdout)


@pytest.mark.prod
def test_last_release_upgrades_under_load_by_the_changelog(user: NewUser, tmp_path: Path) -> None:
    shell = user.shell
    old_image = user.settings("prod")["appImage"]
    commands = list_commands(IN_PROJECT, STACK="prod", URL=str(build_wheel(tmp_path)))
    # The load starts with the first command that changes the cluster.
    update = commands.index("pulumi up")
    run_commands(user, *commands[:update])

    with connect_lab(shell) as lab:
        lab.wait_until_healthy()
        assert (broker_series(lab), running_images(shell, "scan", API)) == ("4.2", {old_image})
        with keeps_data_under_load(lab):
            with stores_restart_once(lab, *ANNOUNCED_RESTARTS):
                run_commands(user, *commands[update:])
            with stores_restart_once(lab, "rabbitmq"):
                move_to_next_series(lab, user)

        assert broker_series(lab) == find_next_series()
        assert running_images(shell, "scan", API) == {user.settings("prod")["appImage"]}
        assert lab.scans.http.get("/openapi.json").json()["info"]["version"] == VERSION
        assert_data_is_protected(shell, "prod", user.run_shell("pulumi stack export").stdout)
        assert_stream_replicates(shell, lab.broker)
