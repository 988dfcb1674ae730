"""A scan resumes if the broker loses its message, and only then."""

import time
from collections.abc import Iterator
from urllib.parse import urlsplit

import pytest

from app import topology
from app.deadletters.broker import ConfirmingPublisher
from app.state.record import Step, task_key
from app.state.resuming import SEARCH_LOCK, ResumingStore
from lab.clients.rewards import RewardRows
from tests.common.clients import ModelControl, wait_for
from tests.common.lost_messages import RESUME_SECONDS, WaitingScans
from tests.containers.support.application import API, CHARACTER, WORKER, Application
from tests.containers.support.fault_hooks import Action, Point
from tests.containers.support.faults import Faults, fault_url


@pytest.fixture
def waiting(
    application: Application, model: ModelControl, rows: RewardRows, clean_queues: None
) -> Iterator[WaitingScans]:
    def count(queue: str) -> tuple[int, int]:
        with application.amqp() as connection:
            return ConfirmingPublisher(connection).count(queue)

    with application.healthy_afterwards():
        yield WaitingScans(application.scans, application.broker, model, rows, count)


def empty_volume_of_broker(application: Application) -> None:
    with application.without("rabbitmq"):
        options = [f"--volumes-from={application.container('rabbitmq')}", "--entrypoint=find"]
        application.run_image("rabbitmq", options, "/var/lib/rabbitmq", "-mindepth", "1", "-delete")
    application.wait_until_healthy()


def start_search(application: Application) -> None:
    """Makes the next search due now, instead of within a minute."""
    with application.redis() as store:
        store.delete(SEARCH_LOCK)


def count_resumed(application: Application) -> dict[str, float]:
    return {task.queue: application.metric(API, "scans_resumed_total", task.queue) for task in topology.CHAIN}


def count_resumed_since(application: Application, before: dict[str, float]) -> dict[str, float]:
    return {queue: now - before[queue] for queue, now in count_resumed(application).items() if now > before[queue]}


def test_scans_at_every_step_survive_an_emptied_broker(application: Application, waiting: WaitingScans) -> None:
    before = count_resumed(application)
    with waiting.at_every_step(2):
        empty_volume_of_broker(application)
    start_search(application)
    waiting.assert_each_finishes_once()
    assert count_resumed_since(application, before) == {task.queue: 2 for task in topology.CHAIN}


@pytest.mark.long
def test_purge_resumes_only_the_purged_scans(application: Application, waiting: WaitingScans) -> None:
    """Other scans wait in a backlog, for the model, and in a worker that has not published their next message."""
    before = count_resumed(application)
    faults = Faults(application.scans, application.redis())
    with waiting.unconsumed(topology.ANSWER):
        waiting.add_to_queue(topology.ANSWER, 3)
        application.broker.purge(topology.ANSWER.queue)
        waiting.add_to_queue(topology.ANSWER, 5)
        waiting.add_waiting_for_model(180)
        held = waiting.submit(query=urlsplit(fault_url(f"{Step.RULE}.{Point.STORED}", Action.PAUSE)).query)
        start_search(application)
        wait_for("the purged scans", lambda: waiting.count(topology.ANSWER.queue)[0] >= 8, RESUME_SECONDS)
        faults.resume([held])
        # Two more searches see the backlog before the model's scan joins it.
        wait_for("all scans", lambda: waiting.count(topology.ANSWER.queue)[0] == 10, RESUME_SECONDS, every_seconds=2)
    waiting.assert_each_finishes_once()
    assert count_resumed_since(application, before) == {topology.ANSWER.queue: 3}


@pytest.mark.long
def test_scans_that_wait_inside_a_worker_are_not_resumed(application: Application, waiting: WaitingScans) -> None:
    """The only thread is busy for longer than a search takes, while the worker holds a message of each step."""
    before = count_resumed(application)
    with application.env(WORKER, WORKER_CONCURRENCY="1"), waiting.model.set(vision_seconds=45):
        for _ in range(3):
            waiting.submit()
        start_search(application)
        waiting.assert_each_finishes_once()
    assert count_resumed_since(application, before) == {}


@pytest.mark.long
def test_rewards_that_wait_for_character_are_not_resumed(application: Application, waiting: WaitingScans) -> None:
    """First they wait in retry queues, and then as dead letters."""
    before = count_resumed(application)
    letters = topology.dead_letter_queue(topology.REWARD_TASK.queue)
    start_search(application)
    with application.without(CHARACTER), application.quick_retries(5):
        waiting.submit()
        wait_for("the dead letter", lambda: waiting.count(letters)[0], RESUME_SECONDS)
        with application.redis(binary=True) as store:
            (task_id,) = waiting.markers
            wait_for("the report", lambda: int(store.hget(task_key(task_id), "due:reward")) / 1e3 > time.time() + 3600)
            assert ResumingStore(store).list_queued() == []
    assert count_resumed_since(application, before) == {}
