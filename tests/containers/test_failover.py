"""Tests PostgreSQL's clients when the primary changes, and PostgreSQL when a client's node dies."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from sqlalchemy import Connection, Engine, text

from app.db.database import create_database
from app.kafka.slot import DeliveryTracker, ReplicationSlot, read_progress
from lab.clients.rewards import RewardRows
from tests.common.clients import ModelControl, Scans, wait_for
from tests.common.rewards import assert_all_granted_once, submit
from tests.containers.support.application import CHARACTER, COPIES, OWNERSHIPS, Application
from tests.containers.support.postgres_failover import read_postgres_settings, severed

CLIENTS = (CHARACTER, OWNERSHIPS, COPIES)
SOON_SECONDS = 60
"""Without their own timeouts, both ends of a connection wait for 15 minutes or longer."""


@pytest.mark.long
def test_rewards_resume_after_silent_connection_loss(
    application: Application, scans: Scans, model: ModelControl, rows: RewardRows
) -> None:
    tasks = submit(scans, rows, 2)
    assert_all_granted_once(scans, rows, tasks, SOON_SECONDS)
    restarts = application.restarts(*CLIENTS)
    sessions = "SELECT pid FROM pg_stat_activity WHERE application_name = 'eco2'"
    with ExitStack() as stack:
        before = set(application.query(sessions))
        for client in CLIENTS:
            stack.enter_context(severed(application, client))
        tasks += submit(scans, rows, 5, first=len(tasks))
        assert_all_granted_once(scans, rows, tasks, SOON_SECONDS)
        wait_for("the silent sessions to end", lambda: not before & set(application.query(sessions)), SOON_SECONDS)
    assert application.restarts(*CLIENTS) == restarts


@pytest.mark.long
def test_lost_commit_response_grants_once(
    application: Application, scans: Scans, model: ModelControl, rows: RewardRows
) -> None:
    """The commit is in the WAL and waiting for a standby when its connection is terminated."""

    def wait_for_standby(name: str) -> None:
        application.query(f"ALTER SYSTEM SET synchronous_standby_names = '{name}'")
        application.query("SELECT pg_reload_conf()")

    end_waiting = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    try:
        wait_for_standby("absent")
        tasks = submit(scans, rows, 1)
        wait_for("a commit that waits", lambda: application.query(end_waiting))
        wait_for("its event", lambda: rows.query(f"SELECT 1 FROM events WHERE id = '{tasks[0]}'"))
    finally:
        wait_for_standby("")
    assert_all_granted_once(scans, rows, tasks, SOON_SECONDS)
    assert rows.query(f"SELECT count(*) FROM events WHERE id = '{tasks[0]}'") == [(2,)]


@pytest.fixture
def database(application: Application) -> Iterator[Engine]:
    """Provides a database with two test tables instead of the application's."""
    settings = read_postgres_settings(application)
    application.query("CREATE SCHEMA marks")
    application.query("CREATE TABLE marks.events (position bigint GENERATED ALWAYS AS IDENTITY)")
    application.query("CREATE TABLE marks.outbox_progress (LIKE public.outbox_progress)")
    engine = create_database(settings, connections=2, statement_seconds=SOON_SECONDS)
    yield engine
    engine.dispose()
    application.query("DROP SCHEMA marks CASCADE")


def test_position_counts_as_delivered_only_when_all_lower_ones_are_confirmed(database: Engine) -> None:
    marks = DeliveryTracker()
    write = text("INSERT INTO marks.events DEFAULT VALUES")

    def end_of_log(connection: Connection) -> int:
        return int(connection.execute(text("SELECT pg_current_wal_lsn() - '0/0'")).scalar_one())

    def delivered(connection: Connection, confirmed: int) -> int:
        slot = ReplicationSlot(confirmed=confirmed, is_read=True)
        marks.record_confirmed_position(connection, read_progress(connection, "server", slot), slot)
        return read_progress(connection, "server", slot).delivered

    with database.connect() as connection, database.connect() as slow:
        connection.execute(text("SET search_path = marks"))
        slow.execute(write)
        connection.execute(write)
        connection.commit()
        after_second = end_of_log(connection)
        assert delivered(connection, after_second + 2**30) == 0, "an uncommitted event counts as delivered"
        slow.commit()
        assert delivered(connection, after_second) == 0, "an event that Debezium has not confirmed counts as delivered"
        assert delivered(connection, end_of_log(connection)) == 2

        connection.execute(write)
        connection.commit()
        assert delivered(connection, after_second) == 2
        connection.execute(text("UPDATE outbox_progress SET begun_at = clock_timestamp()"))
        start_of_slot = end_of_log(connection)
        connection.execute(text("CREATE TABLE replayed ()"))
        connection.commit()
        assert delivered(connection, start_of_slot) == 2, "a new slot's unconfirmed replay changed the position"
