"""Dead-letter handling: the scheduled replay, and the CLI in the reward-worker container."""

import json
import uuid
from pathlib import Path
from typing import Any

import pytest
import redis
from amqp import Message

from app import topology
from app.deadletters.broker import ConfirmingPublisher
from app.deadletters.message import REPLAYS
from app.deadletters.replay import LOCK, MAX_REPLAYS
from app.messaging.confirms import Publication
from app.state.record import photo_key, task_key
from lab.clients.processes import kill_processes
from lab.clients.rewards import RewardRows
from lab.model.answers import VISION_SCHEMA
from tests.common.clients import Broker, Json, ModelControl, Scans, wait_for
from tests.common.rewards import CAN
from tests.containers.support.application import REWARDS, Application
from tests.containers.support.leftovers import no_replay

pytestmark = pytest.mark.usefixtures("clean_queues", "no_scheduled_replay")

VISION = topology.VISION.queue
DEAD_VISION = topology.dead_letter_queue(VISION)
ARCHIVED_VISION = topology.archive_queue(VISION)
REWARD = topology.REWARD_TASK.queue
DEAD_REWARD = topology.dead_letter_queue(REWARD)
ARCHIVED_REWARD = topology.archive_queue(REWARD)
CHARACTERS_PORT = 50051
JSON = {"content_type": "application/json", "content_encoding": "utf-8"}
DONE = 0
NOTHING = 1
REFUSED = 2


class DeadLetterCli:
    """Runs the CLI in the container where operators run it."""

    def __init__(self, application: Application) -> None:
        self._application = application

    def __call__(self, *words: str) -> tuple[int, str]:
        result = self._application.exec(REWARDS, "python", "-m", "app.deadletters", *words, check=False)
        return result.returncode, result.stdout + result.stderr

    def list(self, *words: str) -> list[Json]:
        code, output = self("list", "--json", "--limit=1000", *words)
        assert code in (DONE, NOTHING), output
        return [json.loads(line) for line in output.splitlines() if line.startswith("{")]


@pytest.fixture
def cli(application: Application) -> DeadLetterCli:
    return DeadLetterCli(application)


@pytest.fixture(scope="module")
def store(application: Application) -> redis.Redis:
    return application.redis()


def add_dead_letters(application: Application, users: list[str], **headers: Any) -> list[str]:
    """Adds a reward task for each user to the dead-letter queue, as if it had been rejected."""
    task_ids = [str(uuid.uuid4()) for _ in users]
    with application.amqp() as connection:
        taken = ConfirmingPublisher(connection).publish(
            [reward_message(task_id, user, headers) for task_id, user in zip(task_ids, users, strict=True)]
        )
    assert all(taken)
    return task_ids


def reward_message(task_id: str, user: str, headers: Json) -> Publication:
    argument = dict(
        task_id=task_id,
        user_id=user,
        classification={"major_category": "재활용폐기물", "middle_category": "금속류", "minor_category": None},
        has_rules=True,
        insufficient=False,
    )
    body = json.dumps([[argument], {}, {"callbacks": None, "errbacks": None, "chain": None, "chord": None}])
    celerys = {"task": REWARD, "id": str(uuid.uuid4()), "root_id": task_id, "lang": "py", "retries": 3}
    message = Message(body.encode(), application_headers=celerys | headers, delivery_mode=2, **JSON)
    return Publication(topology.DLX.name, DEAD_REWARD, message)


def scans_of(letters: list[Json]) -> set[str]:
    """Returns the scans that these dead Celery messages belong to."""
    return {letter["properties"]["headers"]["root_id"] for letter in letters}


def replay(broker: Broker) -> None:
    """Triggers a replay, as the scheduler does."""
    headers = {"task": topology.REPLAY_TASK.name, "id": str(uuid.uuid4()), "lang": "py"}
    body = json.dumps([[], {}, {"callbacks": None, "errbacks": None, "chain": None, "chord": None}])
    broker.publish(topology.CELERY.name, topology.DEFAULT_QUEUE, body, **JSON, headers=headers)


def replay_until_granted(broker: Broker, rows: RewardRows, users: list[str]) -> None:
    """Repeats the replay, because a run may be skipped while another is active or a dependency is unhealthy."""

    def are_granted() -> bool:
        replay(broker)
        return {user for user, _ in rows.granted} == set(users)

    wait_for("all rewards", are_granted, every_seconds=1)


def test_retried_scans_complete_unless_photo_expired(
    scans: Scans,
    model: ModelControl,
    broker: Broker,
    cli: DeadLetterCli,
    store: redis.Redis,
    photo: Path,
    application: Application,
) -> None:
    with application.quick_retries(), model.set(vision_seconds=0.1, fault="error500", fault_schema=VISION_SCHEMA):
        complete = scans.submit_url(CAN)
        without_photo = scans.submit(photo)
        assert {scans.finish(task_id)["status"] for task_id in (complete, without_photo)} == {"failed"}
    wait_for("their dead letters", lambda: scans_of(broker.messages(DEAD_VISION)) >= {complete, without_photo})
    store.delete(photo_key(without_photo))

    both = ("retry", "--error=model_unavailable")
    code, output = cli(*both)
    assert (code, "reopens its scan" in output) == (DONE, True)
    assert {scans.status(task_id)["status"] for task_id in (complete, without_photo)} == {"failed"}, (
        "the dry run retried a scan"
    )

    code, output = cli(*both, "--yes")
    assert (code, "input expired" in output) == (REFUSED, True)
    end = scans.finish(complete)
    assert (end["status"], end["progress"], end["error"]) == ("completed", 100, None)
    assert store.hget(task_key(complete), "attempt") == "2"
    assert scans.status(without_photo)["status"] == "failed"
    [left] = cli.list()
    assert (left["task_id"], left["queue"], left["reason"], left["error"]) == (
        without_photo,
        VISION,
        "rejected",
        "model_unavailable",
    ), "the dead letter that could not be retried was not kept"


def test_dead_letters_are_archived_restored_and_deleted(broker: Broker, cli: DeadLetterCli) -> None:
    broker.publish(topology.SCAN.name, VISION, "garbage", **JSON)
    wait_for("the dead letter", lambda: broker.messages(DEAD_VISION))
    for command, leaves, comes_to in (
        ("archive", DEAD_VISION, ARCHIVED_VISION),
        ("restore", ARCHIVED_VISION, DEAD_VISION),
    ):
        assert cli(command, "--queue", VISION, "--yes")[0] == DONE
        assert not broker.messages(leaves)
        [letter] = broker.messages(comes_to)
        assert letter["properties"]["headers"]["x-death"][0]["queue"] == VISION, "the x-death header was not preserved"
    assert cli("discard", "--queue", VISION, "--yes")[0] == DONE
    assert not broker.messages(DEAD_VISION)


@pytest.mark.long
def test_show_finds_one_of_many_dead_letters(
    broker: Broker, cli: DeadLetterCli, rows: RewardRows, application: Application
) -> None:
    count = 300
    task_ids = add_dead_letters(application, [rows.user_id_at(position) for position in range(count)])
    listed = cli.list("--queue", REWARD)
    code, output = cli("show", "--task-id", task_ids[-1])
    assert len(broker.messages(DEAD_REWARD)) == count, "showing a dead letter changed the queue"
    assert [letter["task_id"] for letter in listed] == task_ids
    assert code == DONE
    # On a slow machine, progress messages follow the JSON output.
    shown, _ = json.JSONDecoder().raw_decode(output)
    assert (shown["task_id"], shown["queue"], shown["body"][0][0]["task_id"]) == (task_ids[-1], REWARD, task_ids[-1])


@pytest.mark.long
def test_replay_retries_rewards_and_archives_exhausted_ones(
    broker: Broker, rows: RewardRows, application: Application
) -> None:
    spent, *waiting = (rows.user_id_at(position) for position in range(26))
    broker.publish(topology.DLX.name, DEAD_REWARD, "garbage", **JSON)
    add_dead_letters(application, [spent], **{REPLAYS: MAX_REPLAYS})
    add_dead_letters(application, waiting)
    replay_until_granted(broker, rows, waiting)
    assert len(broker.messages(ARCHIVED_REWARD)) == 1
    with no_replay(application):
        [unreadable] = broker.messages(DEAD_REWARD)
    assert not unreadable["properties"].get("headers", {}).get(REPLAYS)


def test_character_outage_uses_no_replay_attempt(broker: Broker, rows: RewardRows, application: Application) -> None:
    def stopped_runs() -> float:
        return application.metric(REWARDS, "deadletters_replay_stopped_total", f'queue="{REWARD}"')

    users = [rows.user_id_at(position) for position in range(3)]
    with application.unreachable(CHARACTERS_PORT, REWARDS):
        add_dead_letters(application, users)
        before = stopped_runs()
        replay(broker)
        wait_for("a run that stops", lambda: stopped_runs() > before)
        with no_replay(application):
            letters = broker.messages(DEAD_REWARD)
        assert [letter["properties"]["headers"].get(REPLAYS) for letter in letters] == [None] * len(users)
    replay_until_granted(broker, rows, users)


def test_worker_crash_during_replay_loses_nothing(
    broker: Broker, rows: RewardRows, store: redis.Redis, application: Application
) -> None:
    users = [rows.user_id_at(position) for position in range(200)]
    add_dead_letters(application, users)
    processes = application.processes(REWARDS)
    with application.healthy_afterwards():
        replay(broker)
        wait_for("the first rewards", lambda: rows.granted, every_seconds=0.01)
        kill_processes(processes)
    assert broker.messages(DEAD_REWARD), "the replay finished before the worker crashed"
    store.delete(LOCK)  # simulate the lock's expiry
    replay_until_granted(broker, rows, users)
    wait_for("the dead letters to be gone", lambda: not broker.messages(DEAD_REWARD))
    assert not broker.messages(ARCHIVED_REWARD)
