"""With any app settings, a publish is either stored or raises, and a worker either runs or reports why not.

Each test runs on the project's own Celery. Its runs on the older supported release series are marked ``long``.
"""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from infra.library.celery import hook, vhost
from infra.library.celery.arguments import Beat, Worker
from infra.library.rabbitmq.dead_letters import dead_letter_queue
from tests.common.clients import wait_for
from tests.containers.support.application import API, Application
from tests.containers.support.celery_shop import (
    DEFAULT,
    IMPATIENT,
    PROBE_TIMEOUT_SECONDS,
    QUEUES,
    REPORTS,
    VHOST,
    Shop,
    hook_environment,
    install_celery,
    mounted_launcher,
)

OLDER = [pytest.param(series, marks=pytest.mark.long, id=series) for series in ("5.5", "5.6")]
APP_SETTINGS = """
own = {
    "broker_transport_options": {"confirm_publish": False, "max_retries": 7},
    "broker_url": "memory://",
    "broker_write_url": "memory://",
    "broker_transport": "memory",
    "broker_use_ssl": True,
    "task_queues": {"reports": {"exchange": "own", "routing_key": "own"}},
    "task_create_missing_queues": True,
}
prefixed = {f"CELERY_{key.upper()}": value for key, value in own.items()}
"""
SPELLINGS = {
    "namespace": "app = Celery(); app.config_from_object(type('Settings', (), prefixed), namespace='CELERY')",
    "another namespace": "app = Celery(namespace='JOBS'); "
    "app.config_from_object({f'JOBS_{key.upper()}': value for key, value in own.items()})",
    "names of Celery 3": "from celery.app.defaults import _TO_OLD_KEY as old; app = Celery(); "
    "app.config_from_object({old[key]: value for key, value in own.items()})",
    "update after the first use": "app = Celery(); app.conf.timezone; app.conf.update(own)",
    "second configuration": "app = Celery(); app.conf.timezone; app.config_from_object(own, force=True)",
    "changed in place": "app = Celery(); app.conf.broker_transport_options.update(own['broker_transport_options'])",
    "environment": "os.environ.update(CELERY_BROKER_URL='memory://', CELERY_BROKER_WRITE_URL='memory://'); "
    "app = Celery(broker='memory://', broker_transport_options=own['broker_transport_options'])",
}
DOCUMENTED_SNIPPET = """
app = Celery()
app.config_from_object({"CELERY_BROKER_TRANSPORT_OPTIONS": {"max_retries": 7}}, namespace="CELERY")
app.conf.update(json.loads(os.environ.get("ECO2_CELERY_SETTINGS", "{}")))
for queue in app.amqp.queues.values():
    queue.no_declare = True
"""
SEND_UNTIL_REFUSED = """
from kombu.exceptions import OperationalError
for sent in range(20):
    try:
        app.send_task("shop.now", queue="reports", retry=False, ignore_result=True)
    except OperationalError:
        break
answer = [sent, app.connection_for_write().transport_options.get("max_retries")]
"""


@pytest.fixture(scope="module", params=[pytest.param("", id="own"), *OLDER])
def shared_shop(
    request: pytest.FixtureRequest, application: Application, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Shop]:
    shop = Shop(application, tmp_path_factory.mktemp("shop"), request.param)
    shop.declare()
    assert shop.web("import celery; answer = celery.__version__").startswith(request.param)
    yield shop
    shop.delete()


@pytest.fixture
def shop(shared_shop: Shop) -> Iterator[Shop]:
    yield shared_shop
    for queue in (*QUEUES, *map(dead_letter_queue, (*QUEUES, vhost.UNROUTED))):
        shared_shop.broker.purge(queue)


def queued_tasks(shop: Shop, queue: str) -> list[str]:
    return [message["properties"]["headers"]["task"] for message in shop.broker.messages(queue)]


def warnings_of(log: Path) -> list[str]:
    return re.findall(r"WARNING/MainProcess\] (.+)", log.read_text())


@contextmanager
def short_queue(shop: Shop) -> Iterator[None]:
    path = f"/api/policies/{VHOST}/short"
    policy = {"pattern": "^reports$", "priority": 9, "definition": {"max-length": 3, "overflow": "reject-publish"}}
    shop.broker.http.put(path, json=policy).raise_for_status()
    try:
        yield
    finally:
        shop.broker.http.delete(path).raise_for_status()


# Sending.


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_each_send_to_a_full_queue_is_stored_or_raises(shop: Shop, spelling: str) -> None:
    with short_queue(shop):
        sent, own_option = shop.web(APP_SETTINGS + SPELLINGS[spelling] + SEND_UNTIL_REFUSED)
    assert 3 <= sent == len(queued_tasks(shop, "reports")) < 19
    assert own_option == 7


@pytest.mark.long
def test_documented_snippet_enables_confirms_with_django_namespace(shop: Shop) -> None:
    with short_queue(shop):
        sent, _ = shop.web(DOCUMENTED_SNIPPET + SEND_UNTIL_REFUSED, hook=False)
    assert 3 <= sent == len(queued_tasks(shop, "reports")) < 19


@pytest.mark.long
def test_documented_snippet_is_compatible_with_hook(shop: Shop) -> None:
    shop.web(DOCUMENTED_SNIPPET + "app.send_task('shop.now')")
    assert queued_tasks(shop, "celery") == ["shop.now"]


def test_task_reaches_routed_queue_or_raises(shop: Shop) -> None:
    program = """
from celery.exceptions import QueueNotFound
from kombu import Exchange, Queue
app = Celery(task_default_exchange="own", task_default_routing_key="own.default")
app.conf.task_routes = [{
    "with key": {"queue": "reports", "routing_key": "reports.welcome"},
    "with exchange": {"queue": "reports", "exchange": "own", "exchange_type": "direct"},
    "object": {"queue": Queue("reports", Exchange("own"), "own")},
    "key alone": {"routing_key": "reports"},
    "default key": {"routing_key": "own.default"},
    "unknown key": {"routing_key": "mail.welcome"},
    "unknown queue": {"queue": "mail"},
    "unknown object": {"queue": Queue("mail")},
}, lambda name, *_, **__: "reports" if name == "function" else None]
answer = []
for name in (*app.conf.task_routes[0], "function", "no route"):
    try:
        app.send_task(name)
    except QueueNotFound as error:
        answer.append(error.args[0])
"""
    errors = shop.web(program)
    assert queued_tasks(shop, "reports") == ["with key", "with exchange", "object", "key alone", "function"]
    assert queued_tasks(shop, "celery") == ["default key", "no route"]
    assert [re.findall(r"The task (.+) cannot be sent to '(.+)', which no", error) for error in errors] == [
        [("unknown key", "mail.welcome")],
        [("unknown queue", "mail")],
        [("unknown object", "mail")],
    ]


@pytest.mark.long
def test_publisher_sends_events_but_cannot_read_them(shop: Shop) -> None:
    http = shop.broker.http
    queue = f"/api/queues/{VHOST}/heard"
    sending = "app = Celery(task_send_sent_event=True, event_exchange='own'); app.send_task('shop.now')"
    shop.web(sending)
    http.put(queue, json={"durable": True}).raise_for_status()
    http.post(f"/api/bindings/{VHOST}/e/celeryev/q/heard", json={"routing_key": "#"}).raise_for_status()
    shop.web(sending)
    assert [event["routing_key"] for event in shop.broker.messages("heard")] == ["task.sent"]
    http.delete(queue).raise_for_status()
    with pytest.raises(RuntimeError, match="ACCESS_REFUSED"):
        shop.web("app = Celery(); app.events.Receiver(app.connection()).capture(timeout=1, wakeup=False)")


@pytest.mark.long
@pytest.mark.parametrize("size", [1, 20_000_000], ids=["small", "larger than the socket's buffers"])
def test_send_raises_during_a_memory_alarm_and_works_after_it(shop: Shop, application: Application, size: int) -> None:
    program = f"""
from kombu.exceptions import OperationalError
app = Celery(broker_transport_options={{"confirm_timeout": 2}})
try:
    app.send_task("blocked", ["x" * {size}])
except OperationalError as error:
    answer = str(error)
app.backend.client.set("alarm", 1)
while app.backend.client.exists("alarm"):
    __import__("time").sleep(0.2)
app.send_task("after", queue="reports")
"""
    share = application.rabbitmqctl("eval", "vm_memory_monitor:get_vm_memory_high_watermark().").strip()
    with ThreadPoolExecutor() as pool:
        application.rabbitmqctl("set_vm_memory_high_watermark", "absolute", "1MB")
        try:
            sending = pool.submit(shop.web, program)
            wait_for("the send has ended", lambda: shop.redis.exists("alarm") or sending.done())
        finally:
            application.rabbitmqctl("set_vm_memory_high_watermark", share)
            shop.redis.delete("alarm")
    assert "has not confirmed the message within 2 s" in sending.result()
    assert queued_tasks(shop, "reports") == ["after"]
    assert len(queued_tasks(shop, "celery")) <= 1


# The hook.


@pytest.mark.long
def test_hook_works_in_an_image_whose_entrypoint_overwrites_pythonpath(
    application: Application, tmp_path: Path
) -> None:
    """The image has a virtual environment. It gets the mounts of a pod."""
    launcher = mounted_launcher(tmp_path)
    options = [f"--volume={launcher}:{mount.mount_path}:ro,z" for mount in hook.launcher_mount("launcher").mounts]
    settings = vhost.build_celery_settings(QUEUES, "")
    options += ["--read-only", f"--env=ECO2_CELERY_SETTINGS={settings}", "--env=ECO2_BROKER_URL=amqp://ours"]
    script = 'export PYTHONPATH=/srv CELERY_BROKER_URL=memory://; exec "$@"'
    program = "import celery; app = celery.Celery(); print(app.conf.broker_url, *app.amqp.queues)"
    output = application.run_image(API, options, "sh", "-c", script, "entrypoint", "python", "-c", program)
    assert output.split() == ["amqp://ours", *QUEUES]


@pytest.mark.long
def test_old_celery_version_exits_with_clear_error(tmp_path: Path) -> None:
    env = {
        "PYTHONPATH": str(install_celery("5.4", tmp_path)),
        "ECO2_CELERY_SETTINGS": "{}",
        **hook_environment(tmp_path),
    }
    for words in ([mounted_launcher(tmp_path), "worker", "--pool=prefork"], ["-c", "from celery import Celery"]):
        result = subprocess.run([sys.executable, *words], env=env, capture_output=True, text=True, check=False)
        assert result.returncode == 1
        assert result.stderr == "The image has Celery 5.4.0: install Celery 5.5 or later in it.\n"


# Workers.


@pytest.mark.long
def test_ordinary_app_supports_all_celery_features(shop: Shop) -> None:
    with shop.running(DEFAULT) as default, shop.running(REPORTS) as reports, shop.running(Beat()) as beat:
        assert shop.publish("answer = add.delay(1, 2).get(30)") == 3
        assert shop.publish("answer = report.delay().get(30)") == "reports@here"
        assert shop.publish("answer = chain(add.s(1, 2), add.s(3).set(countdown=1), add.s(4))().get(30)") == 10
        assert shop.publish("answer = chord(add.s(n, n) for n in range(5))(total.s()).get(30)") == 20
        assert shop.publish("sent = time.time(); answer = now.apply_async(countdown=3).get(30) - sent") >= 3
        assert shop.celery("inspect", "ping", "--timeout=3").count("pong") == 2
        assert len(shop.publish("answer = app.control.ping(timeout=3, limit=2)", control=True)) == 2
        wait_for("beat has sent tasks", lambda: shop.starts("beats") >= 3)
        assert beat.probe("livez")
        for process in (default, reports, beat):
            assert not [line for line in process.log.read_text().splitlines() if "ERROR" in line or "CRITICAL" in line]


@pytest.mark.long
def test_retries_stay_in_their_queue(shop: Shop) -> None:
    with shop.running(DEFAULT), shop.running(REPORTS):
        sending = "answer = [flaky.apply_async((6, pause), queue='reports').id for pause in (0, 0.5, 1, 2)]"
        assert [shop.result(task) for task in shop.publish(sending)] == [[6, "reports@here"]] * 4


@pytest.mark.long
def test_worker_warns_of_unsupported_settings_and_runs(shop: Shop) -> None:
    """The app also has settings that the broker would reject, and runs with an unnamed group, as in most images."""
    app = """
from celery import signals
app.conf.update(
    task_default_queue="default", task_time_limit=12 * 3600, accept_content=["json", "pickle"], worker_direct=True,
    task_routes={"mail.*": "mail"}, control_exchange="own", event_exchange="own", worker_detect_quorum_queues=False,
    broker_native_delayed_delivery_queue_type="classic",
)
app.task(name="export", queue="reports", time_limit=900)(now.run)
app.task(name="summary", queue="reports", soft_time_limit=120)(now.run)
app.task(name="elsewhere", queue="celery", time_limit=900)(now.run)
app.task(name="mail.send")(now.run)
signals.celeryd_after_setup.connect(lambda **_: app.amqp.queues.select_add("extra"), weak=False)
os.getuid = os.geteuid = os.getgid = os.getegid = lambda: 2**31 - 2
"""
    with shop.running(REPORTS, **shop.module("unfit", app), ECO2_BROKER_URL="") as worker:
        assert shop.web("answer = Celery().send_task('shop.add', (1, 2), queue='reports', countdown=0.5).get(60)") == 3
        served = worker.read_warnings()
    starts = (
        "This worker does not consume the queue 'extra'",
        "task_time_limit is 43200 s, but this Worker's longest_task is 20 s",
        "The time_limit of export is 900 s",
        "The soft_time_limit of summary is 120 s",
        "task_default_queue names the queue 'default', which has no workers",
        r"task_routes\[.*mail.* names the queue 'mail'",
        "This image's Python does not load the hook",
    )
    warnings = warnings_of(worker.log)
    assert len(warnings) == len(starts), warnings
    assert all(map(re.match, starts, warnings)), warnings
    assert served["warnings"] == warnings
    assert served["unroutable"] == {"mail.send": "mail"}, "only a task's own route is a certain mistake"


@pytest.mark.long
def test_beat_reports_a_periodic_task_whose_queue_has_no_workers(shop: Shop) -> None:
    app = "app.conf.beat_schedule = {'nightly': {'task': 'shop.now', 'schedule': 900, 'options': {'queue': 'night'}}}"
    with shop.running(Beat(), **shop.module("nightly", app)) as beat:
        assert "The periodic task 'nightly' names the queue 'night'" in beat.log.read_text()
        assert beat.read_warnings()["unroutable"] == {"shop.now": "night"}


@pytest.mark.long
def test_worker_rejects_add_consumer_for_other_queue(shop: Shop) -> None:
    def command(words: str) -> dict[str, str]:
        [reply] = shop.web(f"answer = Celery().control.{words}, reply=True, timeout=20, limit=1)", control=True)
        return next(iter(reply.values()))

    with shop.running(DEFAULT) as worker:
        for queue in ("extra", "reports"):
            assert "may consume only celery" in command(f"add_consumer({queue!r}")["error"]
        assert "ok" in command("cancel_consumer('celery'")
        assert "ok" in command("add_consumer('celery'")
        assert shop.publish("answer = add.delay(1, 2).get(60)") == 3
        assert worker.probe("readyz")
        assert not warnings_of(worker.log)


@pytest.mark.long
def test_liveness_fails_when_busy_worker_drops_queue(shop: Shop) -> None:
    with shop.running(Worker(queues=QUEUES), **IMPATIENT) as worker:
        shop.publish("slow.delay('busy', 300); app.control.cancel_consumer('reports')", control=True)
        wait_for("the worker is not alive", lambda: not worker.probe("livez"))
        assert not worker.probe("readyz")


@pytest.mark.long
def test_liveness_fails_when_broker_refuses_worker(shop: Shop) -> None:
    with shop.running(REPORTS, **IMPATIENT) as worker:
        shop.broker.http.delete(f"/api/queues/{VHOST}/reports").raise_for_status()
        try:
            wait_for("the worker is not alive", lambda: not worker.probe("livez"))
        finally:
            shop.declare()
        assert "it refuses this process" in worker.log.read_text()


@pytest.mark.long
def test_solo_pool_passes_probes_and_runs_long_task_once(shop: Shop) -> None:
    """The task outlasts both the probe's timeout and the broker's timeout for the app's heartbeat."""
    seconds = 2 * PROBE_TIMEOUT_SECONDS
    env = shop.module("beating", "app.conf.broker_heartbeat = 3")
    worker = Worker(concurrency=1, longest_task=f"{seconds + 4}s")
    with shop.running(worker, "--pool=solo", **env, **IMPATIENT) as solo:
        task = shop.publish(f"answer = slow.delay('solo', {seconds}).id")
        solo.stays_alive(seconds - 2)
        assert solo.probe("readyz")
        assert shop.result(task) == "solo"
        shop.publish("slow.delay('ending', 5)")
        wait_for("the next task runs", lambda: shop.starts("ending"))
        solo.process.terminate()
        assert solo.process.wait(60) == 0
    with shop.running(worker, "--pool=solo", **IMPATIENT) as solo:
        shop.publish("slow.delay('endless', 600)")
        wait_for("the worker is not alive", lambda: not solo.probe("livez"))
    assert [shop.starts(name) for name in ("solo", "ending", "endless")] == [1, 1, 1]


# Dead letters.


def test_dead_letters_are_listed_shown_and_retried(shop: Shop) -> None:
    sending = """answer = [
        add.apply_async((1, 2), queue='reports', expires=0.1).id,
        add.apply_async((3, 4), queue='reports', expires=0.1).id,
        add.apply_async((5, 6), routing_key='nowhere').id,
    ]"""
    first, second, astray = shop.publish(sending)
    wait_for("two have expired", lambda: len(shop.broker.messages(dead_letter_queue("reports"))) == 2)

    rows = [line.split() for line in shop.launcher("letters", "list").splitlines()[1:]]
    assert [row[:3] for row in rows] == [
        ["reports", first, "expired"],
        ["reports", second, "expired"],
        ["unrouted", astray, "unrouted"],
    ]
    assert json.loads(shop.launcher("letters", "show", f"--task-id={second}"))["body"][0] == [3, 4]
    assert "Would send again: 2." in shop.launcher("letters", "retry", "--queue=reports")
    assert not queued_tasks(shop, "reports")

    assert "Sent again: 1." in shop.launcher("letters", "retry", f"--task-id={second}", "--yes")
    with pytest.raises(RuntimeError, match="stays: choose its queue with --to"):
        shop.launcher("letters", "retry", "--reason=unrouted", "--yes")
    shop.launcher("letters", "retry", "--queue=dlq.unrouted", "--to=reports", "--yes")
    with shop.running(REPORTS):
        assert [shop.result(second), shop.result(astray)] == [7, 11]
    assert [
        message["properties"]["headers"]["id"] for message in shop.broker.messages(dead_letter_queue("reports"))
    ] == [first]
    assert not queued_tasks(shop, dead_letter_queue(vhost.UNROUTED))


@pytest.mark.long
def test_undecodable_dead_letter_is_kept_when_retry_queue_is_full(shop: Shop) -> None:
    headers = {"id": "\x1b[2J", "task": "shop.add"}
    with shop.running(REPORTS):
        shop.broker.publish(vhost.TASKS, "reports", "{", headers=headers, content_type="application/json")
        wait_for("it is a dead letter", lambda: queued_tasks(shop, dead_letter_queue("reports")))
    shown = json.loads(shop.launcher("letters", "show"))
    assert (shown["task_id"], shown["reason"], shown["body"]) == ("?[2J", "rejected", {"base64": "ew=="})
    with short_queue(shop):
        shop.web("app = Celery()" + SEND_UNTIL_REFUSED)
        with pytest.raises(RuntimeError, match="The queue reports did not accept the task"):
            shop.launcher("letters", "retry", "--all", "--yes")
    wait_for("it is back", lambda: queued_tasks(shop, dead_letter_queue("reports")) == ["shop.add"])
