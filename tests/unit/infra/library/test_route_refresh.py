"""Tests which brokers get the timer that refreshes dead-letter routes. Container and cluster tests run it."""

import shlex
from dataclasses import replace

import pulumi
import pytest

from infra import Cluster, RabbitMQ
from infra.library.rabbitmq._route_refresh import TESTED_SERIES, build_env_config
from infra.library.rabbitmq._versions import NEWEST_IMAGE
from lab.builder.images import BROKER_BY_SERIES
from tests.unit.conftest import Recording, record


def read_env_config(stack: Recording) -> str | None:
    [broker] = stack.of_kind("RabbitmqCluster")
    return broker.spec["rabbitmq"].get("envConfig")


def test_only_a_stack_with_several_brokers_has_the_timer(dev: Recording, prod: Recording) -> None:
    assert read_env_config(dev) is None
    assert "lookup_topology" in read_env_config(prod)


@pytest.mark.parametrize(
    ("image", "has_timer"),
    [
        (f"mirror.example:5000/{NEWEST_IMAGE}@sha256:{'a' * 64}", True),
        ("rabbitmq:4.2-management", True),
        ("rabbitmq:4.1.3", False),
        ("rabbitmq:4.4.1", False),
        (f"rabbitmq@sha256:{'a' * 64}", True),
    ],
)
def test_component_has_the_timer_unless_its_tag_is_untested(image: str, has_timer: bool) -> None:
    def program() -> None:
        cluster = Cluster(images=replace(Cluster().images, rabbitmq=pulumi.Output.from_input(image)))
        RabbitMQ("mq", cluster=cluster, replicas=3, install_operators=False)

    assert (read_env_config(record(program)) is not None) == has_timer


def test_lab_can_run_every_series_that_gets_the_timer() -> None:
    assert {f"{major}.{minor}" for major, minor in TESTED_SERIES} == set(BROKER_BY_SERIES)


def test_start_script_passes_the_timer_as_one_unchanged_argument() -> None:
    [assignment] = shlex.split(build_env_config(NEWEST_IMAGE))
    flag, expression = assignment.removeprefix("SERVER_ADDITIONAL_ERL_ARGS=").split()
    assert flag == "-eval"
    assert f"'{flag} {expression}'" in build_env_config(NEWEST_IMAGE)
