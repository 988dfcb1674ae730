"""Erases users in PostgreSQL. Triggers drop their late rows (db/migrations/versions/m0003_erasures.py)."""

from datetime import datetime

from sqlalchemy import Engine, delete, func, select, text

from app.db.tables import character_ownerships, events, my_scans, reward_decisions, user_characters

_USER_IDS = (
    events.c.subject,
    *(table.c.user_id for table in (reward_decisions, my_scans, character_ownerships, user_characters)),
)
"""The outbox is not listed, because its rows are deleted in the transaction that writes them."""

_STATEMENT_SECONDS = 30
"""Deleting a user with many rows may take longer than the default statement timeout."""

_REPAIR_FUTURE_ERASURE = text("""
    UPDATE erasures SET erased_at = clock_timestamp()
    WHERE user_hash = sha256(convert_to(:user_id, 'UTF8')) AND erased_at > clock_timestamp() + interval '1 minute'
""")
"""``record_erasure`` never moves the time back, because the clocks of two primaries may differ slightly. A time far in
the future comes from a wrong clock, and would drop all of the user's scans until it is reached."""

_COVER_LAST_SCAN = text("""
    UPDATE erasures SET erased_at = :completed_at
    WHERE user_hash = sha256(convert_to(:user_id, 'UTF8')) AND erased_at < :completed_at
""")


def erase_user(database: Engine, user_id: str, last_completed_at: datetime | None = None) -> None:
    """Deletes the user's rows and records the time, in one transaction. Raises SQLAlchemy's errors.

    The recorded time is no earlier than ``last_completed_at``, which comes from a worker's clock.
    """
    with database.begin() as connection:
        connection.execute(text(f"SET LOCAL statement_timeout = '{_STATEMENT_SECONDS}s'"))
        # This waits for transactions that are writing the user's rows, and blocks later ones.
        connection.execute(select(func.record_erasure(user_id)))
        connection.execute(_REPAIR_FUTURE_ERASURE, {"user_id": user_id})
        connection.execute(_COVER_LAST_SCAN, {"user_id": user_id, "completed_at": last_completed_at})
        for column in _USER_IDS:
            connection.execute(delete(column.table).where(column == user_id))


def find_last_erasure(database: Engine, user_id: str) -> datetime | None:
    """Returns the time of the user's last erasure, or None."""
    with database.connect() as connection:
        erased_at: datetime | None = connection.scalar(select(func.last_erasure(user_id)))
        return erased_at
