"""The installed package deploys the Django example in the lab, and operates it while it serves through Traefik.

The tests build on each other: most change the project and release it.
"""

import json
import os
import pty
import re
import select
import shlex
import signal
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count
from typing import Any

import httpx
import pytest

from tests.cluster.monitoring import Prometheus
from tests.cluster.shop import Shop
from tests.cluster.traefik_client import AUTHORITY, traefik_client
from tests.common import manual
from tests.common.clients import wait_for
from tests.common.package import UvTool, build_wheel
from tests.common.word_count import submit, wait_for_count, web_client

pytestmark = pytest.mark.long

DEPLOYMENTS = ("shop-web", "shop-worker-default", "shop-beat", "shop-flower")
HOST = "shop.example"
PASSWORD = "correct-horse-7"
PAUSE_SECONDS, MOST_FORMS = 0.5, 3000
"""The pause between two forms of the steady load, and the maximum number of forms."""
MOST_WAITING = 60
"""A form must have its result when this many later forms have been sent."""

FIRST_PARTS = {
    "replicas=2,": f'replicas=2, host="{HOST}", env={{"DJANGO_ALLOWED_HOSTS": "{HOST},localhost"}},',
    '"migrate", "--no-input"': '"shell", "--command=import reports.strict_migrate"',
}
STRICT_MIGRATE = """
from django.core.management import call_command
from django.db import connection
from django.db.migrations.loader import MigrationLoader

loader = MigrationLoader(connection)
assert set(loader.applied_migrations) <= set(loader.disk_migrations), "unknown revision"
call_command("migrate")
"""
"""Like Alembic, this migration command fails if the database is newer than the image."""
CRASH = """
import sys
if "worker" in sys.argv:
    import missing_dependency
"""

NEW_FIELD = "    letters = models.PositiveIntegerField(null=True, editable=False)\n"
NEW_COLUMN = """
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("reports", "0001_initial")]
    operations = [migrations.AddField("report", "letters", models.PositiveIntegerField(editable=False, null=True))]
"""
BROKEN_FILE = "reports/migrations/0004_broken.py"
BROKEN = """
from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("reports", "0003_lines")]
    operations = [migrations.RunSQL("ALTER TABLE no_such_table ADD COLUMN size integer")]
"""
CAUSE = 'relation "no_such_table" does not exist'
PAGE = "reports/templates/reports/base.html"

MORE_PARTS = {
    "from eco2 import ": "from eco2 import Monitoring, Redis, SharedVolume, ",
    "= cluster_from_config()": '= Monitoring("monitoring", cluster=cluster_from_config()).cluster',
    "instances=replicas": 'instances=replicas, extensions=["cube", "earthdistance"]',
    'uses={"DATABASE_URL"': 'uses={"REDIS_URL": Redis("cache", cluster=cluster), "DATABASE_URL"',
    'Worker(cpu="100m")': 'Worker(cpu="100m", pool="solo")',
    "    flower=": '    shared=SharedVolume(["/srv/media"], storage="1Gi"),\n    entrypoint=True,\n    flower=',
}
ENTRYPOINT = 'ENTRYPOINT ["sh", "-c", "touch /tmp/entered && ENTERED=yes exec \\"$@\\"", "entrypoint"]\n'
PING_REDIS = """
import os, socket, urllib.parse
url = urllib.parse.urlsplit(os.environ["REDIS_URL"])
connection = socket.create_connection((url.hostname, url.port), 10)
connection.sendall(f"AUTH {url.password}\\r\\n".encode())
print(connection.recv(100).decode())
"""


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    """Deploys the example in a new lab, which replaces the lab of the other tests."""
    base_dir = tmp_path_factory.mktemp("package")
    shop = Shop(UvTool(base_dir, build_wheel(base_dir)))
    shop.package.run_shell("eco2 lab down")
    shop.package.run_shell("eco2 init shop --example django")
    (shop.folder / "reports/strict_migrate.py").write_text(STRICT_MIGRATE)
    edit_program(shop, FIRST_PARTS)
    try:
        shop.up()
        yield shop
    finally:
        shop.package.run_shell("eco2 lab down")


def edit_program(shop: Shop, replacements: dict[str, str]) -> None:
    for old, new in replacements.items():
        assert old in (shop.folder / "stacks/__main__.py").read_text()
        shop.edit("stacks/__main__.py", lambda text, old=old, new=new: text.replace(old, new))


def web(shop: Shop) -> httpx.Client:
    return traefik_client(HOST, shop.folder / AUTHORITY)


def run_failing(shop: Shop, command: str) -> str:
    result = shop.package.run_shell(command, "shop", check=False)
    assert result.returncode == 1, result.stdout + result.stderr
    return result.stdout + result.stderr


@contextmanager
def running(shop: Shop, command: str, **streams: Any) -> Iterator[subprocess.Popen[bytes]]:
    words = ["bash", "-c", f"exec {shop.package.programs}/{command}"]
    with subprocess.Popen(words, cwd=shop.folder, start_new_session=True, **streams) as process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def create_admin(shop: Shop) -> None:
    """Django asks these questions only on a terminal."""
    answers = {"Username": "boss", "Email address": "", "Password:": PASSWORD, "(again):": PASSWORD}
    keyboard, terminal = pty.openpty()
    streams = dict.fromkeys(("stdin", "stdout", "stderr"), terminal)
    screen = b""
    with running(shop, "eco2 exec -- python manage.py createsuperuser", **streams) as process:
        for question, answer in answers.items():
            while question.encode() not in screen:
                assert select.select([keyboard], [], [], 180)[0], screen
                screen += os.read(keyboard, 4096)
            os.write(keyboard, f"{answer}\r".encode())
        assert process.wait(120) == 0
    os.close(keyboard)
    os.close(terminal)


def assert_admin_site_works(shop: Shop) -> None:
    with web(shop) as http:
        http.get("/admin/login/").raise_for_status()
        login = {"username": "boss", "password": PASSWORD, "csrfmiddlewaretoken": http.cookies["csrftoken"]}
        page = http.post("/admin/login/?next=/admin/", data=login, follow_redirects=True).text
        assert "Site administration" in page
        stylesheet = http.get(re.findall(r'href="([^"]+\.css)"', page)[0]).raise_for_status()
        assert stylesheet.headers["Content-Type"].startswith("text/css")


def one_off_objects(shop: Shop) -> str:
    return shop.shell.kubectl("get", "jobs,pods", "-n=shop", "-l=app.kubernetes.io/component=shop-exec", "-o=name")


def title(shop: Shop) -> str:
    with web(shop) as http:
        return re.findall(r"<h1>(.*)</h1>", http.get("/").raise_for_status().text)[0]


def pods(shop: Shop) -> set[str]:
    """Returns the pods, including terminating ones."""
    return {pod["metadata"]["uid"] for name in DEPLOYMENTS for pod in shop.shell.list_all_pods("shop", name)}


def wait_until_settled(shop: Shop) -> None:
    def is_settled() -> bool:
        return all(
            len(shop.shell.list_all_pods("shop", deployment)) == len(shop.shell.ready_pods("shop", deployment))
            for deployment in DEPLOYMENTS
        )

    wait_for("the old pods to end", is_settled, 300, every_seconds=1)


def exec_in_pod(shop: Shop, deployment: str, *command: str) -> str:
    """Runs a command in a pod chosen by name. Given the Deployment, kubectl might choose a terminating pod."""
    pod = shop.shell.ready_pods("shop", deployment)[0]
    return shop.shell.kubectl("exec", "-n=shop", pod["metadata"]["name"], "--", *command)


def sql(shop: Shop, statement: str) -> str:
    psql = ("psql", "--dbname=app", "--tuples-only", "--no-align", f"--command={statement}")
    return shop.shell.kubectl("exec", "-n=db", "db-1", "--container=postgres", "--", *psql).strip()


def doctor(shop: Shop) -> subprocess.CompletedProcess[str]:
    return shop.package.run_shell("eco2 doctor --stack dev", "shop", check=False)


@contextmanager
def assert_nothing_lost(shop: Shop) -> Iterator[None]:
    """Forms are sent throughout the block. No request may fail, and each form must get its own result."""
    stop = threading.Event()
    reports = dict[int, str]()

    def send() -> None:
        with web(shop) as http:
            for words in count(1):
                reports[words] = submit(http, words % 100 + 1)
                if earlier := reports.get(words - MOST_WAITING):
                    assert "This text has" in http.get(earlier).raise_for_status().text, "tasks have stalled"
                if stop.wait(PAUSE_SECONDS) or words == MOST_FORMS:
                    return

    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(send)
        try:
            wait_for("the first form", lambda: reports or sending.done())
            yield
            wait_until_settled(shop)
        finally:
            stop.set()
        sending.result()
    assert len(reports) < MOST_FORMS, "the load ended before the update did"
    with web(shop) as http:
        assert [words for words, report in reports.items() if wait_for_count(http, report) != words % 100 + 1] == []


def test_printed_url_serves_form_and_stores_result(shop: Shop) -> None:
    printed = shop.output.rpartition("Try it:\n")[2]
    assert "http://localhost:8000" in printed
    # Use a free port, because another program may be using 8000.
    command = printed.splitlines()[1].partition("#")[0].replace(" 8000:", " :")
    environment = {"PATH": "/usr/bin:/bin", "HOME": str(shop.package.folder)} | shop.shell.environment
    with subprocess.Popen(shlex.split(command), env=environment, stdout=subprocess.PIPE, text=True) as forward:
        try:
            [address] = re.findall(r"127\.0\.0\.1:\d+", forward.stdout.readline())
            with web_client(f"http://{address}") as http:
                report = submit(http, 7)
                assert wait_for_count(http, report) == 7
        finally:
            forward.kill()
    assert sql(shop, f"SELECT words FROM reports_report WHERE id = '{report.split('/')[2]}'") == "7"


def test_beat_uses_database_scheduler(shop: Shop) -> None:
    [worker] = shop.workers("default")
    wait_for("the periodic task", lambda: re.search(r"delete_old_reports\S+ succeeded", shop.log(worker)), 180, 2)
    assert "reports.tasks.delete_old_reports" in sql(shop, "SELECT task FROM django_celery_beat_periodictask")


def test_flower_requires_password_and_shows_queue_lengths(shop: Shop) -> None:
    login = ("admin", shop.shell.read_secret("shop", "shop-flower-login-password")["password"])
    with web_client(f"http://{shop.shell.get_cluster_ip('shop', 'shop-flower')}") as flower:
        assert flower.get("/").status_code == 401

        def measured() -> list[str]:
            queues = flower.get("/api/queues/length", auth=login).raise_for_status().json()["active_queues"]
            return [queue["name"] for queue in queues if "messages" in queue]

        assert wait_for("the length of a queue", measured, 120, every_seconds=2) == ["celery"]


def test_documented_read_only_commands_give_output(shop: Shop) -> None:
    for command in manual.read_only("kubectl -n shop "):
        assert shop.shell("bash", "-ec", command).stdout.strip(), command


def test_logs_merge_the_chosen_processes(shop: Shop) -> None:
    def processes(command: str) -> set[str]:
        return {line.split("-")[1] for line in shop.run_shell(command).splitlines()}

    assert processes("eco2 logs --stack dev") == {"web", "worker", "beat", "flower", "migrate"}
    assert processes("eco2 logs --stack dev worker") == {"worker"}
    assert processes("eco2 logs --stack dev migrate") == {"migrate"}


def test_exec_passes_on_input_output_and_exit_code(shop: Shop) -> None:
    result = shop.package.run_shell("echo in | eco2 exec -- sh -c 'cat; echo error >&2; exit 7'", "shop", check=False)
    assert (result.returncode, result.stdout) == (7, "in\n"), result.stderr
    assert "\nerror\n" in result.stderr


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_exec_removes_its_pod_after_a_signal(shop: Shop, number: int) -> None:
    with running(shop, "eco2 exec -- sh -c 'echo started; sleep 900'", stdout=subprocess.PIPE) as process:
        assert process.stdout.readline() == b"started\n"
        assert one_off_objects(shop)
        assert "shop-exec" not in shop.shell.kubectl("get", "endpointslices", "-n=shop", "--output=json")
        process.send_signal(number)
        wait_for("the pod's removal", lambda: not one_off_objects(shop), 240, every_seconds=2)


def test_doctor_checks_the_web_process_and_the_migration(shop: Shop) -> None:
    result = doctor(shop)
    assert re.search(r"(?m)^ok +migration: shop/shop-migrate has succeeded", result.stdout), (
        result.stdout + result.stderr
    )
    assert re.search(r"(?m)^ok +web: shop/shop-web answers .* 200", result.stdout), result.stdout


def test_second_up_changes_nothing(shop: Shop) -> None:
    shop.up()
    assert re.search(r"Resources:\n +\d+ unchanged\n", shop.output), shop.output


def release_good_version(shop: Shop) -> None:
    """The new pods read and write the new column, so they would fail if they started before the migration."""
    before = pods(shop)
    log = shop.folder.parent / "worker.log"
    (shop.folder / "reports/migrations/0002_letters.py").write_text(NEW_COLUMN)
    shop.edit("reports/models.py", lambda text: text + NEW_FIELD)
    shop.edit(PAGE, lambda text: text.replace("<h1>Word count", "<h1>Second version"))
    with log.open("wb") as file, running(shop, "eco2 logs --stack dev worker --follow", stdout=file):
        assert "Policies:" in shop.run_shell("eco2 deploy")
        wait_until_settled(shop)
        [worker] = shop.workers("default")
        wait_for("the new worker's log", lambda: f"{worker['metadata']['name']} | " in log.read_text())
    assert title(shop) == "Second version"
    assert not before & pods(shop)
    assert sql(shop, "SELECT count(letters) FROM reports_report") == "0"


def release_crashing_worker(shop: Shop) -> None:
    """The release has a migration too, which succeeds."""
    (shop.folder / "reports/migrations/0003_lines.py").write_text(
        NEW_COLUMN.replace("letters", "lines").replace("0001_initial", "0002_letters")
    )
    shop.edit("config/celery.py", lambda text: text + CRASH)
    output = run_failing(shop, "eco2 deploy")
    shop.edit("config/celery.py", lambda text: text.removesuffix(CRASH))
    assert re.search(r"(?s)shop-worker-default\S+ keeps crashing.*No module named 'missing_dependency'", output), output
    state = json.loads(shop.shell("pulumi", "stack", "export", cwd=shop.folder).stdout)
    assert not state["deployment"].get("pending_operations")
    assert not list((shop.folder / ".lab/pulumi/.pulumi/locks").rglob("*.json"))


def test_good_release_bad_release_and_rollback_lose_no_request_or_task(shop: Shop) -> None:
    with assert_nothing_lost(shop):
        create_admin(shop)
        assert_admin_site_works(shop)
        release_good_version(shop)
        good = pods(shop)
        release_crashing_worker(shop)
        assert "Migrations are not undone" in shop.run_shell("eco2 rollback")
        shop.run_shell("eco2 lab status")
    assert (title(shop), pods(shop)) == ("Second version", good)
    assert sql(shop, "SELECT count(lines) FROM reports_report") == "0"


def test_exec_output_can_be_redirected(shop: Shop) -> None:
    shop.run_shell("eco2 exec --memory 1Gi -- python manage.py dumpdata auth.user > users.json")
    assert [user["fields"]["username"] for user in json.loads((shop.folder / "users.json").read_text())] == ["boss"]


def test_plain_pulumi_up_keeps_the_rollback(shop: Shop) -> None:
    before = pods(shop)
    shop.shell("pulumi", "up", "--yes", "--skip-preview", cwd=shop.folder)
    assert pods(shop) == before
    assert "Skipped" in shop.run_shell("eco2 logs migrate")


def test_missing_image_stops_the_release(shop: Shop) -> None:
    before = pods(shop)
    image = "localhost/eco2/project:missing"
    output = run_failing(shop, manual.fill_placeholders("eco2 deploy --image IMAGE", {"IMAGE": image}))
    assert f"cannot pull its image: {image}" in output, output
    assert pods(shop) == before


def test_failed_migration_stops_update_and_old_version_serves(shop: Shop) -> None:
    before = pods(shop)
    (shop.folder / BROKEN_FILE).write_text(BROKEN)
    shop.edit(PAGE, lambda text: text.replace("Second version", "Third version"))
    with assert_nothing_lost(shop):
        output = run_failing(shop, "eco2 lab up")
    assert CAUSE in output, output
    assert (title(shop), pods(shop)) == ("Second version", before)
    result = doctor(shop)
    assert result.returncode == 1
    assert re.search(r"(?m)^failed +migration: ", result.stdout), result.stdout
    assert CAUSE in result.stdout, result.stdout
    assert re.search(r"(?m)^ok +web: ", result.stdout), result.stdout


def test_next_update_succeeds_without_the_broken_migration(shop: Shop) -> None:
    (shop.folder / BROKEN_FILE).unlink()
    with assert_nothing_lost(shop):
        shop.up()
    assert title(shop) == "Third version"


def test_rollback_after_a_good_release_returns_to_the_one_before(shop: Shop) -> None:
    with assert_nothing_lost(shop):
        shop.run_shell("eco2 rollback")
    assert title(shop) == "Second version"


def test_app_supports_redis_shared_volume_entrypoint_and_solo_pool(shop: Shop) -> None:
    edit_program(shop, MORE_PARTS)
    shop.edit("Dockerfile", lambda text: text + ENTRYPOINT)
    with assert_nothing_lost(shop):
        shop.up()
    for name in DEPLOYMENTS:
        exec_in_pod(shop, name, "test", "-e", "/tmp/entered")
    exec_in_pod(shop, "shop-web", "sh", "-c", "echo uploaded >/srv/media/file")
    assert exec_in_pod(shop, "shop-worker-default", "cat", "/srv/media/file") == "uploaded\n"
    assert exec_in_pod(shop, "shop-web", "python", "-c", PING_REDIS).strip() == "+OK"
    assert "solo" in shop.log(shop.workers("default")[0])
    assert shop.run_shell("eco2 exec -- sh -c 'echo $ENTERED; cat media/file'") == "yes\nuploaded\n"


def test_database_has_the_extension_that_needs_a_superuser(shop: Shop) -> None:
    assert "earthdistance" in sql(shop, "SELECT extname FROM pg_extension")


def test_prometheus_counts_finished_tasks(shop: Shop) -> None:
    query = 'flower_events_total{type="task-succeeded"} > 0'
    with httpx.Client(base_url=f"http://{shop.shell.get_cluster_ip('monitoring', 'prometheus')}:9090") as http:
        wait_for(query, lambda: Prometheus(http).values(query), 240, every_seconds=2)
