"""Runs the timer that refreshes dead-letter routes on one broker. tests/cluster provokes the real race."""

from collections.abc import Iterator

import pytest
from eco2 import Queue, Vhost

from infra.library.rabbitmq.route_refresh import build_timer_variables
from tests.common.clients import wait_for
from tests.containers.support.lone_broker import LoneBroker, run_lone_broker
from tests.containers.support.vhosts import MISSING_ROUTE, LiveVhost, build_outdating_program, open_vhost, take

VARIABLES = build_timer_variables()
PROGRAM = VARIABLES["ECO2_ROUTE_REFRESH"]


@pytest.fixture(scope="module")
def lone_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LoneBroker]:
    with run_lone_broker(tmp_path_factory.mktemp("broker"), **VARIABLES) as running:
        yield running


def retry_without_route(broker: LoneBroker, vhost: LiveVhost) -> None:
    vhost.deploy(lambda mq: Vhost("shop", broker=mq, queues=[Queue(name="invoices", retry_after="1s")]))
    program = build_outdating_program(vhost.vhost, "retry.invoices", MISSING_ROUTE)
    wait_for("a worker without a route", lambda: "undefined}" in broker.rabbitmqctl("eval", program))
    vhost.publish("retry.invoices", "order.paid", "42")


def assert_missed_route_heals(broker: LoneBroker) -> None:
    with open_vhost(broker.http, broker.amqp_port) as vhost:
        retry_without_route(broker, vhost)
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
@pytest.mark.parametrize(
    "program",
    [
        pytest.param(PROGRAM.replace("->", "=>"), id="syntax error"),
        pytest.param(PROGRAM.replace("_dlx_sup", "_renamed"), id="renamed supervisor"),
        pytest.param(PROGRAM.replace('"4.', '"9.'), id="untested series"),
    ],
)
def test_broker_runs_without_a_working_timer(program: str, tmp_path) -> None:
    with (
        run_lone_broker(tmp_path, **VARIABLES | {"ECO2_ROUTE_REFRESH": program}) as broker,
        open_vhost(broker.http, broker.amqp_port) as vhost,
    ):
        retry_without_route(broker, vhost)
        broker.rabbitmqctl("eval", "timer:sleep(timer:seconds(16)).")
        assert not vhost.messages("invoices")
