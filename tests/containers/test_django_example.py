"""The Django example runs in the pods that its program declares, on a real broker and database."""

import re
import runpy
from collections.abc import Iterator

import httpx
import pytest

from infra.library.kubernetes.probes import METRICS
from tests.common.clients import ROOT, wait_for
from tests.common.recording import record
from tests.common.stacks import UNSET
from tests.common.word_count import submit, wait_for_count, web_client
from tests.containers.support.pods import Pods, running_pods

pytestmark = [pytest.mark.long, pytest.mark.privileged]

EXAMPLE = ROOT / "examples" / "django"
CONFIG = {f"eco2:{key}": value for key, value in UNSET.items() if "Manifest" in key} | {"eco2:image": "shop:1"}
WORKER, WEB, BEAT, FLOWER, MIGRATION = (
    f"shop-{part}" for part in ("worker-default", "web", "beat", "flower", "migrate")
)


@pytest.fixture(scope="module")
def pods(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pods]:
    stack = record(lambda: runpy.run_path(str(EXAMPLE / "stacks" / "__main__.py")), CONFIG)
    with running_pods(stack, EXAMPLE, tmp_path_factory.mktemp("django")) as pods:
        pods.start(MIGRATION)
        assert pods.finish(MIGRATION) == 0, pods.log(MIGRATION)
        for name in (WORKER, WEB, BEAT, FLOWER):
            pods.start(name)
            pods.wait_until_ready(name)
        yield pods


def test_form_starts_task_and_page_shows_result(pods: Pods) -> None:
    with web_client(pods.url(WEB)) as http:
        assert wait_for_count(http, submit(http, 7)) == 7
    assert not re.findall(r".*(?:ERROR|Traceback).*", pods.log(WEB) + pods.log(WORKER))


def test_admin_page_loads_its_stylesheets(pods: Pods) -> None:
    with web_client(pods.url(WEB)) as http:
        paths = re.findall(r'href="(/static/[^"]+\.css)"', http.get("/admin/login/").text)
        assert {http.get(path).headers["Content-Type"] for path in paths} == {"text/css"}


def test_flower_exports_task_failures_and_durations(pods: Pods) -> None:
    call = ("celery", "call", "reports.tasks.count_words", '--args=["not a UUID"]')
    pods.podman("exec", pods.container(WORKER), *call)
    with web_client(pods.url(WEB)) as http:
        submit(http, 1)
    expected = (
        'flower_events_total{task="reports.tasks.count_words",type="task-failed"',
        'flower_task_runtime_seconds_bucket{le="3600.0",task="reports.tasks.count_words"',
    )
    url = f"http://{pods.container(FLOWER)}:{METRICS.number}/metrics"
    scrape = ("python", "-c", f"from urllib.request import urlopen; print(urlopen({url!r}).read().decode())")

    def has_both_metrics() -> bool:
        metrics = pods.podman("exec", pods.container(WEB), *scrape).stdout
        return all(series in metrics for series in expected)

    wait_for("both metrics", has_both_metrics)


def test_flower_serves_only_its_health_check_without_a_login(pods: Pods) -> None:
    login = ("admin", pods.secret("shop-flower-login-password")["password"])
    with httpx.Client(base_url=pods.url(FLOWER), trust_env=False) as flower:
        assert flower.get("/healthcheck").text == "OK"
        for path in ("/metrics", "/static/js/flower.js", "/tasks"):
            assert flower.get(path).status_code == flower.post(path).status_code == 401
            assert flower.get(path, auth=login).status_code == 200


def test_beat_uses_database_scheduler(pods: Pods) -> None:
    pods.wait_for_log(WORKER, r"delete_old_reports\S+ succeeded")
    assert "DatabaseScheduler" in pods.log(BEAT)


def test_migrations_match_the_models(pods: Pods) -> None:
    checked = pods.podman("exec", pods.container(WEB), "python", "manage.py", "makemigrations", "--check", "reports")
    assert "No changes detected" in checked.stdout


def test_flower_requires_password_and_shows_workers_and_queues(pods: Pods) -> None:
    login = ("admin", pods.secret("shop-flower-login-password")["password"])
    with (
        httpx.Client(base_url=pods.url(FLOWER), timeout=30, trust_env=False) as flower,
        web_client(pods.url(WEB)) as http,
    ):
        assert flower.get("/").status_code == flower.get("/api/workers", auth=("admin", "")).status_code == 401
        wait_for("the worker", lambda: flower.get("/api/workers?refresh=1", auth=login).raise_for_status().json())

        def waiting() -> int:
            queues = flower.get("/api/queues/length", auth=login).raise_for_status().json()["active_queues"]
            return sum(queue.get("messages", 0) for queue in queues if queue["name"] == "celery")

        pods.podman("stop", "--time=120", pods.container(WORKER))
        reports = [submit(http, words) for words in (1, 2, 3)]
        wait_for("three tasks to wait", lambda: waiting() >= 3, 120, every_seconds=1)
        pods.start(WORKER)
        assert [wait_for_count(http, report) for report in reports] == [1, 2, 3]
