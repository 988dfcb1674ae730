"""An erased user is removed from every store, and late messages do not restore their data."""

import json
import subprocess
import sys
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import httpx
import pytest
from sqlalchemy import Engine

from app import topology
from app.character.client import CharacterClient
from app.character.erasure import erase_user
from app.db.database import create_database
from app.db.schema import migrate
from app.db.tables import metadata
from app.domain.rewards import Classification, RewardRequest, RewardStatus
from app.events import CONTENT_TYPE, Event, RewardGranted, read_event, write_event
from app.events.my import update_projection
from app.events.saving import save_ownerships, save_user_characters
from app.events.store import resend_events
from app.rules import RECYCLABLE
from app.settings import PostgresSettings
from app.state.record import WEBHOOKS, Step, step_key
from lab.clients.rewards import RewardRows
from tests.common.clients import Broker, ModelControl, Scans, wait_for
from tests.common.releases import POSTGRES_FORMATS
from tests.common.rewards import CAN, CELERY, EVENT, UNKNOWN, celery_headers, reward_of, task_body
from tests.containers.support.application import API, CHARACTER, COPIES, OWNERSHIPS, REWARDS, WORKER, Application

GRPC_PORT = 50051
TABLES = {"events", "my_scans", "reward_decisions", "character_ownerships", "user_characters"}
NOTHING = {"scans": [], "characters": [], "last_visit": None}
_DOCUMENTED_COMMAND = "python3 -m eco2 compose exec scan-api python -m app.erasure minji"
COMMAND = _DOCUMENTED_COMMAND.partition(f" {API} ")[2].split()[:-1]


@pytest.fixture(autouse=True)
def quick_model(model_client: ModelControl) -> Iterator[None]:
    with model_client.set(vision_seconds=0.0, answer_seconds=0.0):
        yield


@pytest.fixture(scope="module")
def postgres(application: Application) -> PostgresSettings:
    return PostgresSettings(
        postgres_host="127.0.0.1",
        postgres_port=application.port("postgres", 5432),
        postgres_password=application.exec(CHARACTER, "printenv", "POSTGRES_PASSWORD").stdout.strip(),
    )


@pytest.fixture
def database(postgres: PostgresSettings) -> Iterator[Engine]:
    """Provides a database engine for writing rows as the batch workers and replays do."""
    engine = create_database(postgres, connections=1)
    yield engine
    engine.dispose()


def erase(scans: Scans, user: str) -> httpx.Response:
    return scans.http.delete("/me", headers={"X-User-ID": user.encode()})


def rows_with(application: Application, text: str) -> dict[str, list[str]]:
    """Returns the rows of all tables that contain the text in any column."""
    tables = application.query("SELECT tablename FROM pg_tables WHERE schemaname = 'public'")
    selects = (f"SELECT '{table}' AS name, t::text AS line FROM {table} t" for (table,) in tables)
    having = f"FROM ({' UNION ALL '.join(selects)}) lines WHERE strpos(line, '{text}') > 0"
    return dict(application.query(f"SELECT name, array_agg(line ORDER BY line) {having} GROUP BY name"))


def keys_with(application: Application, *texts: str) -> set[str]:
    """Returns the kinds of Redis keys whose name or value contains one of the texts."""
    with application.redis(binary=True) as redis:
        readers = {b"string": redis.get, b"hash": redis.hgetall, b"stream": redis.xrange}
        contents = {key: repr((key, readers.get(redis.type(key), redis.dump)(key))) for key in redis.scan_iter()}
    return {key.decode().partition(":")[0] for key, its in contents.items() if any(text in its for text in texts)}


def earn_character(application: Application, user: str) -> str:
    """Submits a scan that earns a character, and waits until it is in all tables."""
    scans = application.scans
    task = scans.submit_url(CAN, user=user)
    assert reward_of(scans.settle(task))["status"] == "granted"
    wait_for("rows in all tables", lambda: set(rows_with(application, user)) == TABLES)
    return task


def events_of(application: Application, user: str) -> list[Event]:
    stored = application.query(f"SELECT event FROM events WHERE subject = '{user}' ORDER BY position")
    return [read_event(body.encode(), CONTENT_TYPE, Event) for (body,) in stored]


def paper_request(user: str, completed_at: datetime | None) -> RewardRequest:
    """Returns a reward request for paper, which earns a different character than a can does."""
    return RewardRequest(
        task_id=str(uuid.uuid4()),
        user_id=user,
        classification=Classification(major_category=RECYCLABLE, middle_category="종이"),
        has_rules=True,
        insufficient=False,
        completed_at=completed_at,
    )


def dead_letters(broker: Broker, *queues: str) -> int:
    return sum(len(broker.messages(topology.dead_letter_queue(queue))) for queue in queues)


def test_erased_user_is_removed_from_all_stores_and_can_return(
    application: Application, scans: Scans, rows: RewardRows
) -> None:
    user = f"{rows.prefix}-a|민:지%_"
    other = rows.user_id_at(1)
    mark = f"{rows.prefix}-a"
    task = earn_character(application, user)
    others_task = earn_character(application, other)
    sent = {"json": {"image_url": UNKNOWN}, "headers": {"X-User-ID": user.encode(), "Idempotency-Key": "one"}}
    keyed = scans.http.post("/classify/async", **sent).json()["task_id"]
    scans.settle(keyed)
    assert keys_with(application, mark) == {"task", "step", "idempotency"}
    others_rows = rows_with(application, other)

    for _ in range(2):
        response = erase(scans, user)
        assert (response.status_code, response.content) == (204, b"")
        assert rows_with(application, mark) == {}
        assert keys_with(application, mark) == set()
    assert keys_with(application, task, keyed) == {"erased"}
    assert scans.http.get(f"/task/{task}/status").status_code == 404
    assert scans.http.get("/me", headers={"X-User-ID": user.encode()}).json() == NOTHING
    assert rows_with(application, other) == others_rows
    assert scans.status(others_task)["status"] == "completed"

    earn_character(application, user)
    assert scans.http.post("/classify/async", **sent).json()["task_id"] != keyed
    assert [service for service in (API, WORKER, REWARDS, CHARACTER) if mark in application.logs(service)] == []


def test_erasure_drops_running_scan(
    application: Application, scans: Scans, broker: Broker, model_client: ModelControl, rows: RewardRows, photo: Path
) -> None:
    def dropped() -> float:
        return application.metric(WORKER, "scan_tasks_ended_total", 'end="dropped"')

    user = rows.user_id_at(0)
    queues = [task.queue for task in topology.CHAIN]
    before = dropped(), dead_letters(broker, *queues)
    with model_client.set(vision_seconds=4.0):
        task = scans.submit(photo, user)
        assert "photo" in keys_with(application, task)
        with scans.stream(task) as events:
            assert next(event for event in events if event.data["status"] == "processing")
            assert erase(scans, user).status_code == 204
            assert [event.data["error"]["code"] for event in events] == ["erased"]
    wait_for("its message to be dropped", lambda: dropped() > before[0])
    assert dead_letters(broker, *queues) == before[1]
    assert keys_with(application, task, user) == {"erased"}
    assert rows_with(application, user) == {}


@pytest.mark.long
def test_erasure_removes_pending_webhooks(application: Application, scans: Scans, rows: RewardRows) -> None:
    """The entries are pending for another relay, so this API does not publish them."""
    user = rows.user_id_at(0)
    other = rows.user_id_at(1)
    with application.redis() as redis:
        waiting = redis.pipeline()
        for whose in [user] * 250 + [other]:
            waiting.xadd(WEBHOOKS, {"user_id": whose})
        waiting.xreadgroup("relay", "test", {WEBHOOKS: ">"})
        *numbers, _ = waiting.execute()
        try:
            assert erase(scans, user).status_code == 204
            assert [fields["user_id"] for _, fields in redis.xrange(WEBHOOKS, numbers[0])] == [other]
        finally:
            redis.xdel(WEBHOOKS, *numbers)
            redis.xack(WEBHOOKS, "relay", *numbers)


@pytest.mark.long
@pytest.mark.rabbitmq
@pytest.mark.parametrize("is_back", [False, True], ids=["gone", "back"])
def test_late_messages_and_replays_do_not_restore_erased_user(
    application: Application, scans: Scans, broker: Broker, database: Engine, rows: RewardRows, is_back: bool
) -> None:
    user = rows.user_id_at(0)
    reward = topology.REWARD_TASK
    earn_character(application, user)
    completed, granted = old = events_of(application, user)
    decided = RewardRequest.model_validate({name: getattr(completed, name) for name in RewardRequest.model_fields})
    late = [decided, paper_request(user, datetime.now(UTC)), paper_request(user, None)]
    assert erase(scans, user).status_code == 204
    if is_back:
        earn_character(application, user)
    before = rows_with(application, user)

    def saved() -> list[float]:
        return [application.metric(saver, "batch_saved_total") for saver in (OWNERSHIPS, COPIES)]

    def decisions() -> float:
        return application.metric(CHARACTER, "character_decisions_total")

    queues = (reward.queue, topology.SAVE_OWNERSHIP, topology.SAVE_CHARACTER)
    saved_before = saved()
    decided_before = decisions()
    dead = dead_letters(broker, *queues)
    for request in late:
        body = task_body(request.model_dump(mode="json", exclude_none=True))
        broker.publish(reward.exchange, reward.queue, body, headers=celery_headers(), **CELERY)
    broker.publish(topology.REWARD_EVENTS.name, "", write_event(granted), **EVENT)
    wait_for("the late rewards", lambda: decisions() >= decided_before + len(late))
    wait_for("the savers", lambda: all(now > was for now, was in zip(saved(), saved_before, strict=True)))
    assert dead_letters(broker, *queues) == dead

    # Simulate events from the topics, or from a replay that read them before the erasure.
    with database.begin() as connection:
        assert update_projection(connection, old) == 0
        resend_events(connection, old)
        passed = connection.exec_driver_sql("SELECT pg_stat_get_xact_tuples_inserted('outbox'::regclass)")
        assert passed.scalar() == 0
    assert rows_with(application, user) == before

    with closing(CharacterClient("127.0.0.1", application.port(CHARACTER, GRPC_PORT), timeout_seconds=20)) as client:
        assert client.grant_reward(paper_request(user, datetime.now(UTC))).status is RewardStatus.GRANTED
    assert (user, "char-paper") in rows.granted, "a late message prevented the new grant"


@pytest.mark.long
@pytest.mark.rabbitmq
def test_future_dated_erasure_blocks_rewards_until_repeated(
    application: Application, scans: Scans, rows: RewardRows
) -> None:
    user = rows.user_id_at(0)
    assert erase(scans, user).status_code == 204
    application.query(f"UPDATE erasures SET erased_at = now() + interval '9 hours' WHERE user_hash = sha256('{user}')")
    assert reward_of(scans.settle(scans.submit_url(CAN, user=user))) == {"status": "none"}
    assert rows_with(application, user) == {}
    assert "erasure is dated in the future" in application.logs(CHARACTER)
    assert erase(scans, user).status_code == 204
    earn_character(application, user)


def test_erasure_drops_the_late_reward_of_a_worker_whose_clock_is_ahead(
    application: Application, scans: Scans, rows: RewardRows
) -> None:
    user = rows.user_id_at(0)
    ahead = datetime.now(UTC) + timedelta(hours=9)
    task = scans.submit_url(CAN, user=user)
    scans.settle(task)
    with application.redis() as redis:
        answer = step_key(task, Step.ANSWER)
        output = json.loads(redis.hget(answer, "output"))
        redis.hset(answer, "output", json.dumps(output | {"completed_at": ahead.isoformat()}))
    with closing(CharacterClient("127.0.0.1", application.port(CHARACTER, GRPC_PORT), timeout_seconds=20)) as client:
        # The second erasure finds no scan in Redis.
        for _ in range(2):
            assert erase(scans, user).status_code == 204
            assert client.grant_reward(paper_request(user, ahead)).status is RewardStatus.NONE
    assert rows_with(application, user) == {}


def test_batch_keeps_only_grants_made_after_erasure(
    application: Application, database: Engine, rows: RewardRows
) -> None:
    user = rows.user_id_at(0)
    earn_character(application, user)
    _, before = events_of(application, user)
    erase_user(database, user)
    earn_character(application, user)
    _, after = events_of(application, user)
    application.query(f"DELETE FROM character_ownerships WHERE user_id = '{user}'")
    save_ownerships(database)([before, after])
    assert rows.query(f"SELECT task_id::text FROM character_ownerships WHERE user_id = '{user}'") == [(after.task_id,)]


def test_erasure_waits_for_a_batch_that_is_being_saved(
    application: Application, scans: Scans, database: Engine, rows: RewardRows
) -> None:
    user = rows.user_id_at(0)
    earn_character(application, user)
    old = events_of(application, user)
    application.query(f"DELETE FROM my_scans WHERE user_id = '{user}'")
    with database.begin() as connection:
        assert update_projection(connection, old) == 1
        response = erase(scans, user)
        assert (response.status_code, response.json()["type"]) == (503, "urn:eco2:problem:character-unavailable")
    assert erase(scans, user).status_code == 204
    assert rows_with(application, user) == {}


def test_batch_waits_for_an_erasure_and_then_saves_nothing(
    application: Application, postgres: PostgresSettings, database: Engine, rows: RewardRows
) -> None:
    user = rows.user_id_at(0)
    earn_character(application, user)
    grants = [event for event in events_of(application, user) if isinstance(event, RewardGranted)]
    patient = create_database(postgres, connections=2, statement_seconds=60)
    with patient.connect() as first, patient.connect() as second:
        for connection in (first, second):
            connection.exec_driver_sql("SET lock_timeout = 0")
            connection.commit()
    with ThreadPoolExecutor() as threads:
        with database.begin() as erasing:
            erasing.exec_driver_sql(f"SELECT record_erasure('{user}')")
            saves = [threads.submit(save(patient), grants) for save in (save_ownerships, save_user_characters)]
            waiting = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
            wait_for("both savers to wait", lambda: application.query(waiting) == [(2,)])
            for table in TABLES:
                erasing.exec_driver_sql(f"DELETE FROM {table} t WHERE strpos(t::text, '{user}') > 0")
        for saving in saves:
            saving.result()
    patient.dispose()
    assert rows_with(application, user) == {}


@pytest.mark.long
def test_erase_command_completes_interrupted_erasure(application: Application, scans: Scans, rows: RewardRows) -> None:
    user = rows.user_id_at(0)
    earn_character(application, user)
    with application.unreachable(GRPC_PORT, API):
        failed = application.exec(API, *COMMAND, user, check=False)
    assert failed.returncode == 1
    assert "run the command again" in failed.stderr
    assert (keys_with(application, user), set(rows_with(application, user))) == (set(), TABLES)
    assert application.exec(API, *COMMAND, user).stdout.startswith("done")
    assert rows_with(application, user) == {}


REWARDING = """
import sys

from app.character.catalogue.snapshot import Row, Snapshot
from app.character.database import create_database
from app.character.decisions import Decisions
from app.character.migrate import migrate
from app.character.rewards import RewardRequest
from app.events import RewardGranted
from app.savers.saving import save_ownerships, save_user_characters
from app.settings import PostgresSettings

database = create_database(PostgresSettings(), connections=1, statement_seconds=60)
migrate(database)
row = Row(code="char-paper", name="P", match_label="종이", type_label="T", dialog="D", version=1, deleted=False)
catalogue = Snapshot({row.code: row})
for scan in map(RewardRequest.model_validate_json, sys.argv[1:]):
    reward = Decisions(database).decide(scan, catalogue).reward
    granted = RewardGranted(
        user_id=scan.user_id, task_id=scan.task_id, character=reward.character, granted_at=reward.decided_at
    )
    for save in (save_ownerships, save_user_characters):
        save(database)([granted])
"""
"""Handles rewarded scans as Character, reward-worker and the batch workers do. It imports the old releases' modules."""


@pytest.mark.long
@pytest.mark.parametrize("schema", sorted(POSTGRES_FORMATS.keys() - {1}))
def test_older_release_keeps_data_and_respects_erasures(
    application: Application, postgres: PostgresSettings, schema: int
) -> None:
    """Schema 1 has no events. test_event_store.py migrates it."""
    name = f"new_{uuid.uuid4().hex[:12]}"
    settings = postgres.model_copy(update={"postgres_database": name})
    variables = {field.upper(): str(value) for field, value in settings}
    variables["POSTGRES_PASSWORD"] = settings.postgres_password.get_secret_value()
    database = create_database(settings, connections=1, statement_seconds=60)

    def reward_as_released(*scans: RewardRequest) -> None:
        words = [sys.executable, "-c", REWARDING, *(scan.model_dump_json() for scan in scans)]
        subprocess.run(words, cwd=POSTGRES_FORMATS[schema].root, env=variables, check=True)

    def rows_of(user: str) -> set[tuple[str, str]]:
        with database.connect() as connection:
            found = {table: connection.execute(metadata.tables[table].select()).all() for table in TABLES}
        return {(table, repr(row)) for table, rows in found.items() for row in rows if user in row}

    application.query(f"CREATE DATABASE {name}")
    try:
        decided, late = (paper_request("gone", datetime.now(UTC)) for _ in range(2))
        reward_as_released(decided, paper_request("kept", datetime.now(UTC)))
        kept = rows_of("kept")
        assert {table for table, _ in kept} == TABLES
        migrate(database)
        with database.begin() as connection:
            # This is the state after restoring an older dump.
            connection.exec_driver_sql("UPDATE alembic_version SET version_num = '0002'")
        migrate(database)
        for user in ("gone", "back"):
            erase_user(database, user)
        reward_as_released(
            decided, late, paper_request("back", datetime.now(UTC)), paper_request("new", datetime.now(UTC))
        )
        assert (rows_of("gone"), rows_of("kept")) == (set(), kept)
        assert len(rows_of("back")) == len(rows_of("new")) == len(kept)
    finally:
        database.dispose()
        application.query(f"DROP DATABASE {name} WITH (FORCE)")


@pytest.mark.long
def test_erasure_does_not_reset_the_scans_per_day(application: Application, scans: Scans, rows: RewardRows) -> None:
    user = rows.user_id_at(0)
    with application.env(API, USER_SCANS_PER_DAY="1", USER_OPEN_SCANS="1"):
        wait_for("the gateway to find the API", lambda: scans.post_url(UNKNOWN, user).status_code == 202)
        assert erase(scans, user).status_code == 204
        assert keys_with(application, user) == set()
        assert scans.post_url(UNKNOWN, user).status_code == 429
    wait_for("the gateway to find the API", lambda: scans.http.get("/readyz").status_code == 200)
