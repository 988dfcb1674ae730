"""The event store keeps each event once despite redeliveries and crashes. Also tests what users see of the events."""

import uuid
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest

from app import topology
from app.character.client import CharacterClient
from app.db.database import create_database
from app.domain.rewards import Classification, RewardRequest, RewardStatus
from app.events import ScanCompleted
from app.events.my import save_my
from app.rules import RECYCLABLE
from lab.clients.rewards import RewardRows
from tests.common.clients import Broker, Json, ModelControl, Scans, wait_for
from tests.common.rewards import CAN, CELERY, UNKNOWN, assert_all_granted_once, celery_headers, submit, task_body
from tests.containers.support.application import CHARACTER, REWARDS, Application
from tests.containers.support.postgres_failover import read_postgres_settings

GRPC_PORT = 50051
COMPLETED = "scan.completed.v1"
GRANTED = "reward.granted.v1"
BURST = 40


@pytest.fixture(autouse=True)
def quick_model(model_client: ModelControl) -> Iterator[None]:
    with model_client.set(vision_seconds=0.0, answer_seconds=0.0):
        yield


def event_counts(rows: RewardRows) -> Counter[str]:
    """Counts the events of the test's users by type."""
    return Counter(kind for (kind,) in rows.query(f"SELECT type FROM events WHERE subject LIKE '{rows.prefix}-%'"))


def get_me(scans: Scans, user: str) -> Json:
    response = scans.http.get("/me", headers={"X-User-ID": user})
    assert response.status_code == 200, response.text
    found: Json = response.json()
    return found


def test_duplicate_messages_store_events_once(
    application: Application, scans: Scans, broker: Broker, rows: RewardRows
) -> None:
    user = rows.user_id_at(0)
    ends = [scans.settle(scans.submit_url(photo, user=user)) for photo in (CAN, CAN, UNKNOWN)]
    assert [end["result"]["reward"]["status"] for end in ends] == ["granted", "owned", "none"]
    wait_for("the events", lambda: event_counts(rows) == {COMPLETED: 3, GRANTED: 1})

    def worked_on() -> float:
        return application.metric(REWARDS, "scan_tasks_ended_total", f'task="{topology.REWARD_TASK.name}"')

    before = worked_on()
    for end in ends:
        request = {
            "task_id": end["task_id"],
            "user_id": user,
            "classification": end["result"]["classification"],
            "has_rules": end["result"]["rule"] is not None,
            "insufficient": bool(end["result"]["insufficiencies"]),
        }
        broker.publish(
            topology.REWARD.name, topology.REWARD_TASK.queue, task_body(request), headers=celery_headers(), **CELERY
        )
    wait_for("all to be worked on again", lambda: worked_on() == before + len(ends))
    assert event_counts(rows) == {COMPLETED: 3, GRANTED: 1}
    assert sum(category["count"] for category in get_me(scans, user)["scans"]) == 3


def test_killed_writers_lose_no_event(application: Application, scans: Scans, rows: RewardRows) -> None:
    with application.healthy_afterwards(), application.quick_retries():
        tasks = submit(scans, rows, BURST // 2)
        application.kill(CHARACTER, REWARDS)
        tasks += submit(scans, rows, BURST // 2, first=BURST // 2)
        application.kill(CHARACTER)
        assert_all_granted_once(scans, rows, tasks, 180)
    assert event_counts(rows) == {COMPLETED: BURST, GRANTED: BURST}


@pytest.mark.long
def test_me_lists_scans_and_characters(application: Application, scans: Scans, rows: RewardRows) -> None:
    user = rows.user_id_at(0)
    assert get_me(scans, user) == {"scans": [], "characters": [], "last_visit": None}
    start = datetime.now(UTC)
    ends = [scans.settle(scans.submit_url(photo, user=user)) for photo in (UNKNOWN, CAN, CAN)]
    can = ends[1]["result"]
    found = get_me(scans, user)
    categories = [
        (category["major_category"], category["middle_category"], category["count"]) for category in found["scans"]
    ]
    assert categories[0] == (RECYCLABLE, can["classification"]["middle_category"], 2)
    assert [count for *_, count in categories] == [2, 1]
    [character] = found["characters"]
    assert can["reward"]["character"].items() <= character.items()
    assert start < datetime.fromisoformat(found["last_visit"]) < datetime.now(UTC)
    with application.unreachable(GRPC_PORT, "scan-api"):
        response = scans.http.get("/me", headers={"X-User-ID": user})
        assert (response.status_code, response.json()["type"]) == (503, "urn:eco2:problem:character-unavailable")
    with application.unreachable(GRPC_PORT, "scan-api", silently=True):
        response = scans.http.get("/me", headers={"X-User-ID": user})
        assert response.status_code == 503
        assert response.elapsed < timedelta(seconds=20), "the call to Character did not time out promptly"
    wait_for("the page again", lambda: scans.http.get("/me", headers={"X-User-ID": user}).status_code == 200)


def replay(application: Application, *, since: datetime, consumer: str = "my") -> str:
    """Runs the replay command and returns its final output."""
    words = ("replay", f"--from={since.isoformat()}", f"--consumer={consumer}")
    return application.exec(CHARACTER, "python", "-m", "app.events", *words).stdout.splitlines()[-1]


@pytest.mark.long
def test_replay_restores_lost_ownerships(application: Application, scans: Scans, rows: RewardRows) -> None:
    start = datetime.now(UTC)
    assert_all_granted_once(scans, rows, submit(scans, rows, 3), 60)
    rows.query(f"DELETE FROM character_ownerships WHERE user_id <> '{rows.user_id_at(1)}' AND granted_at >= '{start}'")
    assert replay(application, since=start, consumer="ownerships").endswith("6 events, 2 rows changed")
    assert rows.are_complete()
    assert replay(application, since=start, consumer="ownerships").endswith("6 events, 0 rows changed")


@pytest.mark.long
def test_replay_restores_only_missing_rows(application: Application, scans: Scans, rows: RewardRows) -> None:
    start = datetime.now(UTC)
    tasks = submit(scans, rows, 5)
    assert_all_granted_once(scans, rows, tasks, 60)
    before = [get_me(scans, rows.user_id_at(position)) for position in range(5)]
    assert replay(application, since=start).endswith("10 events, 0 rows changed")
    for table in ("my_scans", "user_characters"):
        rows.query(f"DELETE FROM {table} WHERE user_id = '{rows.user_id_at(3)}'")
    rows.query(f"UPDATE my_scans SET major_category = 'spoilt' WHERE user_id = '{rows.user_id_at(4)}'")
    assert get_me(scans, rows.user_id_at(3))["scans"] == []
    assert replay(application, since=start).endswith("10 events, 3 rows changed")
    assert [get_me(scans, rows.user_id_at(position)) for position in range(5)] == before


def test_batch_with_duplicates_counts_each_scan_once(application: Application, scans: Scans, rows: RewardRows) -> None:
    """Kafka can deliver an event twice within one batch."""
    user = rows.user_id_at(0)
    seen = Classification(major_category=RECYCLABLE, middle_category='"종이" \\')
    scan = {"user_id": user, "classification": seen, "has_rules": True, "insufficient": False}
    first, second = (ScanCompleted(task_id=str(uuid.uuid4()), completed_at=datetime.now(UTC), **scan) for _ in "12")
    database = create_database(read_postgres_settings(application), connections=1)
    save_my(database)([first, second, first])
    database.dispose()
    [category] = get_me(scans, user)["scans"]
    assert (category["middle_category"], category["count"]) == (seen.middle_category, 2)


@pytest.mark.long
def test_replay_reports_skipped_events(application: Application, scans: Scans, rows: RewardRows) -> None:
    """This happens after a rollback to the last release."""
    start = datetime.now(UTC)
    scans.settle(scans.submit_url(UNKNOWN, user=rows.user_id_at(0)))
    rows.query(
        f"UPDATE events SET event = replace(event, '{COMPLETED}', 'later') WHERE subject = '{rows.user_id_at(0)}'"
    )
    words = ("replay", f"--from={start.isoformat()}", "--consumer=my")
    result = application.exec(CHARACTER, "python", "-m", "app.events", *words, check=False)
    assert result.returncode == 1
    assert result.stdout.splitlines() == [
        "done: 1 events, 0 rows changed",
        "events skipped because this release does not know their types: 1",
    ]


@pytest.mark.long
def test_retention_deletes_old_events(application: Application, scans: Scans, rows: RewardRows) -> None:
    scans.settle(scans.submit_url(UNKNOWN, user=rows.user_id_at(0)))
    wait_for("its event", lambda: event_counts(rows) == {COMPLETED: 1})
    rows.query(
        "INSERT INTO events (position, source, id, type, subject, time, event) OVERRIDING SYSTEM VALUE "
        f"VALUES (-1, '/test', '{rows.prefix}', 'old', '{rows.user_id_at(1)}', now() - interval '25 hours', '')"
    )
    with application.env(CHARACTER, EVENT_RETENTION_DAYS="1"):
        wait_for("the old one to go", lambda: event_counts(rows) == {COMPLETED: 1})


@pytest.mark.long
def test_kafka_outbox_table_stays_empty(application: Application, rows: RewardRows) -> None:
    """Debezium reads PostgreSQL's WAL. The topics' consumers update the projection."""

    def passed() -> list[tuple[int, int]]:
        return rows.query("SELECT n_tup_ins, n_tup_del FROM pg_stat_user_tables WHERE relname = 'outbox'")

    seen = Classification(major_category=RECYCLABLE, middle_category="종이")
    scan = RewardRequest(
        task_id=str(uuid.uuid4()), user_id=rows.user_id_at(0), classification=seen, has_rules=True, insufficient=False
    )
    [(inserted, deleted)] = passed()
    with application.env(CHARACTER, EVENT_BUS="kafka"):
        port = application.port(CHARACTER, GRPC_PORT)
        with closing(CharacterClient("127.0.0.1", port, timeout_seconds=20)) as client:
            for _ in range(2):
                client.record_scan(scan)
            assert event_counts(rows) == {COMPLETED: 1}
            assert {client.grant_reward(scan).status for _ in range(2)} == {RewardStatus.GRANTED}
    assert event_counts(rows) == {COMPLETED: 1, GRANTED: 1}
    wait_for("two events to have passed", lambda: passed() == [(inserted + 2, deleted + 2)])
    assert rows.query("SELECT count(*) FROM outbox") == [(0,)]
    assert rows.copies == []


FIRST_FORMAT = """
import sys

from alembic import command
from alembic.config import Config
from sqlalchemy import text

from app.db.database import create_database
from app.db.schema import MIGRATIONS, migrate
from app.events.my import read_user
from app.settings import PostgresSettings

database = create_database(PostgresSettings(), connections=1)
config = Config()
config.set_main_option("script_location", str(MIGRATIONS))
with database.begin() as connection:
    config.attributes["connection"] = connection
    command.upgrade(config, "0001")
    for statement in sys.argv[1:]:
        connection.execute(text(statement))
migrate(database)
with database.connect() as connection:
    print(connection.execute(text("SELECT count(*) FROM reward_decisions")).scalar())
for owned in read_user(database, "minji").characters:
    print(owned.character.name)
"""


def test_migration_keeps_existing_characters(application: Application) -> None:
    new = f"new_{uuid.uuid4().hex[:12]}"
    application.query(f"CREATE DATABASE {new}")
    decision = (
        "INSERT INTO reward_decisions VALUES (gen_random_uuid(), 'minji', 'granted', 'char-can', 'Can', 'can', 'Hi', 1)"
    )
    copy = "INSERT INTO user_characters VALUES (gen_random_uuid(), 'minji', 'char-can', 'Can', 'can', 'Hi', now())"
    try:
        command = ("env", f"POSTGRES_DATABASE={new}", "python", "-c", FIRST_FORMAT, decision, copy)
        assert application.exec(CHARACTER, *command).stdout.split() == ["1", "Can"]
    finally:
        application.query(f"DROP DATABASE {new} WITH (FORCE)")
