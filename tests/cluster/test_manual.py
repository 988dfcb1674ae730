"""Runs the commands printed in the docs. tests/common/manual.py extracts them."""

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest
import yaml

from app import topology
from lab.clients.brokers import BROKER_PODS
from lab.clients.shell import Shell
from lab.model.answers import VISION_SCHEMA
from tests.cluster.docs_reader import DocsReader
from tests.cluster.monitoring import Prometheus
from tests.cluster.outages import Lab
from tests.common import manual
from tests.common.clients import ROOT, Broker, ModelControl, Scans, wait_for
from tests.common.rewards import CELERY, celery_headers, task_body

QUEUE = topology.VISION.queue
DEAD = topology.dead_letter_queue(QUEUE)
ARCHIVE = topology.archive_queue(QUEUE)
CONCURRENCY = 6
"""These commands spend most of their time waiting for processes to start."""


def hold_a_dead_letter(shell: Shell, broker: Broker) -> None:
    """Lets a message expire in a temporary queue whose dead-letter exchange is missing, until a broker logs that."""
    name = "test.held"
    path = f"/api/queues/{broker.vhost}/{name}"
    arguments = {
        "x-queue-type": "quorum",
        "x-message-ttl": 1,
        "x-overflow": "reject-publish",
        "x-dead-letter-strategy": "at-least-once",
        "x-dead-letter-exchange": "missing",
    }
    logs = ("logs", "--namespace=rabbitmq", "--selector=app.kubernetes.io/component=rabbitmq", "--tail=-1")
    broker.http.put(path, json={"durable": True, "arguments": arguments}).raise_for_status()
    try:
        broker.publish("amq.default", name, "held")
        wait_for("the broker's warning", lambda: "Cannot forward" in shell.kubectl(*logs), every_seconds=1)
    finally:
        broker.http.delete(path).raise_for_status()


@pytest.fixture(scope="module")
def placeholders(
    shell: Shell, scans: Scans, broker: Broker, model_client: ModelControl, photos: list[Path]
) -> Iterator[dict[str, str]]:
    """Provides placeholder values while the stack has problems for the commands to find.

    The model has rejected a key, a scan has failed, a webhook is malformed, and there are dead letters of each kind.
    """
    hold_a_dead_letter(shell, broker)
    with model_client.set(fault="error401"):
        waiting = scans.submit(photos[0])
        wait_for("the key to be refused", lambda: scans.status(waiting)["waiting"])
    with model_client.set(fault="error500", fault_schema=VISION_SCHEMA):
        scan = scans.submit(photos[0])
        assert scans.finish(scan)["error"]["code"] == "model_unavailable"
    broker.publish(topology.DLX.name, ARCHIVE, "given up")
    broker.publish(topology.SCAN.name, "nobody.wants.this", "without a queue")
    webhook = topology.WEBHOOK_TASK
    headers = celery_headers() | {"task": webhook.name}
    broker.publish(topology.WEBHOOK.name, webhook.queue, task_body({}), headers=headers, **CELERY)
    left = (DEAD, ARCHIVE, topology.UNROUTED_QUEUE, topology.dead_letter_queue(webhook.queue))
    wait_for("the dead letters", lambda: all(map(broker.messages, left)))
    pod = shell.ready_pods("scan", "reward-worker")[0]["metadata"]["name"]
    yield manual.placeholder_values(scan, pod)
    for queue in left:
        broker.purge(queue)


@pytest.mark.every_stack
@pytest.mark.long
def test_documented_read_only_commands_give_output(docs_reader: DocsReader, placeholders: dict[str, str]) -> None:
    """Runs the commands in parallel. Dead-letter commands run in sequence, because reading a letter holds it."""

    def failures(commands: list[str]) -> list[str]:
        return [output for command in commands if (output := failure(docs_reader, command, placeholders))]

    looks = manual.matching(manual.READ_ONLY)
    at_letters = [command for command in looks if re.search(r"^eco2 dead-letters |app\.deadletters", command)]
    assert len(at_letters) > 5
    groups = [at_letters, *([command] for command in looks if command not in at_letters)]
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        failed = [output for group in pool.map(failures, groups) for output in group]
    assert not failed, "\n\n".join(failed)


def failure(docs_reader: DocsReader, command: str, placeholders: dict[str, str]) -> str:
    """Returns a command's output if it fails or finds nothing, and otherwise "".

    kubectl exits with 0 for an empty list, but this test treats that as a failure. The gateway's log is an exception:
    it contains only failures, and there may be none.
    """
    result = docs_reader.run(command, **placeholders)
    found = result.stdout.strip() or " > " in command or command.endswith(" STACK gateway")
    return (
        ""
        if result.returncode == 0 and found
        else f"{command}: exit {result.returncode}\n{result.stdout}{result.stderr}"
    )


@pytest.mark.every_stack
@pytest.mark.long
def test_documented_port_forwards_respond(docs_reader: DocsReader, placeholders: dict[str, str]) -> None:
    forwards = manual.matching(manual.FORWARDS)
    assert forwards
    for command in forwards:
        port = manual.fill_placeholders(command, placeholders).rpartition(" ")[2]
        with in_background(docs_reader, command, **placeholders):
            url = f"http://localhost:{port}/metrics"
            wait_for(command, lambda url=url: httpx.get(url).status_code == 200, 20)


@contextmanager
def in_background(reader: DocsReader, command: str, **values: str) -> Iterator[None]:
    """Runs a command in the background and kills it at the end of the block."""
    process = subprocess.Popen(
        reader.words(command, **values),
        cwd=reader.folder,
        env={**os.environ, **reader.shell.environment},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )
    try:
        yield
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def test_documented_erasure_removes_a_scan(docs_reader: DocsReader, scans: Scans, photo: Path) -> None:
    task = scans.submit(photo, "minji")
    scans.settle(task)
    docs_reader("kubectl -n scan exec deploy/scan-api -- python -m app.erasure minji")
    assert scans.http.get(f"/task/{task}/status").status_code == 404


def test_runbook_query_returns_data(prometheus: Prometheus) -> None:
    query = "sum by (route, status) (rate(http_requests_total[5m]))"
    wait_for("two measurements", lambda: prometheus.values(query))


@pytest.mark.long
def test_documented_settings_exist(docs_reader: DocsReader) -> None:
    """Uses separate state, so the deployed stack does not change."""
    environment = {**docs_reader.shell.environment, "PULUMI_BACKEND_URL": f"file://{docs_reader.folder}"}
    del environment["PULUMI_STACK"]
    (docs_reader.folder / "ca.crt").write_text("a certificate")
    for command in ("pulumi stack init prod", "pulumi stack init dev", *manual.matching(manual.SETS)):
        Shell(environment)("bash", "-c", command, stdin="typed", cwd=docs_reader.folder)
    known = yaml.safe_load((ROOT / "Pulumi.yaml").read_text())["config"]
    for stack in ("dev", "prod"):
        config = yaml.safe_load((docs_reader.folder / f"Pulumi.{stack}.yaml").read_text())["config"]
        assert {key.removeprefix("eco2:") for key in config if key.startswith("eco2:")} <= set(known)


@pytest.mark.every_stack
def test_failed_scan_completes_after_dead_letter_retry(
    docs_reader: DocsReader, placeholders: dict[str, str], scans: Scans
) -> None:
    def eco2(printed: str) -> str:
        stack = docs_reader.shell.environment["PULUMI_STACK"]
        words = manual.fill_placeholders(printed, {**placeholders, "STACK": stack}).split()[1:]
        return docs_reader.shell(sys.executable, "-m", "eco2", *words, cwd=ROOT).stdout

    assert placeholders["ID"] in eco2("eco2 dead-letters list --error model_unavailable")
    assert json.loads(eco2("eco2 dead-letters show --task-id ID"))["queue"] == QUEUE
    assert "would retry 1 " in eco2("eco2 dead-letters retry --task-id ID")
    assert "1 dead letters retried" in eco2("eco2 dead-letters retry --task-id ID --yes --stack STACK")
    assert scans.finish(placeholders["ID"])["status"] == "completed"


@pytest.mark.long
def test_update_recovers_after_killed_update(docs_reader: DocsReader, shell: Shell) -> None:
    """An object exists but is missing from the state, as if the update was killed just after creating it."""
    resources = json.loads(docs_reader("pulumi stack export"))["deployment"]["resources"]
    # Nothing depends on the most recently created resource.
    urn = next(resource["urn"] for resource in reversed(resources) if resource["type"].startswith("kubernetes:"))
    docs_reader(f"pulumi state delete '{urn}'")
    state = Path(shell.environment["PULUMI_BACKEND_URL"].removeprefix("file://"))
    with in_background(docs_reader, "pulumi up"):
        wait_for("its lock", lambda: list((state / ".pulumi" / "locks").rglob("*.json")), every_seconds=0.01)

    assert "pulumi cancel" in docs_reader("pulumi up", check=False)
    docs_reader("pulumi cancel")
    assert "PULUMI_K8S_UPSERT_EXISTING_OBJECTS=true" in docs_reader("pulumi up", check=False)
    docs_reader("PULUMI_K8S_UPSERT_EXISTING_OBJECTS=true pulumi up")

    [file] = (state / ".pulumi" / "stacks").rglob("dev.json")
    checkpoint = json.loads(file.read_text())
    creation = {"type": "creating", "resource": next(resource for resource in resources if resource["urn"] == urn)}
    checkpoint["checkpoint"]["latest"]["pending_operations"] = [creation]
    file.write_text(json.dumps(checkpoint))
    assert "1 pending operations" in docs_reader("pulumi up")
    docs_reader("pulumi refresh --clear-pending-creates --target '**::pulumi:pulumi:Stack::**'")
    assert "pending operations" not in docs_reader("pulumi up")


@pytest.mark.every_stack
@pytest.mark.long
def test_stack_recovers_after_documented_restarts_and_rollback(
    docs_reader: DocsReader, lab: Lab, broker: Broker
) -> None:
    """A queue and its binding are deleted on the brokers. Restarting the operator restores both."""
    broker.http.delete(f"/api/queues/{topology.VHOST}/{ARCHIVE}").raise_for_status()
    docs_reader("kubectl -n rabbitmq-system rollout restart deploy/messaging-topology-operator")
    with lab.healthy_afterwards():
        lab.shell.kubectl("rollout", "restart", "deployment/scan-api", "--namespace=scan")
        docs_reader("kubectl -n scan rollout undo deploy/scan-api")
        docs_reader("pulumi up")

        def bound() -> set[str]:
            return {binding["destination"] for binding in broker.list_in_vhost("bindings") if binding["source"]}

        wait_for("the queue with its binding", lambda: ARCHIVE in bound(), 120)


@pytest.mark.long
def test_brokers_recover_after_restart(docs_reader: DocsReader, lab: Lab) -> None:
    """`make chaos` covers the rolling restart of three brokers."""
    with lab.healthy_afterwards():
        docs_reader("kubectl -n rabbitmq rollout restart statefulset/eco2-rabbitmq-server")
        lab.shell.kubectl("rollout", "status", f"statefulset/{BROKER_PODS}", "--namespace=rabbitmq", "--timeout=120s")


@pytest.mark.prod
@pytest.mark.long
def test_node_recovers_after_manual_fault(docs_reader: DocsReader, lab: Lab) -> None:
    [broker] = [pod for pod in lab.shell.list_pods("rabbitmq", "rabbitmq") if pod["spec"]["nodeName"] == "data-1"]

    def has_changed() -> bool:
        now = lab.shell.get("pods", broker["metadata"]["name"], namespace="rabbitmq")
        return bool(now["status"] != broker["status"])

    with lab.healthy_afterwards():
        docs_reader("eco2 lab node cut data-1")
        docs_reader("eco2 lab node heal data-1")
        docs_reader("eco2 lab node kill data-1")
        docs_reader("eco2 lab node start data-1")
        wait_for("Kubernetes to know of the broker's end", has_changed, 120)
