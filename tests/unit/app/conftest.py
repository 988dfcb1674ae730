"""Provides fakes for the app's dependencies: the model, the step store and the API's scan store."""

from collections.abc import Iterator, Mapping
from unittest.mock import patch

import pytest
from fastapi.testclient import TestClient

from app import tracing
from app.api.services import get_services
from app.celery import Application
from app.celery import app as celery_app
from app.messaging.publishing import Publisher
from app.settings import ApiSettings
from tests.common.app.fakes import (
    Api,
    Clock,
    SpanRecorder,
    create_app_with_fakes,
    environment,
)

__all__ = ["environment"]


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def celery(environment: Mapping[str, str]) -> Iterator[Application]:
    """Provides the Celery application with a new publisher. Tasks that the test adds are removed afterwards."""
    with patch.dict(celery_app.tasks):
        celery_app.use_publisher(Publisher(ApiSettings()))
        yield celery_app
        del celery_app.publisher


@pytest.fixture
def api(environment: Mapping[str, str]) -> Iterator[Api]:
    with create_app_with_fakes() as (app, services):
        app.dependency_overrides[get_services] = lambda: services
        # The lifespan does not run, so the app opens no connections.
        client = TestClient(app, raise_server_exceptions=False)
        yield Api(client, services.scans, services.hub, services.memory, services.users)


@pytest.fixture
def span_recorder() -> Iterator[SpanRecorder]:
    yield SpanRecorder()
    tracing.close()
