"""Saves granted rewards in PostgreSQL with one idempotent INSERT per batch, and classifies failures.

An event always produces the same row with the same id.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from operator import attrgetter, itemgetter

from prometheus_client import Counter, Histogram
from sqlalchemy import Connection, Engine
from sqlalchemy.dialects.postgresql import Insert
from sqlalchemy.exc import DataError, DBAPIError, IntegrityError, SQLAlchemyError, StatementError

from app.db.bulk import Row, build_bulk_insert, insert_rows
from app.db.tables import character_ownerships, ownership_id, user_characters
from app.events import Event, RewardGranted
from app.events.batch import Outage, Save
from app.tracing.messages import create_batch_span

INSERTED = Histogram(
    "saver_insert_rows",
    "Rows per INSERT, including existing rows.",
    ["table"],
    buckets=(1, 2, 5, 10, 15, 20, 25, 30, 35, 40, 45, 50, 75, 100),
)
WRITTEN = Counter("saver_rows_written_total", "Rows that were inserted or updated.", ["table"])

_INSERT_OWNERSHIPS = build_bulk_insert(character_ownerships).on_conflict_do_nothing()


def save_ownerships(database: Engine) -> Save:
    """Returns a ``Save`` function for character ownerships. It leaves existing rows unchanged."""
    return partial(_save_rows, database, _INSERT_OWNERSHIPS, build_ownership_rows)


def save_user_characters(database: Engine) -> Save:
    """Returns a ``Save`` function for the users' copies of their characters."""
    return partial(_save_rows, database, update_if_newer(build_bulk_insert(user_characters)), build_user_character_rows)


def restore_ownerships(connection: Connection, events: Sequence[Event]) -> int:
    """Inserts the missing ownerships of these events in the caller's transaction, and returns their number."""
    rows = build_ownership_rows([event for event in events if isinstance(event, RewardGranted)])
    return insert_rows(connection, _INSERT_OWNERSHIPS, rows)


def update_if_newer(statement: Insert) -> Insert:
    """Makes an INSERT into ``user_characters`` also update existing rows, but only older ones."""
    return statement.on_conflict_do_update(
        index_elements=["user_id", "character_code"],
        set_={name: statement.excluded[name] for name in ("name", "type_label", "dialog", "updated_at")},
        where=user_characters.c.updated_at < statement.excluded.updated_at,
    )


def _save_rows(
    database: Engine,
    statement: Insert,
    rows_of: Callable[[Sequence[RewardGranted]], list[Row]],
    events: Sequence[RewardGranted],
) -> None:
    rows = rows_of(events)
    with save_transaction(database) as connection:
        written = insert_rows(connection, statement, rows)
    INSERTED.labels(statement.table.name).observe(len(rows))
    WRITTEN.labels(statement.table.name).inc(written)


@contextmanager
def save_transaction(database: Engine) -> Iterator[Connection]:
    """Opens a transaction. Converts database errors to ``Outage``, unless the data caused them."""
    try:
        with database.begin() as connection:
            yield connection
    except SQLAlchemyError as error:
        if is_about_data(error):
            raise
        # Use only the first line of the error, because later lines may quote data.
        cause = getattr(error, "orig", None) or error
        raise Outage(f"PostgreSQL: {type(cause).__name__}: {str(cause).partition(chr(10))[0]}") from error


def build_ownership_rows(events: Sequence[RewardGranted]) -> list[Row]:
    """Returns one ownership row per event. If several rows have the same id, PostgreSQL keeps the first.

    Later duplicates are still needed, because a trigger drops the rows from before an erasure.
    """
    return _sorted_event_rows(
        events, lambda event: {"source": "scan", "task_id": event.task_id, "granted_at": event.granted_at}
    )


def build_user_character_rows(events: Sequence[RewardGranted]) -> list[Row]:
    """Returns the latest row per user and character, because one INSERT cannot update a row twice."""
    rows = _sorted_event_rows(
        events,
        lambda event: {
            "name": event.character.name,
            "type_label": event.character.type,
            "dialog": event.character.dialog,
            "updated_at": event.granted_at,
        },
    )
    return list({row["id"]: row for row in rows}.values())


def _sorted_event_rows(events: Iterable[RewardGranted], values: Callable[[RewardGranted], Row]) -> list[Row]:
    """Returns one row per event, sorted by id and then by time.

    Sorting makes concurrent writers lock rows in the same order, so they cannot deadlock.
    """
    rows = []
    for event in sorted(events, key=attrgetter("granted_at")):
        key = {"user_id": event.user_id, "character_code": event.character.code}
        rows.append({"id": ownership_id(**key), **key, **values(event)})
    return sorted(rows, key=itemgetter("id"))


def with_tracing(queue: str, save: Save, system: str = "rabbitmq") -> Save:
    """Wraps ``save`` in a span that links to the publishing span of each event."""

    def save_in_span(events: Sequence[RewardGranted]) -> None:
        with create_batch_span(queue, len(events), (event.traceparent for event in events), system) as span:
            save(events)
            span.set_outcome("saved")

    return save_in_span


def is_about_data(error: SQLAlchemyError) -> bool:
    """Returns whether the data caused the error. Other errors are transient: even a missing table gets migrated."""
    if isinstance(error, DBAPIError):
        return isinstance(error, DataError | IntegrityError)
    return isinstance(error, StatementError)
