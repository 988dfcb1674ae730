"""Fixtures shared by the container and cluster tests. Each folder provides its own clients."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.common.clients import ROOT, Model


@pytest.fixture
def model(model_client: Model) -> Iterator[Model]:
    """Makes the model fast, so that tests wait only for what they test. Restores its usual latency afterwards."""
    with model_client.set(vision_seconds=0.6, answer_seconds=0.6, fault=None):
        yield model_client


@pytest.fixture(scope="session")
def photos() -> list[Path]:
    found = sorted((ROOT / "tests" / "data").glob("*.jpg"))
    assert found, "the good photos are missing, see tests/data/draw.py"
    return found


@pytest.fixture
def photo(photos: list[Path]) -> Path:
    return photos[0]
