"""The projection ``my``, which holds the data behind ``GET /me``. It is built only from events.

Each scan is one row, so a duplicate event counts once. Characters are in the table that users-worker also writes.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from sqlalchemy import CTE, Connection, Engine, Table, bindparam, exists, func, or_, select
from sqlalchemy.dialects.postgresql import Insert

from app.db.bulk import Row, build_bulk_insert, insert_rows
from app.db.tables import my_scans, user_characters
from app.domain.rewards import Character
from app.events import Event, RewardGranted, ScanCompleted
from app.events.batch import Save
from app.events.saving import build_user_character_rows, save_transaction, update_if_newer

_SCAN_COLUMNS = ("major_category", "middle_category", "completed_at")


def _upsert_scans(statement: Insert) -> Insert:
    return statement.on_conflict_do_update(
        index_elements=["user_id", "task_id"],
        set_={name: statement.excluded[name] for name in _SCAN_COLUMNS},
        where=or_(*(my_scans.c[name].is_distinct_from(statement.excluded[name]) for name in _SCAN_COLUMNS)),
    )


_INSERTS = {
    my_scans: _upsert_scans(build_bulk_insert(my_scans)),
    user_characters: update_if_newer(build_bulk_insert(user_characters)),
}


@dataclass(frozen=True, kw_only=True)
class CategoryScans:
    """The number of a user's scans in one category."""

    major_category: str
    middle_category: str | None
    count: int


@dataclass(frozen=True, kw_only=True)
class OwnedCharacter:
    character: Character
    granted_at: datetime


@dataclass(frozen=True, kw_only=True)
class User:
    """A user's scan counts (most frequent first) and characters (newest first)."""

    scans: Sequence[CategoryScans]
    characters: Sequence[OwnedCharacter]
    last_visit: datetime | None
    """When the last scan was completed."""


def save_my(database: Engine) -> Save:
    """Returns a ``Save`` function that applies events to the projection."""

    def save_events(events: Sequence[Event]) -> None:
        with save_transaction(database) as connection:
            update_projection(connection, events)

    return save_events


def update_projection(connection: Connection, events: Sequence[Event]) -> int:
    """Applies events to the projection in the caller's transaction. Returns the number of changed rows.

    Events may be duplicated or out of order. Irrelevant types are ignored.
    """
    return sum(insert_rows(connection, _INSERTS[table], rows) for table, rows in build_projected_rows(events).items())


def build_projection_inserts(stored: CTE) -> list[Insert]:
    """Returns INSERTs that update the projection in the statement that stores the events.

    Bind the result of ``build_projected_rows``.
    """
    return [
        _upsert_scans(build_bulk_insert(my_scans, exists().where(stored.c.type == ScanCompleted.type))),
        update_if_newer(build_bulk_insert(user_characters, exists().where(stored.c.type == RewardGranted.type))),
    ]


def build_projected_rows(events: Sequence[Event]) -> dict[Table, list[Row]]:
    # One INSERT cannot update a row twice, so only the last of a scan's duplicates is kept.
    scans = {(event.task_id, event.user_id): event for event in events if isinstance(event, ScanCompleted)}
    # Sort the rows, so that concurrent writers lock them in the same order and cannot deadlock.
    rows = [
        {
            "user_id": scan.user_id,
            "task_id": scan.task_id,
            "major_category": scan.classification.major_category,
            "middle_category": scan.classification.middle_category,
            "completed_at": scan.completed_at,
        }
        for _, scan in sorted(scans.items())
    ]
    characters = build_user_character_rows([event for event in events if isinstance(event, RewardGranted)])
    return {my_scans: rows, user_characters: characters}


_CATEGORY = (my_scans.c.major_category, my_scans.c.middle_category)
_SCANS = (
    select(*_CATEGORY, func.count(), func.max(my_scans.c.completed_at))
    .where(my_scans.c.user_id == bindparam("user_id"))
    .group_by(*_CATEGORY)
    .order_by(func.count().desc(), *_CATEGORY)
)
_CHARACTERS = (
    select(user_characters)
    .where(user_characters.c.user_id == bindparam("user_id"))
    .order_by(user_characters.c.updated_at.desc(), user_characters.c.character_code)
)


def read_user(database: Engine, user_id: str) -> User:
    """Returns the user's data from the projection. The result is empty for an unknown user."""
    with database.connect() as connection:
        scans = connection.execute(_SCANS, {"user_id": user_id}).all()
        characters = connection.execute(_CHARACTERS, {"user_id": user_id}).all()
    return User(
        scans=[CategoryScans(major_category=major, middle_category=middle, count=n) for major, middle, n, _ in scans],
        characters=[
            OwnedCharacter(
                character=Character(code=row.character_code, name=row.name, type=row.type_label, dialog=row.dialog),
                granted_at=row.updated_at,
            )
            for row in characters
        ],
        last_visit=max((last for *_, last in scans), default=None),
    )
