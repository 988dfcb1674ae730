"""An ordinary Celery app runs on a real broker with the vhost, permissions, settings and commands of ``CeleryApp``.

Its workers and beat are local processes. tests/cluster tests the same in pods.
"""

import os
import select
import signal
import socket
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest
from kombu import Connection

from infra.library.celery import vhost
from infra.library.celery.arguments import Beat
from infra.library.rabbitmq.dead_letters import dead_letter_queue
from tests.certificates import Authority, Certificate
from tests.common.clients import wait_for
from tests.containers.support.application import Application
from tests.containers.support.celery_shop import (
    DEFAULT,
    IMPATIENT,
    PROBE_TIMEOUT_SECONDS,
    QUEUES,
    REPORTS,
    VHOST,
    Shop,
    mounted_launcher,
    prepend_pythonpath,
)

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def shop(application: Application, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    shop = Shop(application, tmp_path_factory.mktemp("shop"))
    shop.declare()
    yield shop
    shop.delete()


def test_tasks_with_a_long_countdown_block_no_worker(shop: Shop) -> None:
    with shop.running(REPORTS):
        sending = "[report.apply_async(countdown=3600) for _ in range(6)]; answer = report.delay().get(30)"
        assert shop.publish(sending) == "reports@here"


def test_no_task_is_lost_when_a_worker_is_killed(shop: Shop) -> None:
    with shop.running(DEFAULT):
        tasks = shop.publish("answer = [slow.delay('killed', 3).id for _ in range(4)]")
        wait_for("two tasks run", lambda: shop.starts("killed") >= 2)
    with shop.running(DEFAULT):
        assert [shop.result(task) for task in tasks] == ["killed"] * 4
    assert shop.starts("killed") > 4


def test_worker_drains_tasks_on_sigterm(shop: Shop) -> None:
    with shop.running(DEFAULT) as old:
        tasks = shop.publish("answer = [slow.delay('ended', 5).id for _ in range(4)]")
        wait_for("two tasks run", lambda: shop.starts("ended") == 2)
        old.process.terminate()
        assert old.process.wait(30) == 0
        assert shop.starts("ended") == 2
    with shop.running(DEFAULT):
        assert [shop.result(task) for task in tasks] == ["ended"] * 4
    assert shop.starts("ended") == 4


def test_worker_handles_sigterm_during_app_import(shop: Shop, tmp_path: Path) -> None:
    """As PID 1 in a container, it would otherwise ignore the signal and take tasks until it is killed."""
    (tmp_path / "told.py").write_text("import signal; signal.raise_signal(signal.SIGTERM)")
    env = shop.env(DEFAULT) | {"CELERY_APP": "told"}
    result = subprocess.run([sys.executable, mounted_launcher(tmp_path), "worker"], cwd=tmp_path, env=env, check=False)
    assert result.returncode == 128 + signal.SIGTERM


def test_dns_fallback_is_installed_before_the_app_is_imported(shop: Shop, tmp_path: Path) -> None:
    (tmp_path / "asking.py").write_text("import socket; raise SystemExit(type(socket.getaddrinfo).__module__)")
    command = [sys.executable, mounted_launcher(tmp_path), "worker"]
    env = shop.env(DEFAULT) | {"CELERY_APP": "asking"}
    result = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    assert result.stderr == "eco2_dns\n"


def test_broker_outage_loses_no_task_and_restarts_no_process(shop: Shop, application: Application) -> None:
    with shop.running(DEFAULT, **IMPATIENT) as worker, shop.running(Beat(), **IMPATIENT) as beat:
        sending = """answer = [
            add.apply_async((1, 1), countdown=12).id,
            chain(slow.s('outage', 6), add.s('!'))().id,
            *(slow.delay('waits', 1).id for _ in range(8)),
        ]"""
        tasks = shop.publish(sending)
        with application.without("rabbitmq"):
            wait_for("the worker is not ready", lambda: not worker.probe("readyz"))
            worker.stays_alive(2 * PROBE_TIMEOUT_SECONDS)
            assert beat.probe("livez")
        assert [shop.result(task) for task in tasks] == [2, "outage!", *["waits"] * 8]
        before = shop.starts("beats")
        wait_for("beat sends tasks again", lambda: shop.starts("beats") > before + 5)
        wait_for(
            "both are well",
            lambda: all(process.probe(page) for process in (worker, beat) for page in ("livez", "readyz")),
        )


def test_liveness_passes_during_long_task_and_fails_without_consumer(shop: Shop) -> None:
    with shop.running(REPORTS, **IMPATIENT) as worker:
        long = 2 * PROBE_TIMEOUT_SECONDS
        tasks = shop.publish(f"answer = [slow.apply_async(('long', s), queue='reports').id for s in ({long}, 0)]")
        worker.stays_alive(long)
        assert [shop.result(task) for task in tasks] == ["long"] * 2
        worker.stays_alive(PROBE_TIMEOUT_SECONDS + 1)

        shop.celery("control", "--timeout=3", "cancel_consumer", "reports")
        assert not worker.probe("readyz")
        wait_for("the worker is not alive", lambda: not worker.probe("livez"), 3 * PROBE_TIMEOUT_SECONDS)
        assert "it does not consume from its queues" in worker.log.read_text()


def test_liveness_fails_when_pool_hangs(shop: Shop) -> None:
    with shop.running(REPORTS, **IMPATIENT) as worker:
        pid = worker.process.pid
        [child] = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        os.kill(int(child), signal.SIGSTOP)
        task = shop.publish("answer = report.delay().id")
        wait_for("the worker is not alive", lambda: not worker.probe("livez"), 3 * PROBE_TIMEOUT_SECONDS)
    with shop.running(REPORTS):
        assert shop.result(task) == "reports@here"


def list_letters(shop: Shop, queue: str) -> list[tuple[str, str, str]]:
    """Returns the ID, task and reason of each dead letter."""
    rows = map(str.split, shop.launcher("letters", "list", f"--queue={queue}").splitlines()[1:])
    return [(task_id, task, reason) for _, task_id, reason, _, task in rows]


def test_dead_letters_can_be_listed_and_retried(shop: Shop) -> None:
    with shop.running(DEFAULT):
        killer = shop.publish("answer = deadly.delay('mended').id")
        astray = shop.publish("answer = add.apply_async((2, 3), routing_key='nowhere').id")
        wait_for("it is a dead letter", lambda: shop.broker.messages(dead_letter_queue("celery")), 180)
        assert list_letters(shop, "celery") == [(killer, "shop.deadly", "delivery_limit")]
        assert list_letters(shop, "unrouted") == [(astray, "shop.add", "unrouted")]
        with pytest.raises(RuntimeError, match="The app has no queue nowhere"):
            shop.launcher("letters", "retry", "--queue=celery", "--to=nowhere", "--yes")
        with pytest.raises(RuntimeError, match="The app has no queue typo"):
            list_letters(shop, "typo")

        shop.redis.set("mended", 1)
        for queue in ("celery", "unrouted"):
            shop.launcher("letters", "retry", f"--queue={queue}", "--to=celery", "--yes")
            # The launcher fails without a message if no dead letter matches.
            with pytest.raises(RuntimeError, match=r"^$"):
                list_letters(shop, queue)
        assert [shop.result(killer), shop.result(astray)] == ["mended", 5]


def test_unknown_and_expired_tasks_are_dead_lettered_but_failed_are_not(shop: Shop) -> None:
    expired = shop.publish("answer = add.apply_async((1, 2), expires=1).id; time.sleep(2)")
    with shop.running(DEFAULT):
        assert shop.publish("failing = add.delay(1, 'a'); failing.get(30, propagate=False); answer = failing.failed()")
        unknown = shop.publish("answer = app.send_task('nobody.knows').id")
        wait_for("both are dead letters", lambda: len(shop.broker.messages(dead_letter_queue("celery"))) >= 2)
    listed = list_letters(shop, "celery")
    shop.broker.purge(dead_letter_queue("celery"))
    assert sorted(listed) == sorted([(expired, "shop.add", "expired"), (unknown, "nobody.knows", "rejected")])


def test_liveness_fails_when_beat_hangs(shop: Shop, tmp_path: Path) -> None:
    (tmp_path / "hanging.py").write_text(
        "import pathlib, time\n"
        "from celery import signals\n"
        "from shop import app\n"
        "@signals.before_task_publish.connect\n"
        "def hang(**_):\n"
        "    time.sleep(600 * pathlib.Path(__file__).with_name('now').exists())\n"
    )
    with shop.running(Beat(), CELERY_APP="hanging:app", PYTHONPATH=prepend_pythonpath(tmp_path), **IMPATIENT) as beat:
        beat.stays_alive(PROBE_TIMEOUT_SECONDS + 2)
        (tmp_path / "now").touch()
        wait_for("beat is not alive", lambda: not beat.probe("livez"), 3 * PROBE_TIMEOUT_SECONDS)


def test_broker_users_have_least_privilege(shop: Shop) -> None:
    publisher = shop.login(vhost.publisher_permissions("shop-web", "shop"))
    worker = shop.env(DEFAULT)
    forbidden = [
        (publisher, "basic_get", "celery"),
        (publisher, "queue_purge", "celery"),
        (publisher, "queue_delete", "celery"),
        (publisher, "basic_get", dead_letter_queue("celery")),
        (worker, "basic_get", "reports"),
        (worker, "queue_purge", "reports"),
        (worker, "queue_delete", "reports"),
        (worker, "queue_delete", dead_letter_queue("reports")),
        (worker, "queue_delete", "celery"),
        (worker, "exchange_delete", vhost.TASKS),
    ]
    for login, action, name in forbidden:
        with Connection(login["CELERY_BROKER_URL"]) as connection, pytest.raises(Exception, match="ACCESS_REFUSED"):
            getattr(connection.channel(), action)(name)
    with pytest.raises(RuntimeError, match="ACCESS_REFUSED"):
        shop.publish("app.control.ping()")
    with pytest.raises(RuntimeError, match="ACCESS_REFUSED"):
        shop.publish("add.delay(1, 2)", SHOP_IS_PUBLISHER="")
    with pytest.raises(RuntimeError, match="missing from task_queues"):
        shop.publish("add.apply_async((1, 2), queue='typo')")


def test_app_settings_are_kept_except_queues(shop: Shop, tmp_path: Path) -> None:
    """The settings have a prefix, as in Django."""
    (tmp_path / "own.py").write_text(
        "from celery import Celery\n"
        "from kombu import Queue\n"
        "class Settings:\n"
        "    CELERY_TASK_QUEUES = [Queue('celery', queue_arguments={'x-max-priority': 9})]\n"
        "    CELERY_BROKER_URL = 'redis://127.0.0.1:1'\n"
        "    CELERY_BROKER_TRANSPORT_OPTIONS = {'max_retries': 7}\n"
        "    CELERY_TASK_TIME_LIMIT = 77\n"
        "app = Celery()\n"
        "app.config_from_object(Settings, namespace='CELERY')\n"
        "@app.task(name='look', bind=True)\n"
        "def look(task):\n"
        "    return task.time_limit or app.conf.task_time_limit, task.acks_late, app.conf.broker_transport_options\n"
    )
    with shop.running(REPORTS, CELERY_APP="own:app", PYTHONPATH=prepend_pythonpath(tmp_path)):
        seen = shop.publish("answer = app.send_task('look', queue='reports').get(30)")
    assert seen == [77, True, {"max_retries": 7, "confirm_publish": True}]


@contextmanager
def tls_proxy(port: int, certificate: Certificate) -> Iterator[int]:
    """Runs a TLS proxy to ``port`` on another port."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate.certificate, certificate.key)

    def relay(client: socket.socket) -> None:
        with suppress(OSError), ExitStack() as stack:
            outer = stack.enter_context(context.wrap_socket(client, server_side=True))
            inner = stack.enter_context(socket.create_connection(("127.0.0.1", port)))
            other = {outer: inner, inner: outer}
            while True:
                for end in select.select(list(other), [], [])[0]:
                    if not (data := end.recv(2**16)):
                        return
                    other[end].sendall(data)

    def accept() -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=relay, args=(listener.accept()[0],), daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield listener.getsockname()[1]


def test_clients_verify_broker_ca_and_hostname(shop: Shop, tmp_path: Path) -> None:
    trusted, other = (Authority.create(tmp_path / name) for name in ("own", "other"))
    issued = trusted.issue("here,IP:127.0.0.1")
    elsewhere = trusted.issue("elsewhere")
    with tls_proxy(shop.port, issued) as port, tls_proxy(shop.port, elsewhere) as misnamed:

        def by_tls(port: int, trusted: Authority) -> dict[str, str]:
            login = shop.env(DEFAULT)["CELERY_BROKER_URL"].removeprefix("amqp").partition("@")[0]
            settings = vhost.build_celery_settings(QUEUES, trusted.certificate.read_text())
            return {"CELERY_BROKER_URL": f"amqps{login}@127.0.0.1:{port}/{VHOST}", "ECO2_CELERY_SETTINGS": settings}

        with shop.running(DEFAULT, **by_tls(port, trusted)):
            assert shop.publish("answer = add.apply_async((1, 2), countdown=1).get(30)", **by_tls(port, trusted)) == 3
        for wrong in (by_tls(port, other), by_tls(misnamed, trusted)):
            with pytest.raises(RuntimeError, match="CERTIFICATE_VERIFY_FAILED"):
                shop.publish("app.connection().connect()", **wrong)
