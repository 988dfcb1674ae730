"""Runs the timer that refreshes dead-letter routes on one broker. tests/cluster provokes the real race."""

from collections.abc import Iterator

import pytest

from infra import Queue, Vhost
from infra.library.rabbitmq._route_refresh import build_env_config
from tests.common.clients import wait_for
from tests.containers.lone_broker import LoneBroker, run_lone_broker
from tests.containers.vhosts import MISSING_ROUTE, build_outdating_program, open_vhost, take

ENV_CONFIG = build_env_config("rabbitmq")


@pytest.fixture(scope="module")
def lone_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LoneBroker]:
    with run_lone_broker(tmp_path_factory.mktemp("broker"), env_config=ENV_CONFIG) as running:
        yield running


def assert_missed_route_heals(broker: LoneBroker) -> None:
    with open_vhost(broker.http, broker.amqp_port) as vhost:
        vhost.deploy(lambda mq: Vhost("shop", broker=mq, queues=[Queue(name="invoices", retry_after="1s")]))
        program = build_outdating_program(vhost.vhost, "retry.invoices", MISSING_ROUTE)
        wait_for("a worker without a route", lambda: "exchange,undefined}" in broker.rabbitmqctl("eval", program))
        vhost.publish("retry.invoices", "order.paid", "42")
        assert take(vhost, "invoices")["payload"] == "42"
        assert not vhost.messages("invoices")


def test_timer_heals_a_missed_route(lone_broker: LoneBroker) -> None:
    assert_missed_route_heals(lone_broker)


@pytest.mark.long
def test_timer_survives_a_stopped_application(lone_broker: LoneBroker) -> None:
    lone_broker.rabbitmqctl("stop_app")
    lone_broker.rabbitmqctl("eval", "timer:sleep(timer:seconds(11)).")
    lone_broker.rabbitmqctl("start_app")
    assert_missed_route_heals(lone_broker)


@pytest.mark.long
def test_broker_boots_without_the_modules_that_the_timer_calls(tmp_path) -> None:
    with run_lone_broker(tmp_path, env_config=ENV_CONFIG.replace("rabbit_", "renamed_")) as broker:
        assert broker.rabbitmqctl("eval", "rabbit:is_serving().").strip() == "true"
