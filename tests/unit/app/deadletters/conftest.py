"""Provides sample dead letters and in-memory queues for them."""

from typing import Any

import pytest

from tests.common.app.dead_letters import FakeBroker


@pytest.fixture
def broker() -> Any:
    return FakeBroker()
