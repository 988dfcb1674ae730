"""Tests the numbers of messages that `eco2 deploy` reports, on a real broker."""

import json
from collections.abc import Iterator
from types import SimpleNamespace

import amqp
import pytest
from eco2 import Queue, Vhost
from kombu import Connection, Exchange
from kombu import Queue as CeleryQueue
from kombu.transport import native_delayed_delivery as delays

from eco2._cli.release.deleted_messages import DeletedMessages, count_deleted_messages
from eco2._engine.events import Events, Step
from eco2._engine.kubectl import ClusterClient
from tests.common.clients import wait_for
from tests.containers.support.application import Application
from tests.containers.support.vhosts import LiveVhost, open_vhost

POD = {
    "metadata": {
        "namespace": "mq",
        "name": "mq-server-0",
        "labels": {"app.kubernetes.io/name": "mq", "app.kubernetes.io/component": "rabbitmq"},
    },
    "status": {"conditions": [{"type": "Ready", "status": "True"}]},
}


class Shop(ClusterClient):
    """Runs `kubectl exec` in the broker's container."""

    def __init__(self, application: Application, vhost: LiveVhost, connection: Connection) -> None:
        super().__init__()
        self._application = application
        self.vhost = vhost
        self.connection = connection
        self.channel = connection.channel()

    def run(self, *arguments: str) -> str:
        if arguments[0] == "exec":
            return self._application.exec("rabbitmq", *arguments[arguments.index("--") + 1 :]).stdout
        return json.dumps({"items": [POD]})

    def deploy(self, *queues: Queue) -> None:
        self.vhost.deploy(lambda mq: Vhost("shop", broker=mq, vhost=self.vhost.vhost, queues=queues))

    def publish(self, exchange: str, count: int = 1, key: str = "") -> None:
        for _ in range(count):
            self.channel.basic_publish_confirm(amqp.Message("42"), exchange, key)

    def describe_deletion(self, kind: str, *names: str) -> list[str]:
        return self.count_deletion(kind, *names).lines

    def count_deletion(self, kind: str, *names: str) -> DeletedMessages:
        location = {"vhost": self.vhost.vhost, "rabbitmqClusterReference": {"name": "mq"}}
        resources = [
            {
                "urn": name,
                "type": f"kubernetes:rabbitmq.com/v1beta1:{kind}",
                "inputs": {"metadata": {"namespace": "mq", "name": name}, "spec": {"name": name, **location}},
            }
            for name in names
        ]
        steps = {item["urn"]: Step(operation="delete", urn=item["urn"], type=item["type"]) for item in resources}
        stack = SimpleNamespace(resources=resources, clusters=SimpleNamespace(of_provider=lambda _: self))
        return count_deleted_messages(stack, Events(steps=steps))


@pytest.fixture
def shop(application: Application) -> Iterator[Shop]:
    port = application.port("rabbitmq", 5672)
    login = application.amqp()
    with (
        open_vhost(application.broker.http, port) as vhost,
        Connection("127.0.0.1", login.userid, login.password, vhost.vhost, port) as connection,
    ):
        yield Shop(application, vhost, connection)


def test_count_includes_new_unacknowledged_and_dead_messages(shop: Shop) -> None:
    shop.deploy(
        Queue(name="invoices", retry_after="1h", dead_letter_policy={"max-length": 0}),
        Queue(name="mails", type="classic", retry_after="1h"),
        Queue(name="log", type="stream"),
    )
    shop.publish("dlq.invoices")
    shop.publish("retry.mails")
    shop.publish("to.mails", 2)
    shop.channel.basic_get("mails")
    shop.publish("to.invoices", 5)
    shop.channel.basic_reject(shop.channel.basic_get("invoices").delivery_tag, requeue=False)
    shop.channel.basic_get("invoices")
    assert shop.describe_deletion("Queue", "invoices", "dlq.invoices", "retry.invoices", "log", "gone") == [
        f"Messages that would be deleted from the vhost {shop.vhost.vhost} of the broker mq/mq:",
        "  dlq.invoices: 1 (1 ready)",
        "  gone: the broker has no such queue",
        "  invoices: 5 (3 ready, 1 unacknowledged, 1 delayed or held as dead letters)",
        "  log: cannot tell. RabbitMQ has no exact count for a stream.",
        "  retry.invoices: 0",
    ]
    whole_vhost = shop.describe_deletion("Vhost", shop.vhost.vhost)
    assert whole_vhost[-3:] == [
        "  mails: 2 (1 ready, 1 unacknowledged)",
        "  retry.mails: 1 (1 ready)",
        "  all other queues: 0",
    ]
    assert f"  retry.mails in the vhost {shop.vhost.vhost}: 1 (1 ready)" in shop.describe_deletion(
        "RabbitmqCluster", "mq"
    )


def test_tasks_in_celerys_delay_queues_are_reported(shop: Shop) -> None:
    delays.declare_native_delayed_delivery_exchanges_and_queues(shop.connection, "quorum")
    reports = CeleryQueue("reports", Exchange("celery.tasks", type="topic"), "reports")
    reports(shop.channel).declare()
    delays.bind_queue_to_native_delayed_delivery_exchange(shop.connection, reports)
    assert not shop.count_deletion("Queue", "reports").may_exist
    shop.publish("celery_delayed_27", 3, delays.calculate_routing_key(3600, "reports"))
    assert shop.count_deletion("Queue", "reports").may_exist
    assert shop.describe_deletion("Queue", "reports")[1:] == [
        "  reports: 0",
        "  These shared delay queues stay, but their messages may be for a deleted queue:",
        "    celery_delayed_11: 3 (3 ready)",
    ]


def test_queue_without_a_leader_is_not_counted_as_empty(shop: Shop) -> None:
    shop.deploy(Queue(name="invoices"))
    shop.publish("to.invoices")
    program = (
        f'{{ok, Queue}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"{shop.vhost.vhost}">>, queue, <<"invoices">>)), '
        "ra:{}(quorum_queues, amqqueue:get_pid(Queue))."
    )
    shop.run("exec", "--", "rabbitmqctl", "eval", program.replace("{}", "stop_server"))
    assert shop.describe_deletion("Queue", "invoices")[1:] == ["  invoices: cannot tell. The queue does not answer."]
    shop.run("exec", "--", "rabbitmqctl", "eval", program.replace("{}", "restart_server"))
    wait_for("the count", lambda: shop.describe_deletion("Queue", "invoices")[1:] == ["  invoices: 1 (1 ready)"])
