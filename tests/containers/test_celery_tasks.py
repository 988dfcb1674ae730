"""However a decorated task ends, the real worker and broker neither lose nor hold its message."""

import json
import uuid
from contextlib import ExitStack

import pytest

from app import topology
from tests.common.clients import ROOT, wait_for
from tests.common.rewards import CAN, CELERY
from tests.containers.support.application import REWARDS
from tests.containers.support.local_services import run_locally

QUEUE = topology.DEFAULT_QUEUE
DEAD = topology.dead_letter_queue(QUEUE)
FIRST_DELAY = topology.REWARD_LADDER[0].name


@pytest.fixture(scope="module", autouse=True)
def no_other_worker(application):
    with application.healthy_afterwards(), application.without(REWARDS):
        yield


@pytest.fixture
def worker(application, broker):
    command = "celery -A tests.containers.support.faulty_tasks worker -l debug"
    with run_locally(application, REWARDS, ROOT, command) as running:
        yield running
    for queue in (QUEUE, DEAD):
        broker.purge(queue)


def send(broker, task, *, chain=None, headers=None, **arguments):
    """Publishes a task with keyword arguments, and returns its ID."""
    task_id = str(uuid.uuid4())
    body = json.dumps([[], arguments, {"chain": chain}])
    broker.publish(topology.CELERY.name, QUEUE, body, **CELERY, headers={"task": task, "id": task_id} | (headers or {}))
    return task_id


def link(task, **options):
    return {"task": task, "args": [], "kwargs": {}, "options": options}


def ids_in(broker, queue):
    """Omits the replay of dead letters, which celery-beat may send at any time."""
    found = (message["properties"]["headers"] for message in broker.messages(queue))
    return {headers["id"] for headers in found if headers["task"] != topology.REPLAY_TASK.name}


def test_every_kind_of_failure_is_dead_lettered_while_the_worker_continues(worker, broker):
    failing = {
        *(send(broker, "fail", fault=fault) for fault in ("exception", "memory", "exit", "bare retry")),
        send(broker, "echo", unknown=1),
        send(broker, "echo", value=1, chain=[5]),
        send(broker, "echo", value=1, chain=[link("echo", countdown="soon")]),
        send(broker, "echo", value=1, headers={"expires": "2000-01-01T00:00:00"}),
        send(broker, "forbidden"),
        send(broker, "large", body_bytes=17 * topology.MIB),
        send(broker, "large", header_bytes=topology.MIB),
        send(broker, topology.VISION.name),
    }
    wait_for("a dead letter for each failure", lambda: ids_in(broker, DEAD) == failing)
    assert "reward-worker may not publish to unrouted" in worker.log
    assert "The arguments of echo take" in worker.log
    assert "The headers of echo take" in worker.log
    assert "Sentry: LookupError in fail" in worker.log
    assert (worker.stop(), ids_in(broker, QUEUE)) == (0, set())


@pytest.mark.long
def test_chain_runs_without_remote_control_and_logs_no_arguments(worker, broker):
    send(broker, "echo", value="a-user-id", chain=[link("echo")])
    wait_for("both tasks", lambda: worker.log.count("echo is done") == 2)
    assert (worker.stop(), ids_in(broker, QUEUE)) == (0, set())
    assert "a-user-id" not in worker.log
    assert "ACCESS_REFUSED" not in worker.log, "mingle, gossip or remote control has tried to declare its exchange"


@pytest.mark.long
def test_slow_tasks_leave_threads_for_rewards(worker, broker, scans, model):
    for _ in range(20):
        send(broker, "slow")
    assert scans.settle(scans.submit_url(CAN))["status"] == "completed"


@pytest.mark.long
def test_retries_wait_in_the_broker_and_sentry_sees_only_the_last_failure(application, worker, broker):
    with application.quick_retries():
        send(broker, "retry", headers={"eco2-replays": 2, "headers": {"baggage": "a=1"}})
        [letter] = wait_for("the dead letter", lambda: broker.messages(DEAD))
    headers = letter["properties"]["headers"]
    assert (headers["retries"], headers["eco2-replays"]) == (len(topology.REWARD_LADDER), 2)
    assert [death["queue"] for death in headers["x-death"]] == [QUEUE, FIRST_DELAY]
    assert worker.log.count("Sentry: TimeoutError in retry") == 1


def test_shutdown_requeues_tasks_whose_retry_or_next_task_cannot_be_published(worker, broker):
    with ExitStack() as outage:
        for exchange in (topology.ALTERNATE.name, FIRST_DELAY):
            outage.enter_context(broker.unbound(exchange, exchange))
        unroutable = link("new", exchange=topology.CELERY.name, routing_key="new")
        waiting = {send(broker, "retry"), send(broker, "echo", value=1, chain=[unroutable])}
        wait_for("both publishes to fail", lambda: worker.log.count("still retrying") == 2)
        assert worker.stop() == 0
    wait_for("both messages to be requeued", lambda: ids_in(broker, QUEUE) == waiting)
    assert not broker.messages(DEAD)
