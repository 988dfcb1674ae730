"""Measures how the application works off a backlog, in containers: ``python -m tests.bench.backlog scans|rewards``.

scans: a new scan-worker starts into 500 waiting scans, and later gets 500 more at once.
rewards: 1,000 rewards wait while PostgreSQL is stopped, and it returns with very little CPU time.

It needs Linux and root, to read the CPU times.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path

import httpx
from amqp import Message

from app import topology
from app.domain.rewards import Classification, RewardRequest
from app.rules import RECYCLABLE
from app.state.record import photo_key, task_key
from eco2._base.console import say
from tests.bench.photo import photo
from tests.common.clients import ROOT, wait_for
from tests.common.processes import frozen, group_seconds, process_seconds
from tests.common.rewards import CELERY, celery_headers, task_body
from tests.containers.support.application import API, REWARDS, WORKER, Application, instance_name
from tests.containers.support.fragile_model import HARMLESS

SCANS = 500
WAITING_REWARDS = 1000
TIMEOUT_SECONDS = 150
POSTGRES = "postgres"
Figures = dict[str, float]


class ThrottledApplication(Application):
    """An application whose PostgreSQL can have a CPU limit."""

    def start_postgres(self, cpus: float) -> None:
        """Replaces the stopped container with one that has this limit."""
        self._hooks[POSTGRES] = {"cpus": cpus}
        self._write_override()
        self._make(POSTGRES)
        self.start(POSTGRES)


def measure_new_worker(application: Application) -> Figures:
    """Compares the CPU time of a worker's first scans with that of its next ones. Its startup does not count."""
    template = take_template(application)
    with _run_worker(application) as worker, application.model.set(vision_seconds=0.5, answer_seconds=1.0):
        first, following = (_measure_scans(application, worker, template) for _ in range(2))
    return {"first scans, CPU s": first, "next scans, CPU s": following, "ratio": first / following}


def take_template(application: Application) -> Message:
    """Returns the first message of a scan with a photo. Stops scan-worker, and the API, which would resume the scan."""
    application.stop(WORKER)
    with tempfile.NamedTemporaryFile(suffix=".jpg") as file:
        Path(file.name).write_bytes(photo())
        application.scans.submit(Path(file.name))
    with application.amqp() as connection:
        channel = connection.default_channel
        template = wait_for("a message", lambda: channel.basic_get(topology.VISION.queue, no_ack=True))
    application.stop(API)
    return template


@contextmanager
def _run_worker(application: Application) -> Iterator[int]:
    """Runs a scan-worker on this machine, and yields its process ID once it is ready."""
    port = next(application.spare_ports)
    variables = application.local_variables(WORKER) | {"METRICS_PORT": str(port)}
    command = [sys.executable, "-m", "app.worker", "scan"]
    with (
        httpx.Client(base_url=f"http://127.0.0.1:{port}") as http,
        subprocess.Popen(
            command, cwd=ROOT, env=variables, stdout=subprocess.DEVNULL, stderr=subprocess.STDOUT
        ) as worker,
    ):
        try:
            wait_for("the worker", lambda: http.get("/readyz").is_success, TIMEOUT_SECONDS, every_seconds=1)
            yield worker.pid
        finally:
            worker.kill()


def _measure_scans(application: Application, worker: int, template: Message) -> float:
    """Returns the CPU seconds in which the worker completes copies of a scan, which all arrive at once."""
    before = process_seconds(worker)
    with frozen([worker]):
        waiting = publish_copies(application, template, SCANS)

    def have_completed() -> bool:
        while waiting and store.hget(task_key(waiting[-1]), "status") == "completed":
            waiting.pop()
        return not waiting

    with application.redis() as store:
        wait_for("the scans", have_completed, 3 * TIMEOUT_SECONDS, every_seconds=1)
    return process_seconds(worker) - before


def publish_copies(application: Application, template: Message, count: int) -> list[str]:
    """Stores and publishes copies of a scan, and returns their IDs. Their questions name them to a model."""
    scan_ids = [str(uuid.uuid4()) for _ in range(count)]
    original = template.headers["id"]
    with application.redis() as store, application.amqp() as connection:
        copies = store.pipeline()
        for number, scan_id in enumerate(scan_ids):
            copies.copy(task_key(original), task_key(scan_id))
            copies.copy(photo_key(original), photo_key(scan_id))
            copies.hset(task_key(scan_id), mapping={"id": scan_id, "user_input": f"scan-{HARMLESS}-{number}"})
        copies.execute()
        channel = connection.default_channel
        for scan_id in scan_ids:
            channel.basic_publish(_copy_message(template, scan_id), topology.VISION.exchange, topology.VISION.queue)
    return scan_ids


def _copy_message(template: Message, scan_id: str) -> Message:
    """Returns the first message of another scan. Its chain omits the reward, which is another worker's task."""
    _, _, options = json.loads(template.body)
    options["chain"] = [link for link in options["chain"] if link["task"] != topology.REWARD_TASK.name]
    for link in options["chain"]:
        link["options"]["task_id"] = str(uuid.uuid4())
    headers = template.headers | {"id": scan_id, "root_id": scan_id}
    return Message(json.dumps([[scan_id], {}, options]), application_headers=headers, **CELERY)


def measure_slow_database(application: ThrottledApplication, cpus: float) -> Figures:
    """Returns what it takes to finish the waiting rewards, or as many as possible until the timeout."""

    def count_rewards() -> float:
        """These rewards have no scan record to change, so a finished one counts as repeated."""
        return application.metric(REWARDS, "scan_tasks_ended_total", 'end="repeated"')

    def count_attempts() -> float:
        return application.metric(REWARDS, "scan_tasks_ended_total", f'task="{topology.REWARD_TASK.name}"')

    application.query("ALTER SYSTEM SET log_connections = on")
    application.stop(POSTGRES)
    _publish_rewards(application)
    application.start_postgres(cpus)
    postgres = application.processes(POSTGRES)[0]
    started, rewards, attempts = time.monotonic(), count_rewards(), count_attempts()
    with suppress(AssertionError):
        wait_for("the rewards", lambda: count_rewards() - rewards >= WAITING_REWARDS, TIMEOUT_SECONDS, every_seconds=2)
    log = application.logs(POSTGRES)
    return {
        "finished rewards": count_rewards() - rewards,
        "seconds": time.monotonic() - started,
        "attempts": count_attempts() - attempts,
        "PostgreSQL, CPU s": group_seconds(postgres),
        "connections begun": log.count("connection received"),
        "connections authorized": log.count("connection authorized"),
        "cancelled statements": log.count("canceling statement"),
    }


def _publish_rewards(application: Application) -> None:
    with application.amqp() as connection:
        producer = connection.Producer()
        for _ in range(WAITING_REWARDS):
            request = RewardRequest(
                task_id=str(uuid.uuid4()),
                user_id=str(uuid.uuid4()),
                classification=Classification(major_category=RECYCLABLE, middle_category="종이"),
                has_rules=True,
                insufficient=False,
                completed_at=datetime.now(UTC),
            )
            body = task_body(request.model_dump(mode="json"))
            route = {"exchange": topology.REWARD.name, "routing_key": topology.REWARD_TASK.queue}
            producer.publish(body, headers=celery_headers(), **route, **CELERY)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.backlog", description=__doc__)
    parser.add_argument("backlog", choices=("scans", "rewards"), help="what waits")
    parser.add_argument("--cpus", type=float, default=0.02, help="PostgreSQL's CPU limit for rewards (default: 0.02)")
    arguments = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as folder,
        ThrottledApplication(instance_name("backlog"), Path(folder), for_tests=False) as application,
    ):
        if arguments.backlog == "scans":
            figures = measure_new_worker(application)
        else:
            figures = measure_slow_database(application, arguments.cpus)
    for name, value in figures.items():
        say(f"{name:24}{round(value, 2):8g}")


if __name__ == "__main__":
    main()
