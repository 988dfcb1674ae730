"""The event store: every event, written once, in the transaction of what it tells of."""

import json
import uuid
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from sqlalchemy import ColumnElement, Connection, Engine, RowMapping, Select, Table, column, delete, select
from sqlalchemy.dialects.postgresql import insert

from app.db.tables import events, insert_given, outbox
from app.events import CONTENT_TYPE, Event, UnreadableEvent, read_event, write_event
from app.events.my import projected_rows, projecting
from app.events.saving import Row
from app.settings import EventBus

event_type: ColumnElement[str] = column("type")
"""Of an event that may be stored."""

PIECE = 1000
"""Positions that a replay reads at a time, and hands on in one transaction."""


class Recording:
    """A query that also stores events of one scan, and hands them to the bus. Those that are there already stay.

    All of it is one statement, which saves round trips to PostgreSQL. So it is given every event that may happen, and
    ``has_happened`` says by their ``event_type`` which of them have.
    """

    def __init__(self, database: Engine, bus: EventBus, query: Select[Any], has_happened: ColumnElement[bool]) -> None:
        self._by_kafka = bus is EventBus.KAFKA
        # A statement is a transaction by itself. Kafka's outbox takes a second one.
        self._database = database if self._by_kafka else database.execution_options(isolation_level="AUTOCOMMIT")
        stored = insert_given(events, has_happened).on_conflict_do_nothing().returning(events.c.type).cte("stored")
        inserts = [insert_given(outbox, event_type.in_(select(stored)))] if self._by_kafka else projecting(stored)
        self._statement = query.add_cte(*(one.cte() for one in inserts))

    def commit(self, possible: Sequence[Event], values: Mapping[str, Any]) -> RowMapping | None:
        """The query's first row. ``values`` are its own parameters."""
        rows: dict[Table, list[Row]] = {events: [_stored_row(event) for event in possible]}
        rows |= {outbox: [_outbox_row(event) for event in possible]} if self._by_kafka else projected_rows(possible)
        given = {table.name: json.dumps(its, ensure_ascii=False, default=str) for table, its in rows.items()}
        with self._database.begin() as connection:
            found = connection.execute(self._statement, {**values, **given}).mappings().first()
            if self._by_kafka:
                _take_out(connection, rows[outbox])
            return found


def read_piece(connection: Connection, first: int, *conditions: ColumnElement[bool]) -> tuple[list[Event], int]:
    """The events of the piece that begins at this position, in their order, and how many more it cannot read."""
    piece = events.c.position.between(first, first + PIECE - 1)
    found = connection.scalars(select(events.c.event).where(piece, *conditions).order_by(events.c.position)).all()
    readable = []
    for body in found:
        with suppress(UnreadableEvent):
            readable.append(read_event(body.encode(), CONTENT_TYPE, Event))
    return readable, len(found) - len(readable)


def send_again(connection: Connection, told: Sequence[Event]) -> int:
    """Hands stored events to Kafka once more: for topics that do not have them. How many it were."""
    if rows := [_outbox_row(event) for event in told]:
        connection.execute(insert(outbox), rows)
        _take_out(connection, rows)
    return len(rows)


def _stored_row(event: Event) -> Row:
    return {
        "source": event.source,
        "id": event.task_id,
        "type": event.type,
        "subject": event.user_id,
        "time": event.time,
        "event": write_event(event).decode(),
    }


def _outbox_row(event: Event) -> Row:
    return {
        "id": uuid.uuid4(),
        "aggregatetype": topic(event),
        "aggregateid": event.user_id,
        "type": event.type,
        "payload": write_event(event).decode(),
    }


def _take_out(connection: Connection, rows: Sequence[Row]) -> None:
    """Out of the outbox. Debezium finds them in the log all the same."""
    connection.execute(delete(outbox).where(outbox.c.id.in_([row["id"] for row in rows])))


def topic(event: Event) -> str:
    """Where Kafka has it: all versions of a type share a topic."""
    return event.type.rpartition(".")[0]
