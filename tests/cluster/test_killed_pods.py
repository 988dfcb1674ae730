"""Every kind of pod is killed with SIGKILL under load. Accepted scans complete and are rewarded once."""

import itertools

import pytest

from infra.services import namespaces
from lab.clients.health import BROKER_PROGRAM, REDIS_PROGRAM
from lab.clients.processes import kill_in
from lab.clients.rewards import RewardRows
from lab.clients.shell import Shell
from tests.cluster.outages import Lab
from tests.cluster.workloads import Workload
from tests.common.additions import ADDED_WORKERS
from tests.common.clients import ModelControl, Scans
from tests.common.rewards import assert_all_granted_once, assert_granted, submit_until_accepted

SCANS = 20
COMPONENT = "app.kubernetes.io/component"
PROGRAMS: dict[str, dict[Workload, str]] = {
    "rewards": {
        ("character", "character"): "python",
        ("character", "character-worker"): "python",
        ("character", "users-worker"): "python",
        ("scan", "celery-beat"): "python",
        ("scan", "reward-worker"): "celery",
        ("scan", "webhook-worker"): "celery",
        **{(worker.namespace, worker.name): "celery" for worker in ADDED_WORKERS},
    },
    "operators and monitoring": {
        ("auth", "authz"): "python",
        ("monitoring", "controller"): "operator",
        ("monitoring", "prometheus"): "prometheus",
        ("rabbitmq-system", "rabbitmq-operator"): "manager",
    },
    "postgres": {("postgres", "postgres"): "postgres"},
    "rabbitmq": {("rabbitmq", "rabbitmq"): BROKER_PROGRAM},
    "redis": {("redis", "redis"): REDIS_PROGRAM},
    "gateway": {("scan", "gateway"): "envoy"},
    "scan-api": {("scan", "scan-api"): "python"},
    "scan-worker": {("scan", "scan-worker"): "celery"},
}
"""The programs that are killed together, by the namespace and component of their pods."""
STORES = ["postgres", "rabbitmq", "redis"]


def kinds(shell: Shell) -> set[Workload]:
    """Returns the kinds of long-running pods. Job pods are excluded, because they have finished."""
    pods = shell.get("pods")["items"]
    ours = [pod["metadata"] for pod in pods if pod["status"]["phase"] == "Running"]
    return {(pod["namespace"], pod["labels"][COMPONENT]) for pod in ours if pod["namespace"] in namespaces.ALL}


def kill(lab: Lab, kind: Workload, program: str) -> None:
    if program == REDIS_PROGRAM:
        lab.kill_redis()
    else:
        kill_in(lab.shell.list_pods(*kind), program)


def test_kill_cases_cover_every_workload(shell: Shell) -> None:
    killed = {kind for together in PROGRAMS.values() for kind in together}
    assert kinds(shell) == killed, "the kill tests do not match the stack's workloads"


@pytest.mark.parametrize(
    "names",
    [STORES, pytest.param([name for name in PROGRAMS if name not in STORES], marks=pytest.mark.long)],
    ids=["stores", "services"],
)
def test_killed_pods_cause_no_loss_or_duplicates(
    names: list[str], subtests: pytest.Subtests, scans: Scans, model: ModelControl, lab: Lab, rows: RewardRows
) -> None:
    users = itertools.count()
    tasks: dict[str, list[str]] = {}
    for name in names:
        with subtests.test(name), lab.healthy_afterwards():
            tasks[name] = [submit_until_accepted(scans, rows.user_id_at(next(users))) for _ in range(SCANS)]
            for kind, program in PROGRAMS[name].items():
                kill(lab, kind, program)
            tasks[name] += [submit_until_accepted(scans, rows.user_id_at(next(users))) for _ in range(SCANS)]
            assert {scans.finish(task, 120)["status"] for task in tasks[name]} == {"completed"}
    for name, killed in tasks.items():
        # A reward's retry can take a minute, so wait for all rewards at the end. They must also survive the later
        # kills.
        with subtests.test(f"rewards: {name}"):
            assert_granted(scans, killed, 120)
    assert_all_granted_once(scans, rows, [task for killed in tasks.values() for task in killed], 120)
