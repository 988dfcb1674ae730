"""An option that cannot work is refused when a process starts, wherever it was set."""

from dataclasses import replace

import pytest
from celery import _state
from fastapi.testclient import TestClient

from app import topology
from app.api.app import create_app
from app.celery import Application
from app.messaging.routes import TASKS
from app.messaging.start_checks import check_application
from app.messaging.unsupported import Unsupported
from app.runtime import startup
from app.settings import ApiSettings
from app.steps.base_tasks import StepTask
from app.worker.kinds import KINDS


@pytest.fixture
def app(environment):
    yield Application()
    _state._set_current_app(None)
    _state._set_task_join_will_block(False)


def add_task(app, **options):
    @app.task(name="report", shared=False, **options)
    def report(): ...


def schedule(task="report", **options):
    return {"beat_schedule": {"daily": {"task": task, "schedule": 60, "options": options}}}


def test_application_uses_only_supported_options(celery, caplog):
    check_application(celery)
    for kind in KINDS.values():
        kind.select_tasks(celery.tasks)
    assert not caplog.messages


@pytest.mark.parametrize("name", [step.name for step in topology.SCAN_TASKS])
def test_step_derives_from_step_task(celery, name):
    assert isinstance(celery.tasks[name], StepTask), f"Give {name} base=StepTask, or its scans may never end."


@pytest.mark.parametrize("place", ["decorator", "base class", "annotation"])
@pytest.mark.parametrize(
    ("options", "alternative"),
    [
        ({"soft_time_limit": 90}, "its own timeout"),
        ({"expires": 60}, "TTL of its queue"),
        ({"serializer": "pickle"}, "plain JSON"),
        ({"acks_late": False}, "safe to repeat"),
        ({"acks_on_failure": True}, "catch an exception"),
        ({"retry_kwargs": {"queue": "slow"}}, "its own queue"),
    ],
)
def test_task_option_is_refused_with_an_alternative(app, place, options, alternative):
    if place == "annotation":
        app.conf.task_annotations = {"report": options}
        add_task(app)
    elif place == "base class":
        add_task(app, base=type("Base", (app.Task,), options))
    else:
        add_task(app, **options)
    with pytest.raises(Unsupported, match=f"of report is not supported: .*{alternative}"):
        check_application(app)


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"task_default_priority": 5}, "their own queue"),
        ({"task_serializer": "pickle"}, "plain JSON"),
        ({"task_time_limit": 5}, "its own timeout"),
        ({"task_always_eager": True}, "task_always_eager cannot be changed"),
        (schedule(expires=30), "'daily' .* 'expires' of report"),
        (schedule("reprot"), "no task 'reprot'"),
        (schedule(topology.WEBHOOK_TASK.name), "add webhook.direct to `publishes` of celery-beat"),
    ],
)
def test_setting_is_refused(app, settings, message):
    app.conf.update(settings)
    add_task(app)
    with pytest.raises(Unsupported, match=message):
        check_application(app)


def test_retries_without_a_retry_queue_are_refused(app, monkeypatch):
    monkeypatch.setitem(TASKS, "report", replace(topology.WEBHOOK_TASK, name="report", ladder=()))
    add_task(app, max_retries=3)
    with pytest.raises(Unsupported, match="report has retries, but no retry queue"):
        check_application(app)


def test_request_class_that_could_lose_messages_is_refused(app):
    add_task(app, Request="celery.worker.request:Request")
    with pytest.raises(Unsupported, match="Request of report must derive"):
        KINDS["reward"].select_tasks(app.tasks)


def test_everyday_options_pass_and_those_without_effect_warn(app, caplog):
    app.conf.update(schedule(), worker_max_tasks_per_child=100)
    add_task(app, retry_backoff=True, retry_kwargs={"max_retries": 9}, rate_limit="1/s", ignore_result=False)
    check_application(app)
    assert [message.partition(" has no effect")[0] for message in caplog.messages] == [
        "Celery's setting worker_max_tasks_per_child",
        "The option ignore_result=False of report",
    ]


@pytest.mark.parametrize("program", ["Worker", "Beat"])
@pytest.mark.filterwarnings("ignore:You're running the worker with superuser privileges")
def test_worker_and_beat_refuse_to_start(app, monkeypatch, program):
    monkeypatch.setenv("RABBITMQ_USERNAME", "webhook-worker")
    monkeypatch.setattr(startup, "configure_process", lambda *_: None)
    add_task(app, soft_time_limit=90)
    with pytest.raises(Unsupported, match="soft_time_limit"):
        getattr(app, program)()


def test_api_refuses_to_start(celery):
    add_task(celery, soft_time_limit=90)
    with pytest.raises(Unsupported, match="soft_time_limit"), TestClient(create_app(ApiSettings())):
        pass
