"""Tests which brokers get the timer that refreshes dead-letter routes. Container and cluster tests run it."""

from eco2 import Cluster, RabbitMQ

from infra.library.rabbitmq.route_refresh import TESTED_SERIES, build_timer_variables
from lab.builder.images import DEFAULT_SERIES, TESTING_SERIES
from tests.common.recording import Recording, record


def read_broker_variables(stack: Recording) -> dict[str, str]:
    [broker] = stack.of_kind("RabbitmqCluster")
    [container] = broker.spec["override"]["statefulSet"]["spec"]["template"]["spec"]["containers"]
    return {variable["name"]: variable["value"] for variable in container.get("env", ())}


def test_only_a_stack_with_several_brokers_has_the_timer(dev: Recording, prod: Recording) -> None:
    assert read_broker_variables(dev) == {}
    assert read_broker_variables(prod) == build_timer_variables()


def test_component_with_several_brokers_has_the_timer() -> None:
    stack = record(lambda: RabbitMQ("mq", cluster=Cluster(), replicas=3, install_operators=False))
    assert read_broker_variables(stack) == build_timer_variables()


def test_lab_can_run_every_series_that_gets_the_timer() -> None:
    assert set(TESTED_SERIES) == {DEFAULT_SERIES, *TESTING_SERIES}
