"""Provides the fixtures that container and cluster tests share."""

import gc
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

from lab.builder.images import BROKER_BY_SERIES, SERIES_VARIABLE
from tests.common.clients import ROOT, ModelControl

# On a busy machine, the time of an example says nothing about the code.
settings.register_profile("untimed", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("untimed")


pytest.register_assert_rewrite("tests.common.app", "tests.common.cli", "tests.common.infra", "tests.common.policies")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rabbitmq", choices=BROKER_BY_SERIES, help="the RabbitMQ series of container and cluster tests")


def pytest_configure(config: pytest.Config) -> None:
    """Passes the series on in the environment, because many tests start their brokers through a command."""
    if series := config.getoption("--rabbitmq"):
        os.environ[SERIES_VARIABLE] = series


def pytest_sessionfinish() -> None:
    """Collects garbage before pytest does, because xdist interrupts a worker that takes five seconds to exit."""
    gc.collect()
    gc.freeze()


@pytest.fixture
def model(model_client: ModelControl) -> Iterator[ModelControl]:
    """Makes the model fast, so that tests wait only for what they test. Restores its usual latency afterwards."""
    with model_client.set(vision_seconds=0.6, answer_seconds=0.6, fault=None):
        yield model_client


@pytest.fixture(scope="session")
def photos() -> list[Path]:
    photos = sorted((ROOT / "tests" / "data").glob("*.jpg"))
    assert photos, "the sample photos are missing; see tests/data/draw.py"
    return photos


@pytest.fixture
def photo(photos: list[Path]) -> Path:
    return photos[0]
