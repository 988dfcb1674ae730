"""Scans survive a worker's missing queue or permission, its restarts, and a lease that Redis has lost."""

from contextlib import ExitStack, contextmanager

import httpx
import pytest

from app import topology
from app.deadletters.broker import ConfirmingPublisher
from app.state.record import OUTBOX, Step, step_key, task_key
from app.topology import ANSWER, RULE, VISION
from tests.common.clients import ROOT, wait_for
from tests.containers.support.application import WORKER
from tests.containers.support.fault_hooks import Action, Point
from tests.containers.support.faults import Faults, fault_url
from tests.containers.support.local_services import WORKER_COMMAND, run_locally

BEGUN = f"{Step.VISION}.{Point.BEGUN}"
PUBLISHED = f"{Step.VISION}.{Point.PUBLISHED}"


@pytest.fixture(scope="module", autouse=True)
def no_other_worker(application):
    with application.healthy_afterwards(), application.without(WORKER):
        yield


@pytest.fixture
def faults(application, scans, model):
    with application.redis(binary=True) as state:
        yield Faults(scans, state)


def run_worker(application, **options):
    return run_locally(application, WORKER, ROOT, f"tests.containers.support.fault_hooks {WORKER_COMMAND}", **options)


@contextmanager
def changed(broker, path, change):
    """Changes fields of an object of the management API during the block."""
    before = broker.http.get(path).raise_for_status().json()
    broker.http.put(path, json=before | change(before)).raise_for_status()
    try:
        yield
    finally:
        broker.http.put(path, json=before).raise_for_status()


def one_redelivery(broker, task):
    """Lowers the delivery limit, so that a test needs two rounds instead of eleven."""
    path = f"/api/policies/{broker.vhost}/{task.queue}"
    return changed(broker, path, lambda policy: {"definition": policy["definition"] | {"delivery-limit": 1}})


def missing_permission(broker, task):
    others = tuple(queue for queue in topology.worker_queues(WORKER) if queue != task.queue)
    return changed(broker, f"/api/permissions/{broker.vhost}/{WORKER}", lambda _: {"read": topology.any_of(others)})


@contextmanager
def missing_queue(broker, task):
    path = f"/api/queues/{broker.vhost}/{task.queue}"
    with broker.unbound(task.exchange, task.queue, task.queue):
        broker.http.delete(path).raise_for_status()
        try:
            yield
        finally:
            broker.http.put(path, json={"durable": True, "arguments": {"x-queue-type": "quorum"}}).raise_for_status()


def submit_paused(faults, point):
    """Queues a scan that will pause at the point."""
    scan_id = faults.scans.submit_url(fault_url(point, Action.PAUSE))
    wait_for("the scan's message", lambda: not faults.state.xlen(OUTBOX))
    return scan_id


def count(application, task):
    """Returns the numbers of ready messages and of consumers."""
    with application.amqp() as connection:
        return ConfirmingPublisher(connection).count(task.queue)


def assert_completed(scans, scan_ids):
    ends = [scans.finish(scan_id) for scan_id in scan_ids]
    assert [end["error"] for end in ends] == [None] * len(ends)


@pytest.mark.parametrize("trouble", [missing_permission, pytest.param(missing_queue, marks=pytest.mark.long)])
def test_refused_queue_costs_other_queues_no_delivery(application, broker, scans, faults, trouble):
    def refusals():
        return application.logs("rabbitmq").count("basic.consume caused a channel exception")

    before = refusals()
    waiting = [submit_paused(faults, BEGUN) for _ in range(5)]
    with one_redelivery(broker, VISION), ExitStack() as running:
        with trouble(broker, ANSWER):
            worker = running.enter_context(run_worker(application, probe="livez"))
            wait_for("three refusals", lambda: refusals() >= before + 3, every_seconds=1)
            readiness = httpx.get(f"{worker.url}/readyz")
        faults.resume(waiting)
        assert_completed(scans, waiting)
        assert not broker.messages(topology.dead_letter_queue(VISION.queue))
        assert (readiness.status_code, ANSWER.queue in readiness.text) == (503, True)
        wait_for("the worker to be ready", lambda: httpx.get(f"{worker.url}/readyz").is_success)


def test_clean_restarts_do_not_use_up_deliveries(application, broker, scans, faults):
    def restart_while_busy(point):
        """Stops a worker whose only thread is busy, so that a message of the second step waits in it."""
        scan_id = submit_paused(faults, point)
        with run_worker(application, WORKER_CONCURRENCY="1") as worker:
            wait_for("a busy thread", lambda: faults.times_seen(scan_id, point))
            wait_for("the delivery", lambda: count(application, RULE) == (0, 1))
            worker.process.terminate()
            wait_for("the shutdown", lambda: count(application, ANSWER)[1] == 0)
            faults.resume([scan_id])
            assert worker.process.wait(60) == 0
        return scan_id

    with one_redelivery(broker, RULE):
        waiting = [restart_while_busy(PUBLISHED), restart_while_busy(BEGUN)]
        with run_worker(application):
            assert_completed(scans, waiting)


def test_scan_completes_after_redis_loses_its_lease(application, scans, faults):
    """Restores the scan's keys to the moment before the lease, as Redis does if it loses its last writes."""
    scan_id = submit_paused(faults, BEGUN)
    record = faults.state.dump(task_key(scan_id))
    with run_worker(application):
        wait_for("the lease", lambda: faults.times_seen(scan_id, BEGUN))
        faults.state.restore(task_key(scan_id), 600_000, record, replace=True)
        faults.state.delete(step_key(scan_id, Step.VISION))
        faults.resume([scan_id])
        assert_completed(scans, [scan_id])
