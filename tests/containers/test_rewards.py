"""Rewards are decided separately from the answer, stored once, and never lost when a dependency is unavailable."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from app import topology
from app.deadletters.replay import MAX_REPLAYS
from lab.clients.rewards import FLUSH_SECONDS, RewardRows
from tests.common.clients import Broker, ModelControl, Scans, wait_for
from tests.common.load import percentile
from tests.common.rewards import CAN, EVENT, UNKNOWN, Arrivals, assert_all_granted_once, event, reward_of, submit
from tests.containers.support.application import BEAT, CHARACTER, COPIES, OWNERSHIPS, REWARDS, Application
from tests.containers.support.leftovers import no_replay

SAVERS = (OWNERSHIPS, COPIES)
DEAD = topology.dead_letter_queue(topology.REWARD_TASK.queue)
SOME = 12
"""More than one replay batch."""


@pytest.fixture(scope="module")
def fast_replays(application: Application) -> Iterator[None]:
    """Shortens the retry delays, and replays dead letters every second."""
    with application.quick_retries(), application.env(BEAT, DEADLETTER_REPLAY_SECONDS="1"):
        yield


def test_scan_grants_character_once_in_both_tables(scans: Scans, model: ModelControl, rows: RewardRows) -> None:
    first = reward_of(scans.settle(scans.submit_url(CAN, user=rows.user_id_at(0))))
    assert first["status"] == "granted"
    assert set(first["character"]) == {"code", "name", "type", "dialog"}
    second = reward_of(scans.settle(scans.submit_url(CAN, user=rows.user_id_at(0))))
    assert second == {"status": "owned", "character": first["character"]}
    wait_for("its rows", rows.are_complete)
    assert len(rows.granted) == 1


def test_last_event_and_status_agree_on_reward(scans: Scans, model: ModelControl, rows: RewardRows) -> None:
    task_id = scans.submit_url(CAN, user=rows.user_id_at(0))
    [*_, last] = scans.events(task_id)
    assert reward_of(last.data)["status"] in ("pending", "granted")
    settled = scans.settle(task_id)
    [again] = scans.events(task_id)
    assert again.data == settled


def test_tables_store_provider_subject_as_user_id(scans: Scans, model: ModelControl, rows: RewardRows) -> None:
    subjects = [
        f"{rows.prefix}-{subject}" for subject in ("auth0|5f7c", "minji+eco2@example.com", "CN=민지,OU='앱'%2F:")
    ]
    subjects.append(f"{rows.prefix}-".ljust(255, "x"))
    assert_all_granted_once(scans, rows, [scans.submit_url(CAN, user=subject) for subject in subjects], 60)
    assert {user for user, _ in rows.copies} == set(subjects)


@pytest.mark.long
@pytest.mark.rabbitmq
def test_rewards_are_saved_promptly_in_batches(
    application: Application, scans: Scans, model: ModelControl, rows: RewardRows
) -> None:
    def inserts(saver: str) -> tuple[float, float]:
        """Returns the batch worker's numbers of INSERTs and of inserted rows."""
        count, written = (application.metric(saver, f"saver_insert_rows_{what}") for what in ("count", "sum"))
        return count, written

    before = {saver: inserts(saver) for saver in SAVERS}
    with Arrivals(rows) as arrivals:
        assert_all_granted_once(scans, rows, submit(scans, rows, 60), 60)
    seconds = percentile(arrivals.seconds_since(rows.decided), 0.5)
    assert seconds <= 3 * FLUSH_SECONDS, "saving took much longer than the flush interval"
    for saver in SAVERS:
        count, written = (after - then for then, after in zip(before[saver], inserts(saver), strict=True))
        assert written / count >= 5, f"{saver} inserts {written / count:.1f} rows at a time"


def wait_for_replays(application: Application) -> None:
    """Waits until more replays than a letter's replay limit have found Character unavailable."""

    def held_back() -> float:
        metric = "deadletters_replay_stopped_total"
        return application.metric(REWARDS, metric, f'queue="{topology.REWARD_TASK.queue}"')

    before = held_back()
    # A reward must first use up its retries, each of which may last until the Character call's timeout.
    wait_for("replays that are held back", lambda: held_back() > before + MAX_REPLAYS, 180)


def test_rewards_are_granted_once_after_character_outage(
    fast_replays: None, application: Application, scans: Scans, model: ModelControl, broker: Broker, rows: RewardRows
) -> None:
    def all_are_dead() -> bool:
        """Some letters are invisible while a replay holds them to check whether Character is back.

        The count includes the scan that earns nothing, because its event still has to be written.
        """
        return len(broker.messages(DEAD)) == len(tasks) + 1

    with application.without(CHARACTER):
        nothing = scans.submit_url(UNKNOWN, user=rows.user_id_at(SOME))
        tasks = submit(scans, rows, SOME)
        ends = [scans.finish(task) for task in tasks]
        assert {end["status"] for end in ends} == {"completed"}, "the Character outage made scans fail"
        assert {reward_of(end)["status"] for end in ends} == {"pending"}
        assert reward_of(scans.settle(nothing)) == {"status": "none"}, "an ineligible scan waits for Character"
        wait_for("the last retry to fail", all_are_dead)
        wait_for_replays(application)
        wait_for("all to be there still: an outage uses no replay up", all_are_dead)
        assert not rows.granted
    assert_all_granted_once(scans, rows, tasks, 120)


@contextmanager
def read_only_postgres(query: Callable[[str], object]) -> Iterator[None]:
    # Existing connections keep the settings that they were opened with.
    new_connections = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'eco2'"
    try:
        query("ALTER DATABASE character SET default_transaction_read_only = on")
        query(new_connections)
        yield
    finally:
        query("ALTER DATABASE character RESET default_transaction_read_only")
        query(new_connections)


def test_rewards_are_saved_once_after_read_only_postgres_recovers(
    fast_replays: None, application: Application, scans: Scans, model: ModelControl, broker: Broker, rows: RewardRows
) -> None:
    before = application.restarts(CHARACTER, *SAVERS)
    of_event = RewardRows(rows.query, f"event-{rows.prefix}")
    with read_only_postgres(application.query):
        broker.publish(topology.REWARD_EVENTS.name, "", event(of_event.user_id_at(0)), **EVENT)
        tasks = submit(scans, rows, SOME)
        assert {scans.finish(task)["status"] for task in tasks} == {"completed"}
        wait_for_replays(application)
        assert not rows.granted + of_event.ownerships + of_event.copies, (
            "rows were written although PostgreSQL should be read-only"
        )
        assert application.restarts(CHARACTER, *SAVERS) == before, "the database outage restarted a service"
    wait_for("the event's rows", lambda: len(of_event.ownerships) == len(of_event.copies) == 1)
    assert_all_granted_once(scans, rows, tasks, 120)


@pytest.mark.long
def test_replay_skips_poison_messages(fast_replays: None, application: Application, broker: Broker) -> None:
    future = event("poisoner", type="reward.granted.v2")
    poison = {
        topology.REWARD_TASK.queue: (topology.REWARD.name, '{"task": 1}'),
        topology.SAVE_OWNERSHIP: (topology.CHARACTER.name, future),
        topology.SAVE_CHARACTER: (topology.CHARACTER.name, future),
    }

    def looks() -> list[int]:
        """Counts, for each queue, the replays that left its letter in place."""
        logs = application.logs(REWARDS)
        return [logs.count(f"{queue}: 0 letters replayed, 0 archived") for queue in poison]

    before = looks()
    for queue, (exchange, body) in poison.items():
        broker.publish(exchange, queue, body, **EVENT)
    wait_for(
        "more replays than a letter has tries",
        lambda: all(now > then + MAX_REPLAYS for now, then in zip(looks(), before, strict=True)),
    )
    with no_replay(application):
        for queue in poison:
            assert len(broker.messages(topology.dead_letter_queue(queue))) == 1, (
                "the poison message left its dead-letter queue"
            )
            assert not broker.messages(topology.archive_queue(queue))
