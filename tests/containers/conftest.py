"""Fixtures for the container tests. Each pytest process has its own application, so several can run in parallel."""

import os
import uuid
from collections import Counter
from collections.abc import Generator, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from playwright.sync_api import Browser

from eco2._cli.containers.engine import uses_lab_images
from lab.builder.images import DEFAULT_SERIES, NEXT, SERIES_VARIABLE, TESTING_SERIES, read_series_choice
from lab.clients.rewards import RewardRows
from tests.common.broker_series import require_next_broker
from tests.common.clients import Broker, ModelControl, Scans
from tests.common.pages import PHONE, ScanPage, chromium
from tests.containers.support.application import BEAT, Application, instance_name
from tests.containers.support.leftovers import remove_leftovers
from tests.containers.support.privileges import needs_root


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--event-bus", choices=("rabbitmq", "kafka"), default="rabbitmq", help="the way of the events")


def pytest_configure() -> None:
    """Non-root containers must be able to read the files that these tests write."""
    os.umask(0o022)


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> Generator[None, object, object]:
    """Marks the tests that need root. With Kafka, deselects the tests of the RabbitMQ event queues."""
    for item in items:
        if item.path.parent == Path(__file__).parent and needs_root(item):
            item.add_marker(pytest.mark.privileged)
    if config.getoption("--event-bus") == "kafka":
        unwanted = [item for item in items if item.get_closest_marker("rabbitmq")]
        config.hook.pytest_deselected(items=unwanted)
        items[:] = [item for item in items if item not in unwanted]
    result = yield
    if hasattr(config, "workerinput"):
        put_slow_files_first(items)
    return result


def put_slow_files_first(items: list[pytest.Item]) -> None:
    """Keeps a parallel run from ending with only one process at work.

    The slowest files start their own containers. Next come the files with few tests, which mostly wait for restarts.
    """
    sharing = {item.path for item in items if "shared_application" in item.fixturenames}
    counts = Counter(item.path for item in items)
    items.sort(key=lambda item: (item.path in sharing, counts[item.path], item.path))


@pytest.fixture(autouse=True)
def require_privileged_mark(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Fails an unmarked test that needs root, even when the tests run as root."""
    if not request.node.get_closest_marker("privileged"):
        monkeypatch.setattr(Application, "processes", lambda *_: pytest.fail("mark this test `privileged`"))


@pytest.fixture(scope="session", autouse=True)
def selected_broker() -> None:
    if (choice := read_series_choice()) == DEFAULT_SERIES:
        return
    if uses_lab_images():
        require_next_broker()
    else:
        series = TESTING_SERIES[-1] if choice == NEXT else choice
        os.environ.update({SERIES_VARIABLE: series, "RABBITMQ_IMAGE": f"rabbitmq:{series}-management"})


@pytest.fixture(scope="session")
def shared_application(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Application]:
    """Starts the application and shows the progress, because the first start builds images."""
    name = instance_name("test")
    capture = pytestconfig.pluginmanager.getplugin("capturemanager")
    with ExitStack() as stack:
        with capture.global_and_fixture_disabled():
            running = stack.enter_context(
                Application(name, tmp_path_factory.mktemp(name), pytestconfig.getoption("--event-bus"))
            )
        yield running


@pytest.fixture(scope="module")
def application(shared_application: Application) -> Iterator[Application]:
    """Gives each file an idle application, because the order of the files in a process differs between runs."""
    yield shared_application
    remove_leftovers(shared_application)


@pytest.fixture(scope="module")
def scans(application: Application) -> Scans:
    return application.scans


@pytest.fixture(scope="module")
def broker(application: Application) -> Broker:
    return application.broker


@pytest.fixture(scope="module")
def model_client(application: Application) -> ModelControl:
    return application.model


@pytest.fixture
def clean_queues(application: Application) -> Iterator[None]:
    """Removes a test's leftovers, so that they do not affect the other tests of its file."""
    yield
    remove_leftovers(application)


@pytest.fixture(scope="module")
def no_scheduled_replay(application: Application) -> Iterator[None]:
    """For files that start replays themselves, or that inspect the dead letters which a replay would move."""
    with application.env(BEAT, DEADLETTER_REPLAY_SECONDS="86400"):
        yield


@pytest.fixture
def rows(application: Application) -> RewardRows:
    """Gives access to the rows of users that are unique to this test."""
    return RewardRows(application.query, f"test-{uuid.uuid4().hex[:12]}")


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """Provides a browser for one module only, because other modules may need to run an event loop."""
    with chromium() as started:
        yield started


@pytest.fixture
def has_touch() -> bool:
    """Whether the device of ``page`` has a touch screen instead of a mouse."""
    return True


@pytest.fixture
def page(browser: Browser, scans: Scans, has_touch: bool) -> Iterator[ScanPage]:
    """Opens the page on a phone-sized screen, with empty storage."""
    context = browser.new_context(locale="ko-KR", viewport=PHONE, has_touch=has_touch)
    opened = ScanPage(context.new_page(), str(scans.http.base_url).rstrip("/"))
    opened.open()
    yield opened
    context.close()
