"""Tests the SQL of decisions, erasures and the catalogue. The code runs in this process, against a real PostgreSQL."""

import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from sqlalchemy import Engine, create_engine, event, func, insert, select, text, update
from sqlalchemy.exc import InternalError

from app.character.catalogue.snapshot import Snapshot
from app.character.catalogue.store import ChangeRefused, load_characters, write_character
from app.character.decisions import AnotherUsersTask, Decisions
from app.character.erasure import find_last_erasure
from app.db import tables
from app.db.database import create_database
from app.db.schema import migrate
from app.domain.rewards import Classification, RewardRequest, RewardStatus
from app.events import CONTENT_TYPE, Event, RewardGranted, ScanCompleted, read_event
from app.events.saving import save_ownerships
from app.rules import RECYCLABLE
from app.settings import EventBus
from tests.common.clients import wait_for
from tests.containers.support.application import Application
from tests.containers.support.postgres_failover import read_postgres_settings

GRANTED, OWNED, NONE = RewardStatus.GRANTED, RewardStatus.OWNED, RewardStatus.NONE
PAPER = "종이"
METAL = "금속류"
TEXTS = {"name": "새 이름", "type_label": "새 유형", "dialog": "새 대사"}
MINUTE = timedelta(minutes=1)


@pytest.fixture(scope="module")
def database(application: Application) -> Iterator[Engine]:
    """Provides a new database, without the service's short timeouts."""
    name = f"decisions_{uuid.uuid4().hex[:12]}"
    settings = read_postgres_settings(application)
    application.query(f"CREATE DATABASE {name}")
    engine = create_engine(create_database(settings, connections=1).url.set(database=name))
    migrate(engine)
    yield engine
    engine.dispose()
    application.query(f"DROP DATABASE {name} WITH (FORCE)")


@pytest.fixture(scope="module")
def catalogue(database: Engine) -> Snapshot:
    return Snapshot({row.code: row for row in load_characters(database)})


@pytest.fixture(scope="module")
def decisions(database: Engine) -> Decisions:
    return Decisions(database)


@pytest.fixture
def user() -> str:
    return f"user-{uuid.uuid4()}"


def new_scan(user: str, category: str = PAPER, **changes: Any) -> RewardRequest:
    values = {"task_id": str(uuid.uuid4()), "has_rules": True, "insufficient": False, "completed_at": datetime.now(UTC)}
    classification = Classification(major_category=RECYCLABLE, middle_category=category)
    return RewardRequest(user_id=user, classification=classification, **values | changes)


def list_events(database: Engine, user: str) -> list[Event]:
    query = select(tables.events.c.event).where(tables.events.c.subject == user).order_by(tables.events.c.position)
    with database.connect() as connection:
        return [read_event(body.encode(), CONTENT_TYPE, Event) for body in connection.scalars(query)]


def list_tables_with_user(database: Engine, user: str) -> set[str]:
    search = "SELECT 1 FROM {} AS stored WHERE strpos(stored::text, :user) > 0"
    with database.connect() as connection:
        return {name for name in tables.metadata.tables if connection.scalar(text(search.format(name)), {"user": user})}


def erase_earlier(database: Engine, user: str, ago: timedelta) -> datetime:
    """Erases the user as if it had happened this long ago, and returns that time."""
    Decisions(database).erase_user(user)
    erased_at = datetime.now(UTC) - ago
    change = text("UPDATE erasures SET erased_at = :time WHERE user_hash = sha256(convert_to(:user, 'UTF8'))")
    with database.begin() as connection:
        connection.execute(change, {"time": erased_at, "user": user})
    return erased_at


def test_each_user_is_granted_each_character_once(decisions: Decisions, catalogue: Snapshot, user: str) -> None:
    scans = [new_scan(user), new_scan(user), new_scan(user, METAL), new_scan(f"other-{user}")]
    rewards = [decisions.decide(scan, catalogue).reward for scan in scans]
    assert [reward.status for reward in rewards] == [GRANTED, OWNED, GRANTED, GRANTED]
    assert rewards[0].character == rewards[1].character != rewards[2].character


def test_ownership_without_decision_counts_only_for_its_user_and_character(
    database: Engine, decisions: Decisions, catalogue: Snapshot, user: str
) -> None:
    row = {"id": str(uuid.uuid4()), "user_id": user, "character_code": "char-paper", "source": "sign-up"}
    with database.begin() as connection:
        connection.execute(insert(tables.character_ownerships).values(**row, granted_at=func.now()))
    scans = [new_scan(user), new_scan(user, METAL), new_scan(f"other-{user}")]
    assert [decisions.decide(scan, catalogue).reward.status for scan in scans] == [OWNED, GRANTED, GRANTED]


def test_repeated_task_returns_its_own_stored_decision(decisions: Decisions, catalogue: Snapshot, user: str) -> None:
    for scan in (new_scan(user), new_scan(user), new_scan(user, insufficient=True)):
        first = decisions.decide(scan, catalogue)
        assert (first.is_repeated, first.reward.catalogue_version) == (False, catalogue.version)
        assert decisions.decide(scan, Snapshot({})) == replace(first, is_repeated=True)
    assert (first.reward.status, first.reward.character) == (NONE, None)


def test_another_users_task_is_refused_and_stores_nothing(
    database: Engine, decisions: Decisions, catalogue: Snapshot, user: str
) -> None:
    scan = new_scan("owner")
    decisions.decide(scan, catalogue)
    with pytest.raises(AnotherUsersTask):
        decisions.decide(new_scan(user, task_id=scan.task_id), catalogue)
    assert not list_tables_with_user(database, user)


def test_loser_of_concurrent_grants_owns_the_character(
    database: Engine, decisions: Decisions, catalogue: Snapshot, user: str
) -> None:
    def is_blocked() -> bool:
        waiting = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
        with database.connect() as connection:
            return bool(connection.scalar(text(waiting)))

    scan = new_scan(f"other-{user}")
    decisions.decide(scan, catalogue)
    grant = update(tables.reward_decisions).filter_by(task_id=scan.task_id).values(user_id=user)
    with ThreadPoolExecutor(1) as threads, database.begin() as winner:
        winner.execute(grant)
        loser = threads.submit(decisions.decide, new_scan(user), catalogue)
        wait_for("the decision to wait for the uncommitted grant", is_blocked, every_seconds=0.02)
    assert loser.result().reward.status is OWNED


@pytest.mark.parametrize("bus", EventBus)
def test_events_describe_every_scan_and_only_new_grants(
    database: Engine, catalogue: Snapshot, user: str, bus: EventBus
) -> None:
    decisions = Decisions(database, bus)
    scans = [new_scan(user), new_scan(user), new_scan(user, insufficient=True), new_scan(user, has_rules=False)]
    reward, *_ = [decisions.decide(scan, catalogue).reward for scan in scans * 2]
    first, *others = (ScanCompleted(**dict(scan)) for scan in scans)
    grant = RewardGranted(task_id=first.task_id, user_id=user, character=reward.character, granted_at=reward.decided_at)
    assert list_events(database, user) == [first, grant, *others]


def test_recorded_scan_is_stored_once_and_decided_later(database: Engine, catalogue: Snapshot, user: str) -> None:
    decisions = Decisions(database, EventBus.KAFKA)
    scan = new_scan(user)
    decisions.record_scan(scan)
    decisions.record_scan(scan)
    assert list_tables_with_user(database, user) == {"events"}
    assert decisions.decide(scan, catalogue).reward.status is GRANTED
    assert [type(stored) for stored in list_events(database, user)] == [ScanCompleted, RewardGranted]


def test_read_only_database_returns_only_stored_decisions(
    database: Engine, decisions: Decisions, catalogue: Snapshot, user: str
) -> None:
    scan = new_scan(user)
    stored = decisions.decide(scan, catalogue).reward
    standby = create_engine(database.url, connect_args={"options": "-c default_transaction_read_only=on"})
    closed: list[object] = []
    event.listen(standby, "close", lambda connection, _: closed.append(connection))
    read_only = Decisions(standby)
    assert read_only.decide(scan, catalogue).reward == stored
    with pytest.raises(InternalError):
        read_only.decide(new_scan(user), catalogue)
    assert decisions.can_write()
    assert not read_only.can_write()
    assert closed, "the next check would not find a new primary"


def test_erasure_deletes_all_rows_of_only_that_user(
    database: Engine, decisions: Decisions, catalogue: Snapshot, user: str
) -> None:
    for name in (user, "bystander"):
        decisions.decide(new_scan(name), catalogue)
        save_ownerships(database)(list_events(database, name)[1:])
    before = list_tables_with_user(database, user)
    assert before == {"events", "reward_decisions", "my_scans", "character_ownerships", "user_characters"}
    decisions.erase_user(user)
    assert not list_tables_with_user(database, user)
    assert list_tables_with_user(database, "bystander") == before


@pytest.mark.parametrize("has_time", [True, False])
def test_only_scans_after_an_erasure_are_rewarded(
    database: Engine, decisions: Decisions, catalogue: Snapshot, user: str, has_time: bool
) -> None:
    erased_at = erase_earlier(database, user, MINUTE)
    reward = decisions.decide(new_scan(user, completed_at=erased_at - MINUTE if has_time else None), catalogue).reward
    assert (reward.status, reward.character) == (NONE, None)
    assert not list_tables_with_user(database, user)
    assert decisions.decide(new_scan(user), catalogue).reward.status is GRANTED


def test_erasure_separates_the_scans_of_a_worker_whose_clock_is_ahead(
    database: Engine, decisions: Decisions, catalogue: Snapshot, user: str
) -> None:
    ahead = datetime.now(UTC) + 60 * MINUTE
    decisions.erase_user(user, ahead)
    assert decisions.decide(new_scan(user, completed_at=ahead), catalogue).reward.status is NONE
    assert not list_tables_with_user(database, user)
    assert decisions.decide(new_scan(user, completed_at=ahead + MINUTE), catalogue).reward.status is GRANTED
    assert list_tables_with_user(database, user) == {"events", "reward_decisions", "my_scans", "user_characters"}


def test_future_dated_erasure_is_logged_and_repaired_by_the_next(
    database: Engine, decisions: Decisions, catalogue: Snapshot, user: str, caplog: pytest.LogCaptureFixture
) -> None:
    future = erase_earlier(database, user, -timedelta(days=1))
    assert decisions.decide(new_scan(user), catalogue).reward.status is NONE
    assert "dated in the future" in caplog.text
    decisions.erase_user(user)
    assert find_last_erasure(database, user) < future


def test_catalogue_changes_keep_other_fields_and_raise_the_version(database: Engine) -> None:
    added = write_character(database, "char-wood", TEXTS | {"match_label": "나무"}, is_new=True)
    changed = write_character(database, "char-wood", {"name": "우디", "match_label": "나무"})
    assert changed == added.model_copy(update={"name": "우디", "version": changed.version})
    assert changed.version > added.version
    assert changed in load_characters(database)


def test_removed_character_frees_its_category_and_can_be_restored(database: Engine) -> None:
    values = TEXTS | {"match_label": "돌"}
    write_character(database, "char-stone", values, is_new=True)
    removed = write_character(database, "char-stone", {"deleted": True})
    assert removed.deleted
    assert removed in load_characters(database)
    write_character(database, "char-rock", values, is_new=True)
    assert not write_character(database, "char-stone", TEXTS | {"match_label": None}, is_new=True).deleted


@pytest.mark.parametrize(
    ("code", "values", "is_new", "reason"),
    [
        ("char-paper", TEXTS, True, "use change"),
        ("char-unknown", TEXTS, False, "there is no character"),
        ("char-eco", {"match_label": PAPER}, False, "earns char-paper already"),
    ],
)
def test_conflicting_catalogue_change_is_refused(
    database: Engine, code: str, values: dict[str, str], is_new: bool, reason: str
) -> None:
    before = load_characters(database)
    with pytest.raises(ChangeRefused, match=reason):
        write_character(database, code, values, is_new=is_new)
    assert load_characters(database) == before
