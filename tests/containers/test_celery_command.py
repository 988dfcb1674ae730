"""Runs the real ``celery`` command in the application's image, against its broker."""

import json

import pytest
from celery import Celery

from app import topology
from tests.common.clients import Broker, ModelControl, Scans, wait_for
from tests.common.rewards import CAN
from tests.containers.support.application import BEAT, REWARDS, WORKER, Application

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("clean_queues")]


def replays(application: Application) -> float:
    return application.metric(REWARDS, "scan_tasks_ended_total", topology.REPLAY_TASK.name)


def test_celery_call_runs_task_and_rejects_countdown(application: Application) -> None:
    command = "celery -A app call deadletters.replay"
    before = replays(application)
    application.exec(BEAT, *command.split())
    wait_for("the task to end", lambda: replays(application) > before)
    refused = application.exec(BEAT, *command.split(), "--countdown=5", check=False)
    assert (refused.returncode, refused.stderr.count("\n")) == (1, 1), refused.stderr
    assert "'countdown'" in refused.stderr


def test_unsupported_task_options_are_dead_lettered_with_reason(application: Application, broker: Broker) -> None:
    task = topology.REPLAY_TASK
    with application.amqp() as connection, Celery(set_as_current=False) as plain:
        route = {"connection": connection, "exchange": task.exchange, "routing_key": task.queue, "declare": []}
        plain.send_task(task.name, chain=[plain.signature(task.name, ["x"], immutable=True)], **route)
        plain.send_task("celery.accumulate", [1], **route)
        wait_for("two dead letters", lambda: len(broker.messages(topology.dead_letter_queue(task.queue))) == 2)
    assert "not .si()" in application.logs(REWARDS)


@pytest.mark.parametrize(
    "command",
    [
        "celery -A app worker",
        "celery -A app worker -Q scan.vision,scan.rule,scan.answer -c 50 -l info",
        "python -m app.worker scan",
    ],
)
def test_worker_completes_scans_and_exits_on_sigterm(
    application: Application, scans: Scans, model: ModelControl, command: str
) -> None:
    with application.healthy_afterwards(), application.command(WORKER, *command.split()):
        assert scans.settle(scans.submit_url(CAN))["status"] == "completed"
        assert "\0".join(command.split()) in application.exec(WORKER, "cat", "/proc/1/cmdline").stdout
        application.stop(WORKER)
        assert application.exit_code(WORKER) == 0
        lines = [json.loads(line) for line in application.logs(WORKER).splitlines() if line.startswith("{")]
        assert f"{topology.ANSWER.name} is done" in [line["message"] for line in lines]


def test_beat_sends_its_task(application: Application) -> None:
    command = "celery -A app beat"
    with application.command(BEAT, "env", "DEADLETTER_REPLAY_SECONDS=1", *command.split()):
        before = replays(application)
        wait_for("two replays", lambda: replays(application) >= before + 2)
