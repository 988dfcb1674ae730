"""The event store. Each event is written once, in the same transaction as the change that it describes."""

import uuid
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from sqlalchemy import ColumnElement, Connection, Engine, RowMapping, Select, Table, column, delete, select

from app.db.bulk import Row, build_bulk_insert, encode_rows, insert_rows
from app.db.tables import events, outbox
from app.events import CONTENT_TYPE, Event, UnreadableEvent, read_event, write_event
from app.events.my import build_projected_rows, build_projection_inserts
from app.settings import EventBus

event_type: ColumnElement[str] = column("type")
"""The type column of a candidate event."""

PIECE = 1000
"""The number of positions that a replay reads and processes in one transaction."""


class EventRecordingQuery:
    """A query that also stores a scan's events and passes them to the event bus. Existing events stay unchanged.

    Everything runs in one statement to save round trips. The statement therefore receives every possible event, and
    ``has_happened`` selects the actual ones by ``event_type``.
    """

    def __init__(self, database: Engine, bus: EventBus, query: Select[Any], has_happened: ColumnElement[bool]) -> None:
        self._uses_kafka = bus is EventBus.KAFKA
        # A single statement needs no explicit transaction. Kafka's outbox needs a second statement.
        self._database = database if self._uses_kafka else database.execution_options(isolation_level="AUTOCOMMIT")
        stored = build_bulk_insert(events, has_happened).on_conflict_do_nothing().returning(events.c.type).cte("stored")
        inserts = (
            [build_bulk_insert(outbox, event_type.in_(select(stored)))]
            if self._uses_kafka
            else build_projection_inserts(stored)
        )
        self._statement = query.add_cte(*(statement.cte() for statement in inserts))

    def commit(self, possible: Sequence[Event], values: Mapping[str, Any]) -> RowMapping | None:
        """Runs the statement and returns the query's first row. ``values`` are the query's own parameters."""
        rows: dict[Table, list[Row]] = {events: [_build_stored_row(event) for event in possible]}
        rows |= (
            {outbox: [_build_outbox_row(event) for event in possible]}
            if self._uses_kafka
            else build_projected_rows(possible)
        )
        with self._database.begin() as connection:
            row = connection.execute(self._statement, {**values, **encode_rows(rows)}).mappings().first()
            if self._uses_kafka:
                _delete_from_outbox(connection, rows[outbox])
            return row


def read_event_batch(connection: Connection, first: int, *conditions: ColumnElement[bool]) -> tuple[list[Event], int]:
    """Reads ``PIECE`` positions from ``first`` on. Returns the events in order, and the number of unreadable ones."""
    piece = events.c.position.between(first, first + PIECE - 1)
    stored = connection.scalars(select(events.c.event).where(piece, *conditions).order_by(events.c.position)).all()
    readable = []
    for body in stored:
        with suppress(UnreadableEvent):
            readable.append(read_event(body.encode(), CONTENT_TYPE, Event))
    return readable, len(stored) - len(readable)


def resend_events(connection: Connection, to_resend: Sequence[Event]) -> int:
    """Resends stored events to Kafka through the outbox. Returns their number."""
    if rows := [_build_outbox_row(event) for event in to_resend]:
        insert_rows(connection, build_bulk_insert(outbox), rows)
        _delete_from_outbox(connection, rows)
    return len(rows)


def _build_stored_row(event: Event) -> Row:
    return {
        "source": event.source,
        "id": event.task_id,
        "type": event.type,
        "subject": event.user_id,
        "time": event.time,
        "event": write_event(event).decode(),
    }


def _build_outbox_row(event: Event) -> Row:
    return {
        "id": uuid.uuid4(),
        "aggregatetype": topic_for_event(event),
        "aggregateid": event.user_id,
        "type": event.type,
        "payload": write_event(event).decode(),
    }


def _delete_from_outbox(connection: Connection, rows: Sequence[Row]) -> None:
    """Deletes the rows from the outbox. Debezium still finds them in the write-ahead log."""
    connection.execute(delete(outbox).where(outbox.c.id.in_([row["id"] for row in rows])))


def topic_for_event(event: Event) -> str:
    """Returns the event's Kafka topic. All versions of a type share one topic."""
    return event.type.rpartition(".")[0]
