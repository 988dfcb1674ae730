"""Every scan ends within its limit of model calls, whatever happens to the model, the queues and the workers.

Two workers and a second resumer run on this machine with shortened waits, and use the containers' broker and stores.
A seed determines the scans and the faults, but not how they interleave.
"""

import math
import time
from collections import Counter
from contextlib import ExitStack
from random import Random
from unittest.mock import patch

import pytest

from app import topology
from app.api.resumer import Resumer
from app.state.ending import EndingStore
from app.state.record import CHANGES_CHANNEL, task_key
from app.state.resuming import MAX_RESUMPTIONS, ResumingStore
from tests.common.clients import ROOT, wait_for
from tests.common.rewards import CAN, assert_all_granted_once
from tests.containers.support.application import WORKER
from tests.containers.support.fragile_model import CRASHES, ERRS, HARMLESS, FragileModel, Front
from tests.containers.support.local_services import run_locally

MAX_CRASHES = 4
MAX_CALLS_PER_STEP = 7
"""The limits that docs/reference/scan-lifecycle.md states. Each killed worker may add one."""
END_SECONDS = 180
CLEAR_FRONTS = (Front.NOTHING, Front.HTTP_PROXY, Front.TCP_PROXY)
"""With these, a crash counts as an interruption even if the server is back before the probe."""


class Workers:
    def __init__(self, application, model_url, stack):
        self._application = application
        self._model_url = model_url
        self._stack = stack
        self.ports = [next(application.spare_ports) for _ in range(2)]
        self._processes = {port: self._start(port) for port in self.ports}

    def _start(self, port):
        variables = {"MODEL_BASE_URL": self._model_url, "WORKER_CONCURRENCY": "16"}
        worker = run_locally(
            self._application, WORKER, ROOT, "tests.containers.support.short_waits", port=port, **variables
        )
        return self._stack.enter_context(worker).process

    def kill(self, port):
        self._processes[port].kill()
        self._processes[port].wait()

    def replace_killed(self):
        self._processes |= {port: self._start(port) for port in self.ports if self._processes[port].poll() is not None}


class Scenario:
    """The scans of one test, each of its own user."""

    def __init__(self, application, fragile, rows, state):
        self.application = application
        self.fragile = fragile
        self.rows = rows
        self.state = state
        self.ids = {}
        """The ID of each scan, by its name."""
        self.cancelled = {}
        """The number of calls that each cancelled scan had made by then."""

    def submit(self, *kinds):
        for kind in kinds:
            name = f"scan-{kind}-{len(self.ids)}"
            response = self.application.scans.post_url(CAN, self.rows.user_id_at(len(self.ids)), user_input=name)
            self.ids[name] = response.raise_for_status().json()["task_id"]

    def purge(self):
        for queue in (*(task.queue for task in topology.CHAIN), *(retry.name for retry in topology.SCAN_LADDER)):
            self.application.broker.purge(queue)

    def cancel(self, names):
        for name in names:
            if list(EndingStore(self.state, ttl_seconds=3600).cancel_each([self.ids[name]])):
                self.cancelled[name] = self.fragile.count_calls(name)

    def count_resumptions(self, name):
        return int(self.state.hget(task_key(self.ids[name]), "resumptions") or 0)

    def wait_for_ends(self):
        """Returns "completed" or the error code, by name."""
        ends = {name: self.application.scans.settle(task_id, END_SECONDS) for name, task_id in self.ids.items()}
        return {name: end["error"]["code"] if end["error"] else end["status"] for name, end in ends.items()}

    def list_allowed_ends(self, name):
        if name in self.cancelled:
            return {"cancelled"}
        allowed = {"model_interrupted" if CRASHES in name else "model_unavailable" if ERRS in name else "completed"}
        if self.count_resumptions(name) == MAX_RESUMPTIONS:
            allowed.add("undeliverable")
        return allowed


@pytest.fixture(scope="module")
def fragile(application):
    with application.model.set(vision_seconds=0, answer_seconds=0), FragileModel(application.model.http) as server:
        yield server


@pytest.fixture(scope="module")
def workers(application, fragile):
    with application.healthy_afterwards(), application.without(WORKER), ExitStack() as stack:
        yield Workers(application, fragile.url, stack)


@pytest.fixture
def scenario(application, fragile, workers, rows):
    workers.replace_killed()
    with application.redis(binary=True) as state:
        scenario = Scenario(application, fragile, rows, state)
        yield scenario
        scenario.cancel(scenario.ids)


@pytest.fixture
def quick_resumer(application, scenario):
    store = ResumingStore(scenario.state)
    resumer = Resumer(store, EndingStore(scenario.state, ttl_seconds=3600), application.amqp())
    with (
        patch.multiple("app.api.resumer", _CLAIM_SECONDS=0.5, _CONFIRM_SECONDS=2),
        patch.object(store, "claim_search", return_value=True),
    ):
        resumer.start()
        yield
        resumer.stop()


def first_is_quick(first, *others):
    return [first, *(pytest.param(other, marks=pytest.mark.long) for other in others)]


@pytest.mark.parametrize("front", first_is_quick(*CLEAR_FRONTS))
def test_photo_that_crashes_the_server_fails_alone(scenario, fragile, front):
    fragile.reset(front)
    scenario.submit(*[HARMLESS] * 5, CRASHES, *[HARMLESS] * 5)
    assert Counter(scenario.wait_for_ends().values()) == {"completed": 10, "model_interrupted": 1}
    assert fragile.crashes == MAX_CRASHES


@pytest.mark.parametrize("front", first_is_quick(Front.VAGUE_PROXY, *CLEAR_FRONTS))
def test_long_outage_fails_no_scan(scenario, fragile, front):
    fragile.reset(front)
    fragile.crash(math.inf)
    scenario.submit(*[HARMLESS] * 5)
    wait_for("more refusals than attempts", lambda: fragile.refused > 5 * MAX_CALLS_PER_STEP, END_SECONDS)
    fragile.reset(front)
    assert set(scenario.wait_for_ends().values()) == {"completed"}
    assert {fragile.count_calls(name) for name in scenario.ids} == {2}


@pytest.mark.parametrize("status", first_is_quick(400, 408, 424, 498))
def test_unknown_status_for_everybody_fails_no_scan(scenario, fragile, status):
    fragile.reset(Front.NOTHING)
    fragile.refuse(status, math.inf)
    scenario.submit(*[HARMLESS] * 5)
    wait_for("more refusals than attempts and probes", lambda: fragile.refused > 10 * MAX_CALLS_PER_STEP, END_SECONDS)
    fragile.reset(Front.NOTHING)
    assert set(scenario.wait_for_ends().values()) == {"completed"}


def test_unknown_status_for_one_photo_fails_only_its_scan(scenario, fragile):
    fragile.reset(Front.NOTHING)
    scenario.submit(ERRS, HARMLESS)
    assert list(scenario.wait_for_ends().values()) == ["model_unavailable", "completed"]
    assert [fragile.count_calls(name) for name in scenario.ids] == [4, 2]


def test_probe_does_not_use_up_a_rate_limit(scenario, fragile):
    fragile.reset(Front.HTTP_PROXY, call_seconds=END_SECONDS, probe_seconds=0, calls_per_second=1)
    scenario.submit(HARMLESS)
    wait_for("the call", fragile.list_running)
    fragile.crash(0)
    fragile.answer_at_once()
    assert set(scenario.wait_for_ends().values()) == {"completed"}
    assert fragile.count_calls("") == 1


def test_scans_run_together_after_two_restarts(scenario, fragile):
    fragile.reset(Front.NOTHING, call_seconds=END_SECONDS, probe_seconds=0)
    scenario.submit(*[HARMLESS] * 16)
    for _ in range(2):
        wait_for("16 calls at once", lambda: len(fragile.list_running()) == 16)
        fragile.crash(0)
    wait_for("16 calls at once", lambda: len(fragile.list_running()) == 16)
    fragile.answer_at_once()
    assert set(scenario.wait_for_ends().values()) == {"completed"}


def inject_faults(random, scenario, workers):
    """Injects each fault once, in a random order and between new scans."""
    faults = [
        lambda: scenario.submit(CRASHES),
        lambda: scenario.submit(ERRS),
        lambda: scenario.fragile.crash(random.uniform(0, 3)),
        lambda: scenario.fragile.refuse(random.choice((400, 401, 408, 429, 500, 503, 521, 529)), random.uniform(0, 3)),
        lambda: scenario.cancel(random.sample(list(scenario.ids)[-6:], 2)),
        lambda: workers.kill(random.choice(workers.ports)),
        scenario.purge,
        scenario.purge,
    ]
    random.shuffle(faults)
    for inject in faults:
        scenario.submit(HARMLESS, HARMLESS)
        time.sleep(random.uniform(0, 0.6))
        inject()


def read_published_ends(changes):
    """Returns the final statuses that event streams were told about, as pairs of a scan's ID and its status."""
    messages = iter(lambda: changes.get_message(timeout=1), None)
    parts = [message["data"].decode().split(" ", 3) for message in messages if message["type"] == "message"]
    return {(task_id, status) for task_id, _, status, _ in parts if status in ("completed", "failed")}


@pytest.mark.usefixtures("quick_resumer")
@pytest.mark.parametrize("seed", first_is_quick(*range(20)))
def test_every_scan_ends_after_mixed_faults(scenario, fragile, workers, scans, rows, seed):
    random = Random(seed)
    fragile.reset(random.choice(CLEAR_FRONTS))
    with scenario.state.pubsub() as changes:
        changes.subscribe(CHANGES_CHANNEL)
        inject_faults(random, scenario, workers)
        ends = scenario.wait_for_ends()
        published = Counter(task_id for task_id, _ in read_published_ends(changes))

    for name, end in ends.items():
        assert end in scenario.list_allowed_ends(name), name
        assert published[scenario.ids[name]] == 1, name
    for (name, form), calls in fragile.started.items():
        limit = MAX_CRASHES if CRASHES in name else MAX_CALLS_PER_STEP
        assert not name or calls <= limit + 1, (name, form)
    for name, calls in scenario.cancelled.items():
        assert fragile.count_calls(name) <= calls + 1, f"{name} made more calls than that of its running step"
    assert_all_granted_once(scans, rows, [scenario.ids[name] for name in ends if ends[name] == "completed"], 60)
