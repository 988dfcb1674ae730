"""The installed package runs an ordinary Celery project in the lab, as in docs/how-to/celery.md."""

import json
import math
import re
from collections.abc import Iterator
from contextlib import contextmanager

import httpx
import pytest
import yaml

from lab.clients.brokers import run_rabbitmqctl
from lab.clients.processes import find_processes, kill_in, kill_processes
from tests.certificates import Authority
from tests.cluster.clients import Stack, keep_library_settings
from tests.cluster.monitoring import Prometheus
from tests.cluster.shop import Shop, assert_each_feature_works
from tests.common.clients import wait_for
from tests.common.package import UvTool, build_wheel

pytestmark = pytest.mark.long

INSPECT = "eco2 exec --stack dev --process worker-default -- celery inspect ping"
LAUNCHED = "kubectl -n shop exec deploy/shop-worker-default -- python /etc/eco2-celery inspect ping"
REPORTS, REPORT_SECONDS = 4, 15
"""Twice the single worker's concurrency, and long enough that the tasks are running when a fault occurs."""
DELAYED = 5
COUNTDOWN_SECONDS = 25
RESULT_SECONDS = 240

NEIGHBOURS = '''
"""A second stack: an app on the first stack's broker, and one on a broker with TLS. It installs no operator."""

from pathlib import Path

import pulumi
from eco2 import CeleryApp, RabbitMQ, RedisResults, Worker, cluster_from_config
from pulumi_kubernetes.core.v1 import Namespace, Pod, Secret

cluster = cluster_from_config()
shared = RabbitMQ.existing("mq", namespace="mq", cluster=cluster, network_policies=True)
authority = Path("ca.crt").read_text()
secure = RabbitMQ("secure", cluster=cluster, install_operators=False, tls_secret="tls", tls_ca=authority)
Secret(
    "tls",
    metadata={"name": "tls", "namespace": "secure"},
    type="kubernetes.io/tls",
    string_data={name: Path(name).read_text() for name in ("tls.crt", "tls.key")},
    opts=pulumi.ResourceOptions(depends_on=list(secure.namespaces)),
)
image = pulumi.Config().require("image")
web = Namespace("web", metadata={"name": "web"})
for name, broker in {"stock": shared, "vault": secure}.items():
    app = CeleryApp(
        name,
        broker=broker,
        image=image,
        app="app.tasks:app",
        workers={"default": Worker(queues=["celery", "reports"], cpu="50m")},
        results=RedisResults(),
    )
    publisher = app.publisher("web", namespace="web", opts=pulumi.ResourceOptions(depends_on=[web]))
    container = {"name": "web", "image": image, "command": ["sleep", "infinity"]}
    Pod(
        name,
        metadata={"name": name, "namespace": "web"},
        spec={
            "containers": [{**container, "env_from": [{"secret_ref": {"name": publisher.secret_name}}]}],
            "termination_grace_period_seconds": 1,
        },
        opts=pulumi.ResourceOptions(depends_on=list(publisher.needs)),
    )
'''


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    """Deploys the example in a new lab, which replaces the lab of the other tests."""
    base_dir = tmp_path_factory.mktemp("package")
    shop = Shop(UvTool(base_dir, build_wheel(base_dir)))
    shop.package.run_shell("eco2 lab down")
    shop.package.run_shell("eco2 init shop --example celery")
    try:
        shop.up()
        yield shop
    finally:
        shop.package.run_shell("eco2 lab down")


def test_commands_printed_by_up_exercise_celery_features(shop: Shop) -> None:
    assert_each_feature_works(shop.run_shell(shop.output.rpartition("Try it:\n")[2]))


@pytest.mark.parametrize("command", [INSPECT, LAUNCHED], ids=["celery", "launcher"])
def test_every_worker_answers_celery_inspect(shop: Shop, command: str) -> None:
    output = shop.run_shell(f'eval "$(eco2 lab env)" && {command} --timeout=3')
    names = [pod["metadata"]["name"] for part in ("default", "reports") for pod in shop.workers(part)]
    assert len(names) == 3
    assert all(f"celery@{name}: OK" in output for name in names), output


def test_dead_letter_is_listed_shown_and_retried(shop: Shop) -> None:
    """The task expires while four other tasks occupy the two workers."""
    assert shop.run_shell("eco2 dead-letters list") == ""
    busy = "[report.apply_async([5], queue='celery').id for _ in range(4)]"
    *_, expired = shop.value(f"{busy} + [add.apply_async((20, 22), expires=1).id]")
    wait_for("the dead letter", lambda: expired in shop.run_shell("eco2 dead-letters list"))
    assert json.loads(shop.run_shell("eco2 dead-letters show --queue celery"))["body"][0] == [20, 22]
    assert "Would send again: 1." in shop.run_shell("eco2 dead-letters retry --queue celery")
    assert "Sent again: 1." in shop.run_shell("eco2 dead-letters retry --queue celery --yes")
    wait_for("its result", lambda: shop.value(f"{{'is': str(app.AsyncResult('{expired}').result)}}") == {"is": "42"})
    assert shop.run_shell("eco2 dead-letters list") == ""


def test_documented_log_of_the_second_worker_names_its_queue(shop: Shop) -> None:
    assert "reports" in shop.shell("bash", "-c", "kubectl -n shop logs deployment/shop-worker-reports").stdout


def test_workers_run_beat_tasks(shop: Shop) -> None:
    def ticks() -> int:
        return sum(len(re.findall(r"app\.tasks\.tick\S+ succeeded", shop.log(pod))) for pod in shop.workers("default"))

    wait_for("two ticks", lambda: ticks() >= 2, every_seconds=2)


def test_nodes_have_no_unused_images(shop: Shop) -> None:
    images = [image for node in shop.shell.get("nodes")["items"] for image in node["status"]["images"]]
    names = {name for image in images for name in re.findall(r"eco2/([\w-]+)", " ".join(image["names"]))}
    assert "rabbitmq" in names
    assert not names & {"app", "envoy", "model", "postgres", "prometheus"}


def test_second_up_changes_nothing(shop: Shop) -> None:
    shop.edit("stacks/__main__.py", lambda text: f"{text}# The image has nothing of this file.\n")
    shop.up()
    assert re.search(r"Resources:\n +\d+ unchanged\n", shop.output), shop.output


@contextmanager
def assert_no_task_lost(shop: Shop) -> Iterator[list[str]]:
    """Yields report IDs while tasks are running, queued and scheduled. Afterwards, asserts that none was lost."""
    reports = f"[report.delay({REPORT_SECONDS}).id for _ in range({REPORTS})]"
    delayed = f"[add.apply_async((n, 0), countdown={COUNTDOWN_SECONDS}).id for n in range({DELAYED})]"
    ids = list(shop.value(f"{delayed} + {reports}"))
    [worker] = shop.workers("reports")
    wait_for("a report to run", lambda: f"[{ids[DELAYED]}] received" in shop.log(worker))
    assert f"[{ids[DELAYED]}] succeeded" not in shop.log(worker), "the delayed task ran before the fault was injected"
    yield ids[DELAYED:]
    results = shop.value(f"[app.AsyncResult(one).get({RESULT_SECONDS}) for one in {ids}]")
    assert list(results) == [*range(DELAYED), *[REPORT_SECONDS] * REPORTS]


def test_no_task_is_lost_when_a_worker_is_killed(shop: Shop) -> None:
    def restarts() -> int:
        return sum(pod["status"]["containerStatuses"][0]["restartCount"] for pod in shop.workers("reports"))

    before = restarts()
    with assert_no_task_lost(shop):
        kill_in(shop.workers("reports"), "python")
    assert restarts() == before + 1


def test_no_task_is_lost_when_pool_processes_are_killed(shop: Shop) -> None:
    [worker] = shop.workers("reports")
    with assert_no_task_lost(shop):
        _init, _worker, *pool = find_processes("python", worker["metadata"]["uid"])
        kill_processes(pool)
        wait_for("the worker to miss them", lambda: "SIGKILL" in shop.log(worker))


def test_no_task_is_lost_when_the_pods_are_replaced(shop: Shop) -> None:
    [worker] = shop.workers("reports")
    with assert_no_task_lost(shop) as reports:
        shop.shell.kubectl("delete", "pod", "-n=shop", worker["metadata"]["name"], "--wait=false")
        last_words = shop.shell.kubectl("logs", "-n=shop", worker["metadata"]["name"], "--follow")
        shop.shell.kubectl("rollout", "restart", "deployment", "-n=shop")
        shop.shell.kubectl("rollout", "status", "deployment", "-n=shop")
    assert f"[{reports[0]}] succeeded" in last_words, "the stopping worker did not finish its running task"


@pytest.mark.parametrize("how", ["stopped", "killed"])
def test_no_task_is_lost_when_the_broker_restarts(shop: Shop, how: str) -> None:
    with assert_no_task_lost(shop):
        if how == "killed":
            kill_in(shop.brokers(), "beam.smp")
        else:
            shop.shell.kubectl("delete", "pod", "-n=mq", "mq-server-0")
    assert_each_feature_works(shop.python("-m", "app.demo"))


def test_up_rebuilds_changed_source_without_losing_tasks(shop: Shop) -> None:
    early = shop.value("{'id': app.send_task('app.tasks.twice', [4]).id}")["id"]
    wait_for("the dead letter", lambda: early in shop.run_shell("eco2 dead-letters list"))
    shop.edit("app/tasks.py", lambda text: f"{text}\n\n@app.task\ndef twice(x):\n    return 2 * x\n")
    with assert_no_task_lost(shop):
        shop.up()
    shop.run_shell("eco2 dead-letters retry --queue celery --yes")
    wait_for("its result", lambda: shop.value(f"{{'is': str(app.AsyncResult('{early}').result)}}") == {"is": "8"})
    assert early not in shop.run_shell("eco2 dead-letters list")


@pytest.fixture(scope="module")
def prometheus(shop: Shop) -> Iterator[Prometheus]:
    """Adds Prometheus to the program."""
    watched = '= Monitoring("monitoring", cluster=cluster_from_config()).cluster'
    shop.edit("stacks/__main__.py", lambda text: text.replace("= cluster_from_config()", watched))
    shop.edit("stacks/__main__.py", lambda text: text.replace("from eco2 import ", "from eco2 import Monitoring, "))
    shop.up()
    with httpx.Client(base_url=f"http://{shop.shell.get_cluster_ip('monitoring', 'prometheus')}:9090") as http:
        yield Prometheus(http)


def assert_targets_up(prometheus: Prometheus, app: str) -> None:
    for query in (
        f'rabbitmq_detailed_queue_consumers{{vhost="{app}",queue="reports"}} > 0',
        f'rabbitmq_detailed_queue_messages_acked_total{{vhost="{app}",queue="celery"}} > 0',
        f'redis_up{{namespace="{app}"}} == 1',
    ):
        wait_for(query, lambda query=query: prometheus.values(query), 180, every_seconds=2)
    wait_for("every target to answer", lambda: {target["health"] for target in prometheus.targets()} == {"up"})


def test_metrics_are_scraped_and_no_alert_fires(shop: Shop, prometheus: Prometheus) -> None:
    assert_targets_up(prometheus, "shop")
    jobs = sorted(target["labels"]["job"] for target in prometheus.targets())
    assert jobs == ["mq/mq/brokers", "shop/shop/queues", "shop/shop/results"]
    wait_for("every rule to be evaluated", lambda: {rule["health"] for rule in prometheus.rules()} == {"ok"}, 120)
    assert {"CeleryQueueMissing", "CeleryResultsDown"} <= {rule["name"] for rule in prometheus.rules()}
    wait_for("no alert", lambda: not prometheus.alerts(), 120, every_seconds=2)


def test_every_dashboard_query_has_data(shop: Shop, prometheus: Prometheus) -> None:
    maps = shop.shell.get("configmaps", selector="grafana_dashboard=1")["items"]
    assert {config_map["metadata"]["namespace"] for config_map in maps} == {"mq", "shop"}
    panels = [
        panel for config_map in maps for text in config_map["data"].values() for panel in json.loads(text)["panels"]
    ]
    for query in {target["expr"] for panel in panels for target in panel["targets"]}:
        wait_for(query, lambda query=query: not all(map(math.isnan, prometheus.values(query))), 90, every_seconds=2)


@pytest.fixture(scope="module")
def second_stack(shop: Shop, prometheus: Prometheus, tmp_path_factory: pytest.TempPathFactory) -> Stack:
    """Deploys a second project to the same cluster, with the lab's settings and the shop's image."""
    allowed = 'RabbitMQ("mq", allowed_namespaces=["shop", "stock"],'
    shop.edit("stacks/__main__.py", lambda text: text.replace('RabbitMQ("mq",', allowed))
    shop.up()
    folder = tmp_path_factory.mktemp("neighbours")
    authority = Authority.create(folder / "ca")
    server = authority.issue("secure.secure.svc")
    for name, file in {"ca.crt": authority.certificate, "tls.crt": server.certificate, "tls.key": server.key}.items():
        (folder / name).write_bytes(file.read_bytes())
    (folder / "__main__.py").write_text(NEIGHBOURS)
    (folder / "Pulumi.yaml").write_text("name: neighbours\nruntime: python\n")
    settings = yaml.safe_load((shop.folder / ".lab" / "Pulumi.dev.yaml").read_text())
    settings["config"] |= {
        "neighbours:image": settings["config"]["shop:image"],
        "eco2:prometheusNamespace": "monitoring",
    }
    stack = Stack(shop.shell, "dev", folder / "Pulumi.dev.yaml", folder)
    stack.config_file.write_text(yaml.safe_dump(settings))
    keep_library_settings(stack.config_file)
    shop.shell("pulumi", "stack", "init", "dev", cwd=folder)
    stack.update()
    return stack


@pytest.mark.usefixtures("second_stack")
@pytest.mark.parametrize("app", ["stock", "vault"], ids=["the first stack's broker", "a broker with TLS"])
def test_app_in_second_stack_runs_and_exports_metrics(shop: Shop, prometheus: Prometheus, app: str) -> None:
    """The tasks come from a publisher in another namespace."""
    assert_each_feature_works(shop.shell.kubectl("exec", "-n=web", app, "--", "python", "-m", "app.demo"))
    assert_targets_up(prometheus, app)


@pytest.mark.usefixtures("second_stack")
def test_tls_broker_has_only_encrypted_connections(shop: Shop) -> None:
    encrypted = run_rabbitmqctl(shop.shell, "list_connections", "ssl", pod="secure/secure-server-0")
    assert set(encrypted.split()) == {"true"}


def test_second_stack_is_stable_and_leaves_first_unchanged(shop: Shop, second_stack: Stack) -> None:
    second_stack.pulumi("preview", "--expect-no-changes")
    second_stack.destroy()
    vhosts = run_rabbitmqctl(shop.shell, "list_vhosts", pod="mq/mq-server-0")
    assert set(vhosts.split()) - {"/"} == {"shop"}
    assert_each_feature_works(shop.python("-m", "app.demo"))
