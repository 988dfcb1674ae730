"""The documented changes keep the data of a protected library program. The tests build on each other."""

import json
import re
import shlex
import shutil
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
import yaml

from infra.library.rabbitmq.dead_letters import dead_letter_queue
from lab.clients.brokers import run_rabbitmqctl
from lab.clients.shell import Shell
from tests.cluster.clients import Stack, keep_library_settings
from tests.cluster.docs_reader import DocsReader
from tests.common.clients import ROOT, wait_for

pytestmark = [pytest.mark.high_availability, pytest.mark.long]

APP = "notes"
BROKER = "notes-mq"
DATABASE = "notes-db"
RESTORED = "notes-restored"
CACHE = "notes-cache"
STORES = (BROKER, DATABASE, CACHE)
UNREAD = dead_letter_queue("unrouted")
REDIS = "__import__('redis').from_url(os.environ['REDIS_URL'], decode_responses=True)"


@dataclass(frozen=True)
class Notes:
    stack: Stack
    reader: DocsReader

    def configured(self, **settings: str) -> Stack:
        return self.stack.with_settings(self.stack.config_file, **settings)

    def evaluate(self, expression: str) -> Any:
        """Evaluates an expression in the worker's pod, with the names of its module."""
        code = f"from tasks import *; import json; print(json.dumps({expression}, default=str))"
        return json.loads(self.execute(APP, "deployment/notes-worker-default", "python", "-c", code))

    def execute(self, namespace: str, pod: str, *command: str) -> str:
        return self.stack.shell.kubectl("exec", f"--namespace={namespace}", pod, "--", *command).strip()

    def sql(self, text: str) -> str:
        return self.execute(DATABASE, f"{DATABASE}-1", "psql", "app", "-Atc", text)

    def queues(self) -> dict[str, int]:
        command = "kubectl exec -n NAMESPACE BROKER-server-0 -- rabbitmqctl list_queues --vhost VHOST name messages"
        output = self.reader(command, NAMESPACE=BROKER, BROKER=BROKER, VHOST=APP)
        return {name: int(count) for name, count in re.findall(r"(?m)^(\S+)\t(\d+)$", output)}

    def delete_protected(self, **settings: str) -> list[str]:
        """Deploys a change that deletes protected resources, and returns their kinds."""
        stack = self.configured(**settings)
        [command] = set(re.findall(r"pulumi state unprotect --stack .*", stack.pulumi("preview", check=False).stdout))
        self.reader(command)
        urns = [word for word in shlex.split(command) if word.startswith("urn:")]
        self.stack.update()
        return sorted(urn.split("::")[2].rpartition(":")[2] for urn in urns)


@pytest.fixture(scope="module")
def notes(shell: Shell, stack: Stack, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Notes]:
    """Deploys the program with the images, manifests and bucket of the lab's stack, and fills each store."""
    folder = tmp_path_factory.mktemp(APP)
    shutil.copy(ROOT / "tests" / "data" / "changing.py", folder / "__main__.py")
    declared = yaml.safe_load((ROOT / "Pulumi.yaml").read_text())["config"]
    provider = {key: value for key, value in declared.items() if key.startswith("kubernetes:")}
    (folder / "Pulumi.yaml").write_text(yaml.safe_dump({"name": APP, "runtime": "python", "config": provider}))
    variables = {"PULUMI_BACKEND_URL": f"file://{folder}", "PULUMI_STACK": APP, "PULUMI_SKIP_CONFIRMATIONS": "true"}
    own = Shell(shell.environment | variables)
    program = Stack(own, APP, stack.config_file, folder).with_settings(
        folder / f"Pulumi.{APP}.yaml",
        rabbitmqNodeDomain="data",
        testRun=uuid.uuid4().hex,
        testSize="2Gi",
        testBrokers="1",
        testQueues="celery reports",
        testDatabase=DATABASE,
    )
    keep_library_settings(program.config_file, "backup")
    own("pulumi", "stack", "init", APP, "--no-select", cwd=folder)
    deployed = Notes(program, DocsReader(own, folder))
    try:
        program.update()
        deployed.evaluate(f"[query('CREATE TABLE notes (text text)'), note('first'), {REDIS}.set('key', 'kept')]")
        deployed.evaluate("note.app.connection().Producer().publish('unread', 'unknown', exchange='celery.tasks')")
        yield deployed
    finally:
        program.destroy()


def test_volumes_of_all_stores_grow_without_a_restart(notes: Notes, shell: Shell) -> None:
    def objects(kind: str) -> list[Any]:
        return [item for namespace in STORES for item in shell.get(kind, namespace=namespace)["items"]]

    def sizes() -> list[str]:
        return [claim["spec"]["resources"]["requests"]["storage"] for claim in objects("persistentvolumeclaims")]

    def running() -> set[str]:
        return {pod["metadata"]["uid"] for pod in objects("pods") if pod["status"]["phase"] == "Running"}

    before = running()
    notes.configured(testSize="3Gi").pulumi("up", "--yes")

    wait_for("larger claims", lambda: sizes() == ["3Gi"] * len(STORES), 180, every_seconds=2)
    assert running() == before
    assert notes.evaluate(f"[query('TABLE notes'), {REDIS}.get('key')]") == [["first"], "kept"]
    notes.stack.pulumi("preview", "--refresh", "--expect-no-changes")


def test_retired_queue_loses_no_task(notes: Notes) -> None:
    notes.evaluate("[note.apply_async(['report'], queue='reports', countdown=delay) for delay in (None, 20)]")

    def is_drained() -> bool:
        return {name for name, count in notes.queues().items() if count} == {UNREAD}

    wait_for("the delayed task to be counted", lambda: not is_drained() or reports(notes) == 2, 120)
    wait_for("empty queues", is_drained, 180, every_seconds=5)
    assert notes.delete_protected(testQueues="celery") == ["Queue", "Queue"]

    assert not {"reports", dead_letter_queue("reports")} & notes.queues().keys()
    assert reports(notes) == 2


def reports(notes: Notes) -> int:
    return int(notes.sql("SELECT count(*) FROM notes WHERE text = 'report'"))


def test_database_is_restored_to_a_point_in_time(notes: Notes, shell: Shell) -> None:
    backups = "kubectl get -n NAMESPACE backups.postgresql.cnpg.io"
    wait_for("a base backup", lambda: "completed" in notes.reader(backups, NAMESPACE=DATABASE), 300, every_seconds=5)
    _, expected, [moment] = notes.evaluate("[note('last'), query('TABLE notes'), query('SELECT now()')]")
    notes.sql("DELETE FROM notes")
    file = notes.sql("SELECT pg_walfile_name(pg_switch_wal())")
    archived = f"SELECT 1 FROM pg_stat_archiver WHERE last_archived_wal >= '{file}'"
    wait_for("the log to be archived", lambda: notes.sql(archived), 120, every_seconds=2)

    notes.configured(testRestoreTime=moment).update()
    assert notes.delete_protected(testRestoreTime="", testDatabase=RESTORED) == ["Cluster", "Namespace", "Secret"]

    assert notes.evaluate("[note('new'), query('TABLE notes')]")[1] == [*expected, "new"]
    assert DATABASE not in [namespace["metadata"]["name"] for namespace in shell.get("namespaces")["items"]]
    shell.kubectl("rollout", "status", "deployment/cnpg-controller-manager", "--namespace=cnpg-system")


def test_added_brokers_replicate_queued_messages(notes: Notes) -> None:
    notes.configured(testBrokers="3").update()

    def is_replicated() -> bool:
        command = ("list_queues", f"--vhost={APP}", "name", "messages", "online", "--formatter=json")
        try:
            queues = json.loads(run_rabbitmqctl(notes.stack.shell, *command, pod=f"{BROKER}/{BROKER}-server-2"))
        except AssertionError:
            return False  # The new broker is still starting.
        return [(queue["messages"], len(queue["online"])) for queue in queues if queue["name"] == UNREAD] == [(1, 3)]

    wait_for("the message on three brokers", is_replicated, 600, every_seconds=10)
