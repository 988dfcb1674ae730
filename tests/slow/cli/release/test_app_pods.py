"""Tests exec, logs and a rollback's migration against the objects that ``CeleryApp`` declares."""

import copy
import json
from pathlib import Path
from typing import Any

import pulumi
import pytest

from eco2._base.errors import CliError
from eco2._cli.release.logs import show_logs
from eco2._cli.release.one_off import plan_job
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, Object, labels_of, name_of
from infra.library.celery.arguments import Worker
from infra.library.engine.rollback import ROLLED_BACK_TO
from tests.common.infra.celery_app import IMAGE, app, existing_broker
from tests.common.infra.whole_app import MIGRATE, container, peers, shop
from tests.common.recording import Recording, record

LOGS = {
    "shop-web": "2026-01-01T00:00:01.000000001Z sent\n2026-01-01T00:00:03.000000000Z shown\x1b\n",
    "shop-worker-default": "2026-01-01T09:00:02.000000000+09:00 done\n",
    "cache": "2026-01-01T00:00:04.000000000Z saved\n",
}


class RecordedCluster(ClusterClient):
    def __init__(self, recording: Recording) -> None:
        self.objects = [
            {"kind": kind, "metadata": resource.metadata, "spec": resource.spec}
            for kind in ("Deployment", "Job", "StatefulSet")
            for resource in recording.of_kind(kind)
        ]
        state = tuple(
            {"type": f"kubernetes:group:{obj['kind']}", "id": "{namespace}/{name}".format(**obj["metadata"])}
            for obj in self.objects
        )
        self.stack = Stack(name="dev", folder=Path(), file=Path(), resources=state)

    def items(self, resource: str, namespace: str = "") -> list[Object]:
        return [o for o in self.objects if o["kind"].lower() in resource and o["metadata"]["namespace"] == namespace]

    def run(self, *arguments: str, **options: Any) -> str:
        if arguments[0] == "logs":
            return LOGS.get(arguments[1], "")
        pods = []
        for workload in self.items("deployment,statefulset", arguments[2].partition("=")[2]):
            spec = workload["spec"]["template"]["spec"]
            status = {"name": spec["containers"][0]["name"], "containerID": name_of(workload), "state": {"running": {}}}
            pods.append({"metadata": workload["metadata"], "spec": spec, "status": {"containerStatuses": [status]}})
        return json.dumps({"items": pods})

    def one_off_pod(self, process: str = "", memory: str = "") -> Object:
        return dict(plan_job(self.stack, self, process, memory, ())["spec"]["template"])


def test_one_off_pod_has_the_apps_secrets_and_network_but_no_traffic() -> None:
    pod = RecordedCluster(shop()).one_off_pod(memory="2Gi")
    [own], labels = pod["spec"]["containers"], labels_of(pod)
    assert own["envFrom"] == container(shop(), "shop-web")["envFrom"]
    assert own["resources"]["limits"]["memory"] == "2Gi"
    assert {"name": "CELERY_APP", "value": "shop.tasks:app"} in own["env"]
    assert peers(shop(), "shop", labels, "egress", 5432) == {"db"}
    assert not peers(shop(), "shop", labels, "ingress", 8000)
    for kind in ("Service", "Deployment", "PodDisruptionBudget"):
        for selector in (resource.spec["selector"] for resource in shop().of_kind(kind)):
            assert not selector.get("matchLabels", selector).items() <= labels.items()


@pytest.mark.parametrize(
    ("entrypoint", "start"),
    [(False, {"command": "python"}), (True, {"args": "python"}), (["/entrypoint"], {"command": "/entrypoint"})],
)
def test_one_off_pod_uses_the_apps_entrypoint(entrypoint: object, start: dict[str, str]) -> None:
    [own] = RecordedCluster(record(lambda: app(entrypoint=entrypoint))).one_off_pod()["spec"]["containers"]
    assert {key: own[key][0] for key in ("command", "args") if key in own} == start


def test_one_off_pod_copies_the_version_that_serves() -> None:
    cluster = RecordedCluster(shop())
    old = copy.deepcopy(next(obj for obj in cluster.objects if name_of(obj) == "shop-worker-default"))
    old["metadata"]["ownerReferences"] = [{"kind": "Deployment", "name": name_of(old)}]
    old["spec"]["template"]["spec"]["containers"][0]["image"] = "shop:old"
    cluster.objects.append(old | {"kind": "ReplicaSet", "status": {"availableReplicas": 1}})
    assert cluster.one_off_pod("worker")["spec"]["containers"][0]["image"] == "shop:old"


@pytest.mark.parametrize(
    ("command", "process"),
    [
        (["celery", "purge", "-f"], "shop-worker-default"),
        (["sh", "-c", "python -m celery -A shop purge; date"], "shop-worker-default"),
        (["python", "-c", "app.control.purge()"], "shop-worker-default"),
        (["celery", "call", "shop.purge"], "shop-web"),
        (["python", "manage.py", "purge"], "shop-web"),
    ],
)
def test_exec_purges_as_a_worker(command: list[str], process: str) -> None:
    cluster = RecordedCluster(shop())
    [own] = plan_job(cluster.stack, cluster, "", "", command)["spec"]["template"]["spec"]["containers"]
    assert own["envFrom"] == container(shop(), process)["envFrom"]


def test_exec_names_the_process_that_may_purge_another_queue(capsys: pytest.CaptureFixture[str]) -> None:
    cluster = RecordedCluster(record(lambda: app(workers={"a": Worker(), "b": Worker(queues=["celery", "mail"])})))
    plan_job(cluster.stack, cluster, "worker-a", "", ["celery", "purge"])
    assert capsys.readouterr().err.endswith("may not purge mail. For that, use --process shop-worker-b.\n")
    plan_job(cluster.stack, cluster, "worker-b", "", ["celery", "purge"])
    assert not capsys.readouterr().err


def test_exec_needs_a_known_process_if_there_are_several_apps() -> None:
    cluster = RecordedCluster(
        record(lambda: [app(name, broker=broker) for broker in [existing_broker()] for name in "ab"])
    )
    with pytest.raises(CliError, match="several apps"):
        cluster.one_off_pod()
    with pytest.raises(CliError, match=r"no process 'web'. Choose from: a-worker-default, b-worker-default"):
        cluster.one_off_pod("web")
    assert labels_of(cluster.one_off_pod("b"))["app.kubernetes.io/component"] == "b-exec"


@pytest.mark.parametrize(
    ("names", "lines"),
    [
        ([], ["shop-web | sent", "shop-worker-default | done", "shop-web | shown "]),
        (["cache", "worker"], ["shop-worker-default | done", "cache | saved"]),
    ],
)
def test_logs_are_merged_by_time(
    names: list[str], lines: list[str], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = RecordedCluster(shop())
    monkeypatch.setattr(Stack, "cluster", lambda _: cluster)
    show_logs(cluster.stack, names, tail=10, follow=False)
    assert capsys.readouterr().out.splitlines() == lines


@pytest.mark.parametrize("entrypoint", [False, True])
@pytest.mark.parametrize("image", [IMAGE, "registry.example/shop:2"])
def test_migration_is_skipped_only_for_the_image_of_a_rollback(image: str, entrypoint: bool) -> None:
    def program() -> None:
        app(image=pulumi.Output.from_input(image), migrate=MIGRATE, entrypoint=entrypoint)

    command = container(record(program, {ROLLED_BACK_TO: IMAGE}), "shop-migrate").get("command")
    assert "Skipped" in command[-1] if image == IMAGE else command == (None if entrypoint else MIGRATE)
