"""The application that these tests run in: one for each process of pytest, so that several can run side by side."""

import os
import uuid
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from playwright.sync_api import Browser

from app import topology
from lab.clients.rewards import Rows
from tests.common.clients import Broker, Model, Scans
from tests.common.pages import PHONE, ScanPage, chromium
from tests.containers.application import Application, instance_name
from tests.containers.privileges import needs_root


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--event-bus", choices=("rabbitmq", "kafka"), default="rabbitmq", help="the way of the events")


def pytest_configure() -> None:
    """Containers that do not run as root read files that these tests write."""
    os.umask(0o022)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Some tests need root, and some are about the queues in which events wait."""
    for item in items:
        if item.path.parent == Path(__file__).parent and needs_root(item):
            item.add_marker(pytest.mark.privileged)
    if config.getoption("--event-bus") == "kafka":
        unwanted = [item for item in items if item.get_closest_marker("rabbitmq")]
        config.hook.pytest_deselected(items=unwanted)
        items[:] = [item for item in items if item not in unwanted]


@pytest.fixture(autouse=True)
def root_on_demand(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """What would fail for other users fails for root too."""
    if not request.node.get_closest_marker("privileged"):
        monkeypatch.setattr(Application, "processes", lambda *_: pytest.fail("mark this test `privileged`"))


@pytest.fixture(scope="session")
def application(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Application]:
    """Its start is shown: the first one builds images."""
    name = instance_name("test")
    capture = pytestconfig.pluginmanager.getplugin("capturemanager")
    with ExitStack() as stack:
        with capture.global_and_fixture_disabled():
            running = stack.enter_context(
                Application(name, tmp_path_factory.mktemp(name), pytestconfig.getoption("--event-bus"))
            )
        yield running


@pytest.fixture(scope="session")
def scans(application: Application) -> Scans:
    return application.scans


@pytest.fixture(scope="session")
def broker(application: Application) -> Broker:
    return application.broker


@pytest.fixture(scope="session")
def model_client(application: Application) -> Model:
    return application.model


@pytest.fixture
def no_letters_left(broker: Broker) -> Iterator[None]:
    """What a test makes die is not left to others."""
    yield
    for queue in (*topology.DEAD_LETTER_QUEUES, *topology.ARCHIVES):
        broker.purge(queue.name)


@pytest.fixture
def rows(application: Application) -> Rows:
    """Of users of the test's own."""
    return Rows(application.query, f"test-{uuid.uuid4().hex[:12]}")


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """For one module only: others may want to run an event loop."""
    with chromium() as started:
        yield started


@pytest.fixture
def page(browser: Browser, scans: Scans) -> Iterator[ScanPage]:
    """The page on a phone, just opened, with nothing remembered."""
    context = browser.new_context(locale="ko-KR", viewport=PHONE)
    opened = ScanPage(context.new_page(), str(scans.http.base_url).rstrip("/"))
    opened.open()
    yield opened
    context.close()
