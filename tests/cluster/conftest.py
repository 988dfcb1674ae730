"""Fixtures for the cluster tests. The lab is started once, and removed at the end if these tests started it."""

import os
import subprocess
import uuid
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import httpx
import pytest

from eco2._base.paths import Checkout, read_environment
from lab.builder.images import DEFAULT_SERIES, NEXT, SERIES_VARIABLE, read_series_choice
from lab.clients.database import find_instance_pods, run_query
from lab.clients.rewards import RewardRows
from lab.clients.shell import Shell
from lab.kubernetes.nodes import CONTROL
from lab.records import LabRecord
from tests.cluster.brokers import connect_broker
from tests.cluster.clients import Stack
from tests.cluster.docs_reader import DocsReader, create_docs_reader
from tests.cluster.environment import lab_stack
from tests.cluster.lab_settings import GROWTH, LAB, MOVE, settings_for
from tests.cluster.monitoring import Prometheus
from tests.cluster.outages import Lab
from tests.cluster.profiles import profiles_of
from tests.cluster.workloads import BEAT
from tests.common.broker_series import require_next_broker
from tests.common.brokers import quick_retries
from tests.common.clients import ROOT, Broker, ModelControl, Scans

FIRST = (GROWTH, MOVE, "test_recovery.py")
"""These files create the state that the other tests start from."""
LAST = (
    "test_builtin_model.py",
    "test_kafka.py",
    "test_gateway.py",
    "test_https.py",
    "test_protection.py",
    "test_tls.py",
    "test_restore.py",
    "test_destroy.py",
    "test_broken_broker.py",
    "test_lab.py",
    "test_journey.py",
    "test_interruptions.py",
    "test_lab_shell.py",
    "test_selected_stack.py",
    "test_example.py",
    "test_example_django.py",
    "test_example_queues.py",
    "test_routes.py",
    "test_load_balancers.py",
    "test_several_stacks.py",
    "test_adoption.py",
    "test_vhost_changes.py",
    "test_own_cluster.py",
    "test_private_prod.py",
    "test_new_operators.py",
    "test_gitops.py",
    "test_operator_upgrade.py",
    "test_upgrade.py",
)
"""These files remove things that the other tests need: plain AMQP, the broker, the stack and the lab."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--stack", choices=("dev", "prod"), default="dev", help="the stack that the cluster tests run in")
    parser.addoption(
        "--high-availability",
        action="store_true",
        help="with --stack=prod: bring it up with highAvailability, and run only the tests that are marked for that",
    )
    parser.addoption(
        "--current-cluster",
        action="store_true",
        help="run test_journey.py on kubectl's current cluster, which must be local and disposable, instead of the lab",
    )


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Selects and orders the tests of the current profile."""
    stack = config.getoption("--stack")
    is_high = config.getoption("--high-availability")
    if is_high and stack != "prod":
        raise pytest.UsageError("--high-availability needs --stack=prod")
    for item in items:
        if Path(__file__).parent in item.path.parents:
            item.add_marker(pytest.mark.cluster)
    unwanted = [item for item in items if ("ha" if is_high else stack) not in profiles_of(item)]
    config.hook.pytest_deselected(items=unwanted)
    items[:] = [item for item in items if item not in set(unwanted)]
    items.sort(key=file_order)


def file_order(item: pytest.Item) -> int:
    names = [*FIRST, "", *LAST]
    return names.index(item.path.name if item.path.name in names else "")


def lab_is_ours() -> bool:
    """Whether this checkout has a lab, even if its last ``up`` did not finish."""
    status = subprocess.run([*LAB, "status"], cwd=ROOT, capture_output=True, text=True, check=False)
    return status.stdout.startswith(f"lab of {ROOT},")


def has_replicated_stores() -> bool:
    record = LabRecord.load()
    answers = (
        record is not None and CONTROL in record.node_processes() and Checkout.locate_current().environment.exists()
    )
    return answers and bool(find_instance_pods(Shell(read_environment())))


@pytest.fixture(scope="session", autouse=True)
def selected_broker(pytestconfig: pytest.Config) -> None:
    """Prod runs the newest series that the lab has. Dev runs the older one, which existing stacks have."""
    if pytestconfig.getoption("--stack") == "prod" and not os.environ.get(SERIES_VARIABLE):
        os.environ[SERIES_VARIABLE] = NEXT
    if read_series_choice() != DEFAULT_SERIES:
        require_next_broker()


@pytest.fixture(scope="session")
def lab_existed() -> bool:
    """Whether this checkout had a lab before the first test."""
    return lab_is_ours()


@pytest.fixture(scope="session")
def shell(lab_existed: bool, pytestconfig: pytest.Config, request: pytest.FixtureRequest) -> Iterator[Shell]:
    """Provides the lab's tools. Progress is shown in the terminal, because a cold start builds Kubernetes."""
    capture = pytestconfig.pluginmanager.getplugin("capturemanager")
    stack = pytestconfig.getoption("--stack")
    files = {item.path.name for item in request.session.items}
    settings = settings_for(stack, files, pytestconfig.getoption("--high-availability"))
    up_command = [*LAB, "up", f"--stack={stack}", "--take-over", *(f"--set={k}={v}" for k, v in settings.items())]
    with capture.global_and_fixture_disabled():
        # A broker cluster cannot shrink and stores migrate only once, so these tests need a new lab.
        if GROWTH in files or (MOVE in files and lab_existed and has_replicated_stores()):
            subprocess.run([*LAB, "down"], cwd=ROOT, check=True)
        up = subprocess.run(up_command, cwd=ROOT, check=False)
    if up.returncode != 0:
        pytest.exit(f"the lab did not come up (exit {up.returncode}), see above and .lab/log", returncode=1)
    yield Shell(read_environment())
    if not lab_existed:
        with capture.global_and_fixture_disabled():
            subprocess.run([*LAB, "down"], cwd=ROOT, check=True)


@pytest.fixture(scope="session")
def stack(shell: Shell, pytestconfig: pytest.Config) -> Stack:
    return lab_stack(pytestconfig.getoption("--stack"))


@pytest.fixture
def docs_reader(stack: Stack, tmp_path_factory: pytest.TempPathFactory) -> DocsReader:
    return create_docs_reader(stack, tmp_path_factory.mktemp("reader"))


@pytest.fixture(scope="session")
def scans(shell: Shell) -> Iterator[Scans]:
    with httpx.Client(base_url=shell.environment["API_URL"], timeout=30) as http:
        yield Scans(http)


@pytest.fixture(scope="session")
def broker(shell: Shell) -> Iterator[Broker]:
    with connect_broker(shell) as broker:
        yield broker


@pytest.fixture(scope="session")
def lab(shell: Shell, scans: Scans, broker: Broker) -> Lab:
    return Lab(shell, scans, broker)


@pytest.fixture(scope="session")
def model_client(shell: Shell) -> Iterator[ModelControl]:
    with httpx.Client(base_url=f"http://{shell.get_cluster_ip('model', 'model')}:8000", timeout=30) as http:
        yield ModelControl(http)


@pytest.fixture
def rows(shell: Shell) -> RewardRows:
    """Gives access to the rows of users that are unique to this test."""
    return RewardRows(partial(run_query, shell), f"test-{uuid.uuid4().hex[:12]}")


@pytest.fixture(scope="module")
def fast_retries(lab: Lab) -> Iterator[None]:
    """Shortens the 30-minute schedule of retries and replays to 30 seconds."""
    with lab.env(BEAT[1], DEADLETTER_REPLAY_SECONDS="5"), quick_retries(lab.broker, seconds=2.5):
        yield


@pytest.fixture(scope="session")
def prometheus(shell: Shell) -> Iterator[Prometheus]:
    address = shell.get_cluster_ip("monitoring", "prometheus")
    with httpx.Client(base_url=f"http://{address}:9090", timeout=30) as http:
        yield Prometheus(http)
