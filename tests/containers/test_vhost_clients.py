"""Runs the consumers of docs/reference/clients.md as printed. tests/data/clients has the projects around them."""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import httpx
import pytest
from eco2 import Exchange, Queue, Vhost
from prometheus_client.parser import text_string_to_metric_families

from tests.common.clients import ROOT, wait_for
from tests.containers.support.lone_broker import LoneBroker, run_lone_broker
from tests.containers.support.vhosts import LiveVhost, open_vhost, take

pytestmark = pytest.mark.long

PAGE = (ROOT / "docs" / "reference" / "clients.md").read_text()
PROGRAM, PROPERTIES, JAVA, TYPESCRIPT, PYTHON = re.findall(r"(?ms)^```\w+\n(.*?)^```$", PAGE)
[NEST_OPTIONS, NEST_PERMISSION] = re.search(r"(?s)With the options `(.+?)`.+?then needs `(.+?)`", PAGE).groups()
ORDERS = ("failing", "first", "second")


class Consumer(NamedTuple):
    project: str
    files: Mapping[str, str]
    build: Sequence[str]
    start: str
    program: str = PROGRAM


INTERPRETER = shlex.quote(sys.executable)
NESTJS = Consumer(
    "nestjs",
    {"main.ts": TYPESCRIPT},
    ["npm install --ignore-scripts --no-audit", "node_modules/.bin/tsc"],
    "node main.js",
)
CONSUMERS = {
    "spring": Consumer(
        "spring",
        {"application.properties": PROPERTIES, "src/main/java/example/Invoicer.java": JAVA},
        ["mvn --batch-mode --quiet compile dependency:copy-dependencies"],
        "java -cp target/classes:target/dependency/* example.Invoices",
    ),
    "nestjs": NESTJS,
    "nestjs-exchange": NESTJS._replace(
        files={"main.ts": TYPESCRIPT.replace("noAssert", f"{NEST_OPTIONS}, noAssert")},
        program=PROGRAM.replace("consumes=", f"{NEST_PERMISSION}, consumes="),
    ),
    "aio-pika": Consumer(
        "aio-pika",
        {"main.py": PYTHON},
        [f"{INTERPRETER} -m pip install --quiet --no-compile --target . --requirement requirements.txt"],
        f"{INTERPRETER} -u main.py",
    ),
}


@pytest.fixture(scope="module")
def lone_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LoneBroker]:
    with run_lone_broker(tmp_path_factory.mktemp("broker")) as running:
        yield running


@pytest.fixture
def vhost(lone_broker: LoneBroker) -> Iterator[LiveVhost]:
    with open_vhost(lone_broker.http, lone_broker.amqp_port) as opened:
        yield opened


def build_consumer(consumer: Consumer, folder: Path) -> None:
    if not shutil.which(tool := shlex.split(consumer.build[0])[0]):
        pytest.skip(f"{tool} is not installed")
    shutil.copytree(ROOT / "tests" / "data" / "clients" / consumer.project, folder, dirs_exist_ok=True)
    for name, text in consumer.files.items():
        (folder / name).write_text(text)
    for command in consumer.build:
        subprocess.run(shlex.split(command), cwd=folder, check=True, timeout=600)


@contextmanager
def run_consumer(consumer: Consumer, folder: Path, url: str) -> Iterator[Path]:
    """Provides the consumer's log."""
    log = folder / "consumer.log"
    environment = os.environ | {"RABBITMQ_URL": url}
    with log.open("w") as output:
        process = subprocess.Popen(shlex.split(consumer.start), cwd=folder, env=environment, stdout=output)
    try:
        yield log
    finally:
        process.kill()
        process.wait()
        sys.stdout.write(log.read_text())


def read_attempts(log: Path, order: str) -> list[int]:
    """Returns the times, in milliseconds, at which the handler got the order."""
    return [int(time) for time in re.findall(rf"(?m)^attempt (\d+) .*{order}", log.read_text())]


@pytest.mark.parametrize("consumer", CONSUMERS.values(), ids=CONSUMERS)
def test_consumer_retries_a_failing_message_and_handles_the_others(
    vhost: LiveVhost, consumer: Consumer, tmp_path: Path
) -> None:
    build_consumer(consumer, tmp_path)
    program = consumer.program if vhost.can_delay else consumer.program.replace(', redelivery_delay="2s"', "")
    vhost.deploy(lambda broker: exec(program, {"broker": broker, "Vhost": Vhost, "Exchange": Exchange, "Queue": Queue}))
    for order in ORDERS:
        vhost.publish("events", "order.paid", json.dumps({"pattern": "order.paid", "data": order}))

    with run_consumer(consumer, tmp_path, vhost.urls["invoicer"]) as log:
        wait_for("the last order is handled", lambda: read_attempts(log, ORDERS[-1]), 240)
        dead_letter = take(vhost, "dlq.invoices")
        path = f"/api/queues/{vhost.vhost}/invoices"
        wait_for("all orders are acknowledged", lambda: vhost.http.get(path).json().get("messages") == 0)

    assert json.loads(dead_letter["payload"])["data"] == "failing"
    assert dead_letter["properties"]["headers"]["x-first-death-reason"] == "delivery_limit"
    assert vhost.messages("dlq.invoices") == []
    assert [len(read_attempts(log, order)) for order in ORDERS] == [3, 1, 1]
    if vhost.can_delay:
        first, second, third = read_attempts(log, "failing")
        assert second - first >= 2000
        assert third - second >= 4000
        assert read_attempts(log, ORDERS[-1])[0] < third


def test_alerts_use_metrics_that_include_delayed_messages(vhost: LiveVhost, lone_broker: LoneBroker) -> None:
    queues = [Queue(name="new", redelivery_delay="1h" if vhost.can_delay else ""), Queue(name="old", type="classic")]
    stack = vhost.deploy(lambda broker: Vhost("shop", broker=broker, vhost=vhost.vhost, queues=queues), "metrics")
    for queue in queues:
        vhost.publish(f"to.{queue.name}", "", "12345")
        take(vhost, queue.name, "reject_requeue_true")
    [endpoint] = stack.one("ServiceMonitor", "shop-vhost", "mq").spec["endpoints"]
    values = {"messages": 1, "messages_unacked": 0, "messages_bytes": 1, "messages_unacked_bytes": 0, "consumers": 0}
    values |= {"messages_ready": 1, "messages_ready_bytes": 1}
    rules = stack.one("PrometheusRule", "shop-rabbitmq-vhost", "mq")
    assert set(re.findall(r"rabbitmq_detailed_queue_(\w+)", json.dumps(rules.spec))) == {
        *values,
        "messages_acked_total",
    }
    expected = {(queue.name, metric): value for queue in queues for metric, value in values.items()}
    expected |= {(f"dlq.{queue.name}", metric): 0 for queue in queues for metric in values}
    # A delayed message is not ready, but its bytes are. The alert on held dead letters relies on this difference.
    if vhost.can_delay:
        expected["new", "messages_ready"] = 0
    url = f"http://127.0.0.1:{lone_broker.metrics_port}{endpoint['path']}"

    def scrape() -> dict[tuple[str, str], float]:
        """Caps each value at 1, because the series count a message's bytes differently."""
        families = text_string_to_metric_families(httpx.get(url, params=endpoint["params"], timeout=30).text)
        return {
            (sample.labels["queue"], metric): min(sample.value, 1)
            for family in families
            for sample in family.samples
            if (metric := sample.name.removeprefix("rabbitmq_detailed_queue_")) in values
        }

    with suppress(AssertionError):  # The comparison below shows the difference.
        wait_for("the broker reports the messages", lambda: scrape() == expected, every_seconds=2)
    assert scrape() == expected
