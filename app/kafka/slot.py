"""Tracks Debezium's replication slot, and recovers when the slot is lost.

A slot belongs to one server, so a promoted standby, a copy or a restored backup does not have it. A slot is also lost
when Debezium falls more than ``max_slot_wal_keep_size`` behind. The table ``outbox_progress`` therefore records the
position up to which the event store has reached Kafka. All later events are resent through the new slot. After a
failover, these are the events of the outage and of about a minute before it.

A former primary may keep its old slot and the log for it. That slot is dropped if the server becomes primary again.
"""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from sqlalchemy import Connection, func, select, text, update
from sqlalchemy.dialects.postgresql import insert

from app.db.tables import events, outbox_progress
from app.events.store import PIECE, read_event_batch, resend_events

NAME = "outbox"
"""The name of the table, its publication, Debezium's replication slot and the connector."""

_FIRST_REPLAY = 10_000
"""The number of events to resend on first use. Character may have written them before the slot existed."""
_MARKS = 1000
_TERMINATE_MS = 3000

# A WAL file's name starts with the timeline, which changes with each promotion.
_SERVER = text("""
    SELECT system_identifier || '/' || left(pg_walfile_name(pg_current_wal_lsn()), 8) FROM pg_control_system()
""")
_FROM_SLOT = f"FROM pg_replication_slots WHERE slot_name = '{NAME}'"
_SLOT = text(f"""
    SELECT confirmed_flush_lsn - '0/0', pg_current_wal_lsn() - confirmed_flush_lsn,
        active AND confirmed_flush_lsn IS NOT NULL, wal_status = 'lost'
    {_FROM_SLOT}
""")
_END_OF_LOG = text("SELECT pg_current_wal_lsn() - '0/0'")
_LAST_POSITION = select(func.coalesce(func.max(events.c.position), 0))
_WRITERS = text(
    "SELECT virtualtransaction FROM pg_locks WHERE relation = 'events'::regclass AND mode = 'RowExclusiveLock'"
)


@dataclass(frozen=True, kw_only=True)
class ReplicationSlot:
    """The state of the replication slot. Log positions are byte offsets."""

    exists: bool = True
    confirmed: int = 0
    """Kafka has the events of all transactions up to this log position."""
    lag_bytes: int = 0
    is_read: bool = False
    is_lost: bool = False


@dataclass(frozen=True, kw_only=True)
class Progress:
    """The row of ``outbox_progress``."""

    server: str
    """The server on which the slot was created."""
    begun_at: datetime
    is_replayed: bool
    """Whether the slot's part of the log contains every event after ``delivered``."""
    delivered: int
    """Kafka has every event up to this position of the store."""


def read_server(database: Connection) -> str:
    """Returns an id of the primary. It differs between servers, and changes with each promotion."""
    return str(database.scalar(_SERVER))


def end_of_log(database: Connection) -> int:
    return int(database.execute(_END_OF_LOG).scalar_one())


def read_slot(database: Connection) -> ReplicationSlot:
    if (row := database.execute(_SLOT).first()) is None:
        return ReplicationSlot(exists=False)
    confirmed, lag_bytes, is_read, is_lost = row
    return ReplicationSlot(
        confirmed=int(confirmed or 0), lag_bytes=int(lag_bytes or 0), is_read=is_read, is_lost=bool(is_lost)
    )


def read_progress(database: Connection, server: str, slot: ReplicationSlot) -> Progress:
    """Returns the progress row, and creates it on first use. An active slot from an earlier release is trusted."""
    rows = select(*(column for column in outbox_progress.c if column is not outbox_progress.c.slot))
    if (row := database.execute(rows).mappings().first()) is None:
        delivered = max(0, _read_last_position(database) - _FIRST_REPLAY)
        first = {"server": server, "begun_at": func.now(), "is_replayed": slot.is_read, "delivered": delivered}
        database.execute(insert(outbox_progress).values(slot=NAME, **first))
        database.commit()
        row = database.execute(rows).mappings().one()
    return Progress(**row)


def is_broken(progress: Progress, server: str, slot: ReplicationSlot) -> bool:
    """Returns whether the slot may have missed events. This includes a slot that a former primary has kept."""
    return progress.server != server or slot.is_lost or (progress.is_replayed and not slot.exists)


def drop_slot(database: Connection, server: str) -> None:
    """Drops the slot. Debezium creates a new one, which then needs a ``resend_missed_events``."""
    database.execute(text(f"SELECT pg_terminate_backend(active_pid, {_TERMINATE_MS}) {_FROM_SLOT}"))
    database.execute(text(f"SELECT pg_drop_replication_slot(slot_name) {_FROM_SLOT}"))
    _save_progress(database, server=server, begun_at=func.now(), is_replayed=False)


def resend_missed_events(database: Connection, progress: Progress) -> Iterator[int]:
    """Resends the events that Kafka may lack, and yields the size of each batch.

    Debezium must already be reading the slot, so that the slot captures events that commit too late to be seen here.
    """
    for position in range(progress.delivered + 1, _read_last_position(database) + 1, PIECE):
        readable, _ = read_event_batch(database, position)
        sent = resend_events(database, readable)
        database.commit()
        yield sent
    _save_progress(database, is_replayed=True)


class DeliveryTracker:
    """Derives the store position up to which Kafka has all events from the log positions that Debezium confirms.

    Store positions do not commit in order. A position is complete when all transactions that were writing events while
    it was the latest have ended. The end of the log at that moment is after all their commits.
    """

    def __init__(self) -> None:
        self._started_at: datetime | None = None
        self._open: tuple[int, frozenset[str]] | None = None
        """A position, and the transactions that may still commit lower ones."""
        self._checkpoints: deque[tuple[int, int]] = deque(maxlen=_MARKS)
        """Complete store positions with their log positions, oldest first."""

    def record_confirmed_position(self, database: Connection, progress: Progress, slot: ReplicationSlot) -> None:
        """Records what the slot has confirmed since the last call. The slot's replay must have finished."""
        if progress.begun_at != self._started_at:
            self._started_at = progress.begun_at
            self._open = None
            self._checkpoints.clear()
        self._add_checkpoint(database)
        delivered = progress.delivered
        while self._checkpoints and self._checkpoints[0][1] <= slot.confirmed:
            delivered, _ = self._checkpoints.popleft()
        if delivered != progress.delivered:
            _save_progress(database, delivered=delivered)

    def _add_checkpoint(self, database: Connection) -> None:
        # The order matters: a writer takes its lock before its position, and releases the lock after its commit.
        last = _read_last_position(database)
        writers = frozenset(database.scalars(_WRITERS))
        position, awaited = self._open or (last, writers)
        if awaited & writers:
            self._open = position, awaited
            return
        self._open = (last, writers) if writers else None
        position = position if writers else last
        if not self._checkpoints or self._checkpoints[-1][0] != position:
            self._checkpoints.append((position, end_of_log(database)))


def _read_last_position(database: Connection) -> int:
    return int(database.execute(_LAST_POSITION).scalar_one())


def _save_progress(database: Connection, **values: object) -> None:
    database.execute(update(outbox_progress).values(**values))
    database.commit()
