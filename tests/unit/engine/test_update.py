"""Tests when a watched update fails early, and when it keeps waiting."""

import json
import re
from datetime import UTC, datetime, timedelta
from typing import Any
from unittest.mock import Mock

import pytest

from eco2._base.errors import CliError
from eco2._engine.kubectl import ClusterClient
from eco2._engine.pulumi import Outcome
from eco2._engine.update import UpdateFailed, WatchedUpdate

Object = dict[str, Any]
DEPLOYMENT = "kubernetes:apps/v1:Deployment"
RUNNING = {"state": {"running": {}}}
CRASHING = {
    "state": {"waiting": {"reason": "CrashLoopBackOff"}},
    "lastState": {"terminated": {"exitCode": 1, "message": "Traceback\nOSError: amqp://me:secret@mq \x1b[2J"}},
    "restartCount": 3,
}
NOT_PULLED = {"state": {"waiting": {"reason": "ImagePullBackOff", "message": "manifest unknown"}}}
NO_SECRET = {"state": {"waiting": {"reason": "CreateContainerConfigError", "message": 'secret "keys" not found'}}}


class Update(ClusterClient):
    """An update that waits for the Deployment shop/worker, which has an old and a new ReplicaSet."""

    def __init__(self) -> None:
        self.pulumi = Mock()
        self.watcher = WatchedUpdate(self.pulumi, Mock(of_provider=lambda _: self))
        self.objects: list[Object] = []
        self.deleted: list[str] = []
        self.is_readable = True
        self.deployment = self.add("Deployment", "worker")
        for revision, name in (("9", "old"), ("10", "new")):
            metadata = self.add("ReplicaSet", name, "Deployment/worker")["metadata"]
            metadata["annotations"] = {"deployment.kubernetes.io/revision": revision}

    def add(self, kind: str, name: str, owner: str = "/") -> Object:
        owners = [dict(zip(("kind", "name"), owner.split("/"), strict=True))]
        metadata = {"name": name, "namespace": "shop", "uid": name, "ownerReferences": owners}
        metadata["creationTimestamp"] = datetime.now(UTC).isoformat()
        self.objects.append({"kind": kind, "metadata": metadata, "spec": {}, "status": {}})
        return self.objects[-1]

    def pod(self, container: Object, owner: str = "ReplicaSet/new") -> Object:
        pod = self.add("Pod", f"{owner.partition('/')[2]}-pod", owner)
        status = {"name": "main", "image": "shop:2", "ready": False, "restartCount": 0, **container}
        pod["status"] = {"phase": "Running", "containerStatuses": [status]}
        return pod

    def unschedulable_pod(self, reason: str = "2 Insufficient memory") -> None:
        condition = {"reason": "Unschedulable", "message": f"0/2 nodes are available: {reason}. preemption: none"}
        condition |= {"type": "PodScheduled", "status": "False"}
        self.pod({})["status"] = {"phase": "Pending", "conditions": [condition]}

    def event(self, reason: str, time: str = "2026-01-01T00:00:00Z") -> None:
        self.add("Event", reason).update(reason=reason, involvedObject={"uid": "new-pod"}, lastTimestamp=time)

    def step(self, event: str, type_: str = DEPLOYMENT, name: str = "worker", op: str = "update") -> None:
        new = {"custom": True, "inputs": {"metadata": {"name": name, "namespace": "shop"}}}
        self.write(json.dumps({event: {"metadata": {"op": op, "urn": name, "type": type_, "new": new}}}) + "\n")

    def write(self, text: str) -> None:
        self.watcher.events.feed(text.encode())

    def run(self, verb: str, resources: str, *words: str) -> str:
        if not self.is_readable:
            raise CliError("Forbidden")
        self.deleted += [words[0]] * (verb == "delete")
        items = [obj for obj in self.objects if f"{obj['kind'].lower()}s" in re.split("[,.]", resources)]
        return "the log's end" if verb == "logs" else json.dumps({"items": items})

    def failure(self, start: int = 0, end: int = 90) -> str:
        return next(filter(None, map(self.watcher.find_failure, range(start, end, 10))), "")


@pytest.fixture
def update() -> Update:
    update = Update()
    update.step("resourcePreEvent")
    return update


def test_crash_loop_fails_with_the_pods_sanitized_error(update: Update) -> None:
    update.pod(CRASHING)
    update.write('{"diagnosticEvent": ')
    assert not update.failure(end=40)
    assert update.failure(start=40).splitlines() == [
        "The pod shop/new-pod keeps crashing: the container main exited with code 1.",
        "    Traceback",
        "    OSError: amqp://...@mq  [2J",
    ]


def test_crash_without_a_message_quotes_the_log(update: Update) -> None:
    update.pod(CRASHING | {"lastState": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}})
    assert update.failure().endswith("ran out of memory.\n    the log's end")


@pytest.mark.parametrize("container", [RUNNING, CRASHING | RUNNING, CRASHING | {"restartCount": 1}, NO_SECRET])
def test_pod_that_may_still_start_is_no_failure(update: Update, container: Object) -> None:
    update.pod(container)
    assert not update.failure(end=600)


@pytest.mark.parametrize("reason", ["CreateContainerConfigError", "CreateContainerError", "RunContainerError"])
def test_container_that_cannot_start_fails(update: Update, reason: str) -> None:
    update.pod({"state": {"waiting": {"reason": reason, "message": "no such file"}}})
    assert update.failure() == "The pod shop/new-pod cannot start: no such file"


def test_pod_of_an_earlier_release_is_no_failure(update: Update) -> None:
    update.pod(CRASHING, "ReplicaSet/old")
    assert not update.failure()


def test_pod_counts_only_while_pulumi_waits_for_it(update: Update) -> None:
    update.pod(CRASHING)
    update.step("resOutputsEvent")
    assert not update.failure()


def test_failed_pod_of_a_repeated_release_is_replaced_once(update: Update) -> None:
    update.pod(CRASHING)["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z"
    assert update.failure()
    assert not update.deleted, "looking for a failure has deleted a pod"
    update.watcher.replace_stuck_pods()
    update.watcher.replace_stuck_pods()
    assert update.deleted == ["new-pod"]


def add_store(update: Update, *pods: tuple[str, Object], kind: str = "StatefulSet", op: str = "update") -> Object:
    """Adds a StatefulSet with the revision "new". Each pod is given by its revision and its container's status."""
    update.step("resourcePreEvent", f"kubernetes:group/v1:{kind}", "db", op)
    store = update.add("StatefulSet", "db", "/" if kind == "StatefulSet" else f"{kind}/db")
    store["metadata"]["generation"] = 2
    store["status"] = {"observedGeneration": 2, "updateRevision": "new"}
    for ordinal, (revision, container) in enumerate(pods):
        pod = update.pod(container, "StatefulSet/db")
        pod["metadata"] |= {"name": f"db-{ordinal}", "labels": {"controller-revision-hash": revision}}
        pod["status"]["phase"] = "Pending" if container in (NOT_PULLED, NO_SECRET) else "Running"
    return store


@pytest.mark.parametrize("op", ["update", "same"])
@pytest.mark.parametrize("kind", ["StatefulSet", "RabbitmqCluster", "Prometheus"])
@pytest.mark.parametrize("container", [NOT_PULLED, CRASHING, NO_SECRET])
def test_pod_that_blocks_a_stateful_set_is_replaced_once(update: Update, container: Object, kind: str, op: str) -> None:
    add_store(update, ("old", RUNNING | {"ready": True}), ("old", container), kind=kind, op=op)
    update.watcher.replace_stuck_pods()
    update.watcher.replace_stuck_pods()
    assert update.deleted == ["db-1"]


@pytest.mark.parametrize(
    ("pods", "changes"),
    [
        pytest.param([("old", RUNNING)], {}, id="loads its data"),
        pytest.param([("old", CRASHING), ("new", NOT_PULLED)], {}, id="the new version is broken"),
        pytest.param([("old", CRASHING)], {"spec": {"updateStrategy": {"type": "OnDelete"}}}, id="manual updates"),
        pytest.param([("old", CRASHING)], {"spec": {"updateStrategy": {"rollingUpdate": {"partition": 1}}}}, id="held"),
        pytest.param([("new", CRASHING)], {"status": {"observedGeneration": 1, "updateRevision": "old"}}, id="stale"),
    ],
)
def test_stateful_pod_is_kept_if_deleting_it_could_harm(update: Update, pods: list[Any], changes: Object) -> None:
    add_store(update, *pods).update(changes)
    update.watcher.replace_stuck_pods()
    assert not update.deleted


def test_pod_that_never_ran_is_replaced_while_a_new_peer_waits_for_it(update: Update) -> None:
    add_store(update, ("old", NOT_PULLED), ("new", RUNNING))
    update.watcher.replace_stuck_pods()
    assert update.deleted == ["db-0"]


def test_unchanged_deployment_fails_only_if_its_rollout_is_unfinished(update: Update) -> None:
    update.pod(CRASHING)
    update.step("resourcePreEvent", op="same")
    assert "keeps crashing" in update.watcher.find_earlier_failure()
    update.deployment["status"] = {"conditions": [{"reason": "NewReplicaSetAvailable"}]}
    assert not update.watcher.find_earlier_failure()


@pytest.mark.parametrize("type_", ["kubernetes:apps/v1:StatefulSet", "aws:rds/instance:Instance"])
def test_crash_counts_only_after_dependencies_are_ready(update: Update, type_: str) -> None:
    update.pod(CRASHING)
    update.step("resourcePreEvent", type_, "db", "create")
    assert not update.failure()
    update.step("resOutputsEvent", type_, "db", "create")
    assert update.failure(100, 200)


def test_missing_image_of_a_migration_fails(update: Update) -> None:
    update.step("resourcePreEvent", "kubernetes:batch/v1:Job", "migrate", "create-replacement")
    update.pod(NOT_PULLED, "Job/migrate")
    assert update.failure() == "The pod shop/migrate-pod cannot pull its image: shop:2\n    manifest unknown"


def test_slow_second_pull_is_no_failure(update: Update) -> None:
    update.pod(NOT_PULLED)
    update.event("Failed")
    update.event("Pulling", "2026-01-01T00:00:10Z")
    assert not update.failure()


def test_unschedulable_pod_fails_after_the_old_pod_has_finished_its_task(update: Update) -> None:
    update.unschedulable_pod()
    old = update.pod(RUNNING | {"ready": True}, "ReplicaSet/old")
    old["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert not update.failure(end=600)
    update.objects.remove(old)
    assert not update.failure(600, 650)
    assert "2 Insufficient memory.\n    Add nodes" in update.failure(650, 700)


@pytest.mark.parametrize("reason", ["TriggeredScaleUp", "Nominated"])
def test_pod_may_wait_for_an_autoscaler(update: Update, reason: str) -> None:
    update.unschedulable_pod()
    update.event(reason)
    assert not update.failure(end=600)


@pytest.mark.parametrize(("minutes_ago", "fits", "waits"), [(2, True, True), (2, False, False), (30, True, False)])
def test_pod_may_wait_for_the_node_of_another_pod(update: Update, minutes_ago: int, fits: bool, waits: bool) -> None:
    update.unschedulable_pod()
    update.event("TriggeredScaleUp", (datetime.now(UTC) - timedelta(minutes=minutes_ago)).isoformat())
    update.objects[-1]["involvedObject"]["uid"] = "another-pod"
    update.event("FailedScheduling" if fits else "NotTriggerScaleUp")
    assert (not update.failure(end=600)) == waits


def test_pod_may_wait_for_its_volume(update: Update) -> None:
    update.unschedulable_pod("pod has unbound immediate PersistentVolumeClaims")
    assert not update.failure(end=600)


def test_missing_extension_fails_with_the_databases_error(update: Update) -> None:
    update.step("resourcePreEvent", "kubernetes:postgresql.cnpg.io/v1:Database", "db")
    update.add("Database", "db")["status"] = {"extensions": [{"name": "gis", "applied": False, "message": "no file"}]}
    assert update.failure() == "The database shop/db cannot create the extension gis: no file"


def test_crash_loop_fails_even_if_each_look_finds_it_running(update: Update) -> None:
    [status] = update.pod(CRASHING | RUNNING)["status"]["containerStatuses"]
    assert not update.failure()
    status["restartCount"] += 1
    assert update.failure(90, 100)


def test_unreadable_cluster_does_not_stop_the_update(update: Update) -> None:
    update.pod(CRASHING)
    update.is_readable = False
    assert not update.failure()


def test_only_unfinished_updates_are_refreshed(update: Update) -> None:
    update.step("resOpFailedEvent")
    update.step("resourcePreEvent", name="web")
    update.step("resOutputsEvent", name="web")
    update.write('{"summaryEvent": {}}\n')
    update.pulumi.operate.side_effect = [Outcome(255, "", ""), Outcome(0, "", "")]
    with pytest.raises(UpdateFailed):
        update.watcher.run(show=print)
    command, *options = update.pulumi.operate.call_args.args
    assert command == "refresh"
    assert [option for option in options if option.startswith(("--target", "--message"))] == ["--target=worker"]
