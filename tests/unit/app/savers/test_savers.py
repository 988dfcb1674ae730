"""Tests the savers' statements and their handling of PostgreSQL errors. The cluster tests use a real database."""

import json
import uuid
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any

import psycopg.errors
import pytest
from sqlalchemy.dialects import postgresql
from sqlalchemy.exc import DBAPIError, SQLAlchemyError, StatementError, TimeoutError

from app import topology
from app.db.database import DatabaseWatch
from app.domain.rewards import Character
from app.events import RewardGranted
from app.events.batch import Outage
from app.events.saving import (
    build_ownership_rows,
    build_user_character_rows,
    is_about_data,
    save_ownerships,
    save_user_characters,
)
from app.savers.__main__ import KINDS, SaverHealth

NOW = datetime(2026, 1, 1, tzinfo=UTC)


def event(user: str = "u1", code: str = "char-can", name: str = "캐니", minutes: int = 0) -> RewardGranted:
    character = Character(code=code, name=name, type="금속류", dialog="안녕")
    granted_at = NOW + timedelta(minutes=minutes)
    return RewardGranted(task_id=str(uuid.uuid4()), user_id=user, character=character, granted_at=granted_at)


def test_same_ownership_has_the_same_id_in_both_tables() -> None:
    [owned], [copy] = build_ownership_rows([event()]), build_user_character_rows([event()])
    assert owned["id"] == copy["id"]
    assert owned["id"] != build_ownership_rows([event(user="u2")])[0]["id"]


def test_ownership_keeps_first_grant_and_copy_keeps_last() -> None:
    first = event(name="alt")
    second = event(name="neu", minutes=1)
    for events in ([first, second], [second, first]):
        owned, [copy] = build_ownership_rows(events), build_user_character_rows(events)
        assert [row["task_id"] for row in owned] == [first.task_id, second.task_id], (
            "both grants are needed, in order, because the first may have been erased"
        )
        assert copy["name"] == "neu", "the copy does not come from the latest event"


def test_row_order_is_deterministic() -> None:
    events = [event(user=f"u{number}") for number in range(20)]
    forth = build_ownership_rows(events)
    back = build_ownership_rows(events[::-1])
    assert forth == back, "different row orders can deadlock two savers"


class FakeDatabase:
    """A fake database that records statements, or raises ``error``."""

    def __init__(self, error: Exception | None = None) -> None:
        self._error = error
        self.statements: list[str] = []
        self.rows: list[Any] = []

    def begin(self) -> "FakeDatabase":
        return self

    def __enter__(self) -> "FakeDatabase":
        return self

    def __exit__(self, *_: object) -> None: ...

    def execute(self, statement: Any, parameters: dict[str, str], execution_options: object) -> Any:
        if self._error:
            raise self._error
        self.statements.append(str(statement.compile(dialect=postgresql.dialect())))  # type: ignore[no-untyped-call]
        self.rows.append(json.loads(parameters[statement.table.name]))
        return SimpleNamespace(rowcount=1)


def test_batch_is_one_idempotent_statement() -> None:
    database: Any = FakeDatabase()
    events = [event(user=f"u{number}") for number in range(50)]
    save_ownerships(database)(events)
    save_user_characters(database)(events)
    owned, copies = database.statements
    assert [len(rows) for rows in database.rows] == [50, 50]
    assert owned.endswith("ON CONFLICT DO NOTHING")
    assert "ON CONFLICT (user_id, character_code) DO UPDATE SET" in copies
    assert copies.endswith("WHERE user_characters.updated_at < excluded.updated_at"), (
        "an older event could overwrite a newer one"
    )


@pytest.mark.parametrize(
    ("kind", "queue", "table"),
    [
        ("character", topology.SAVE_OWNERSHIP, "character_ownerships"),
        ("users", topology.SAVE_CHARACTER, "user_characters"),
    ],
)
def test_each_saver_writes_its_queue_to_its_own_table(kind: str, queue: str, table: str) -> None:
    database: Any = FakeDatabase()
    consumed, create_save = KINDS[kind]
    create_save(database)([event()])
    assert consumed == queue
    assert database.statements[0].startswith(f"INSERT INTO {table} ")


def wrap_error(error: psycopg.Error) -> SQLAlchemyError:
    """Wraps a psycopg error the way SQLAlchemy does."""
    return DBAPIError.instance("INSERT", {}, error, psycopg.Error, dialect=postgresql.dialect())  # type: ignore


DATA_ERRORS = [
    psycopg.errors.UntranslatableCharacter(),
    psycopg.errors.UniqueViolation(),
    psycopg.errors.NotNullViolation(),
]
OUTAGES = [
    psycopg.OperationalError("connection refused"),
    psycopg.InterfaceError("the connection is closed"),
    psycopg.errors.ReadOnlySqlTransaction(),
    psycopg.errors.QueryCanceled(),
    psycopg.errors.AdminShutdown(),
    psycopg.errors.CannotConnectNow(),
    psycopg.errors.DeadlockDetected(),
    psycopg.errors.DiskFull(),
    psycopg.errors.UndefinedTable(),
    psycopg.errors.InsufficientPrivilege(),
]


@pytest.mark.parametrize("error", DATA_ERRORS, ids=lambda error: type(error).__name__)
def test_data_errors_are_not_outages(error: psycopg.Error) -> None:
    raised = wrap_error(error)
    assert is_about_data(raised)
    database: Any = FakeDatabase(raised)
    with pytest.raises(SQLAlchemyError):
        save_ownerships(database)([event()])


@pytest.mark.parametrize("error", OUTAGES, ids=lambda error: type(error).__name__)
def test_transient_errors_raise_outage(error: psycopg.Error) -> None:
    database: Any = FakeDatabase(wrap_error(error))
    with pytest.raises(Outage):
        save_ownerships(database)([event()])


def test_pool_timeout_is_outage_and_type_error_is_not() -> None:
    assert not is_about_data(TimeoutError())
    assert is_about_data(StatementError("no UUID", "INSERT", {}, ValueError()))


def test_outage_message_omits_row_data() -> None:
    error = psycopg.OperationalError("the server is away\nDETAIL: user u1")
    database: Any = FakeDatabase(wrap_error(error))
    with pytest.raises(Outage, match=r"^PostgreSQL: OperationalError: the server is away$"):
        save_ownerships(database)([event()])


def test_saver_without_database_is_alive_but_not_ready() -> None:
    is_there = True
    database = DatabaseWatch(lambda: is_there, pause_seconds=5, patience_seconds=12)
    health = SaverHealth(database)
    health.consuming()
    assert (health.is_alive, health.is_ready) == (True, False)
    assert "postgres" in health.complaint
    database.check_database()
    assert health.is_ready
    is_there = False
    database.check_database()
    assert not health.is_ready
    is_there = True
    database.check_database()
    health.connecting()
    assert (health.is_ready, health.complaint) == (False, "rabbitmq: not connected")
