"""Orders the files of parallel runs, and provides the fixtures that container and cluster tests share."""

import os
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.builder.images import BROKER_BY_SERIES, SERIES_VARIABLE
from tests.common.clients import ROOT, ModelControl

SLOW_FILES = (
    "unit/infra/test_upgrades.py",
    "unit/test_releases.py",
    "unit/app/test_imports.py",
    # These start their own applications.
    "containers/test_docker.py",
    "containers/test_manual.py",
    "containers/test_package.py",
    # These mostly compute, so the load of the files above does not disturb them.
    "containers/test_builtin_model.py",
    "containers/test_sbom.py",
    "containers/test_openapi.py",
    "containers/test_celery_settings.py",
    # These wait for restarts and timeouts.
    "containers/test_gateway.py",
    "containers/test_crashes.py",
    "containers/test_outages.py",
    "containers/test_redis_failover.py",
    "containers/test_redis.py",
)
"""A parallel run starts with these files, so that it does not end with only one process at work."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rabbitmq", choices=BROKER_BY_SERIES, help="the RabbitMQ series of container and cluster tests")


def pytest_configure(config: pytest.Config) -> None:
    """Passes the series on in the environment, because many tests start their brokers through a command."""
    if series := config.getoption("--rabbitmq"):
        os.environ[SERIES_VARIABLE] = series


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """In a parallel run, puts the slow files first, and then the files with the most tests."""
    if hasattr(config, "workerinput"):
        ranks = {ROOT / "tests" / file: rank for rank, file in enumerate(SLOW_FILES)}
        counts = Counter(item.path for item in items)
        items.sort(key=lambda item: (ranks.get(item.path, len(ranks)), -counts[item.path]))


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
