"""Debezium's replication slot, and the way on when it is gone.

A slot belongs to one server: a promoted standby, a copy and a restored backup do not have it. So the table
``outbox_progress`` says up to which position the event store has reached Kafka, and a new slot is given all later
events once more.
"""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from sqlalchemy import Connection, func, select, text, update
from sqlalchemy.dialects.postgresql import insert

from app.db.tables import events, outbox_progress
from app.events.store import PIECE, read_piece, send_again

NAME = "outbox"
"""Of the table, its publication, Debezium's replication slot and the connector."""

_FIRST_REPLAY = 10_000
"""Events that are sent when nothing is known of any: Character may have written them before there was a slot."""
_MARKS = 1000
_TERMINATE_MS = 3000

# The name of a file of the log begins with the timeline, which each promotion changes.
_SERVER = text("""
    SELECT system_identifier || '/' || left(pg_walfile_name(pg_current_wal_lsn()), 8) FROM pg_control_system()
""")
_OF_SLOT = f"FROM pg_replication_slots WHERE slot_name = '{NAME}'"
_SLOT = text(f"""
    SELECT confirmed_flush_lsn - '0/0', pg_current_wal_lsn() - confirmed_flush_lsn,
        active AND confirmed_flush_lsn IS NOT NULL, wal_status = 'lost'
    {_OF_SLOT}
""")
_END_OF_LOG = text("SELECT pg_current_wal_lsn() - '0/0'")
_LAST_POSITION = select(func.coalesce(func.max(events.c.position), 0))
_WRITERS = text(
    "SELECT virtualtransaction FROM pg_locks WHERE relation = 'events'::regclass AND mode = 'RowExclusiveLock'"
)


@dataclass(frozen=True, kw_only=True)
class Slot:
    """What PostgreSQL says of it. Places in the log are bytes from its beginning."""

    exists: bool = True
    confirmed: int = 0
    """Kafka has the events of all transactions up to this place."""
    lag_bytes: int = 0
    is_read: bool = False
    is_lost: bool = False


@dataclass(frozen=True, kw_only=True)
class Progress:
    """The row of ``outbox_progress``."""

    server: str
    """The one that the slot was made on."""
    begun_at: datetime
    is_replayed: bool
    """The slot's part of the log has every event after ``delivered``."""
    delivered: int
    """Kafka has every event up to this position of the store."""


def read_server(database: Connection) -> str:
    """What tells this primary from every other one, and from itself before it was a standby."""
    return str(database.scalar(_SERVER))


def end_of_log(database: Connection) -> int:
    return int(database.execute(_END_OF_LOG).scalar_one())


def read_slot(database: Connection) -> Slot:
    if (found := database.execute(_SLOT).first()) is None:
        return Slot(exists=False)
    confirmed, lag_bytes, is_read, is_lost = found
    return Slot(confirmed=int(confirmed or 0), lag_bytes=int(lag_bytes or 0), is_read=is_read, is_lost=bool(is_lost))


def read_progress(database: Connection, server: str, slot: Slot) -> Progress:
    """The first call writes it. A slot that is read by then is trusted: an earlier release has made it."""
    rows = select(*(column for column in outbox_progress.c if column is not outbox_progress.c.slot))
    if (found := database.execute(rows).mappings().first()) is None:
        delivered = max(0, _last_position(database) - _FIRST_REPLAY)
        first = {"server": server, "begun_at": func.now(), "is_replayed": slot.is_read, "delivered": delivered}
        database.execute(insert(outbox_progress).values(slot=NAME, **first))
        database.commit()
        found = database.execute(rows).mappings().one()
    return Progress(**found)


def is_broken(progress: Progress, server: str, slot: Slot) -> bool:
    """Whether events may have passed the slot by. That also holds for one that a former primary has kept."""
    return progress.server != server or slot.is_lost or (progress.is_replayed and not slot.exists)


def drop_slot(database: Connection, server: str) -> None:
    """Debezium makes the next one, which then needs a ``replay``."""
    database.execute(text(f"SELECT pg_terminate_backend(active_pid, {_TERMINATE_MS}) {_OF_SLOT}"))
    database.execute(text(f"SELECT pg_drop_replication_slot(slot_name) {_OF_SLOT}"))
    _note(database, server=server, begun_at=func.now(), is_replayed=False)


def replay(database: Connection, progress: Progress) -> Iterator[int]:
    """Sends again what Kafka may lack, and yields the number of events in each piece.

    The slot has to be read already: then it has whatever is committed too late to be seen here.
    """
    for position in range(progress.delivered + 1, _last_position(database) + 1, PIECE):
        readable, _ = read_piece(database, position)
        sent = send_again(database, readable)
        database.commit()
        yield sent
    _note(database, is_replayed=True)


class Marks:
    """Finds out up to which position Kafka has all events, by the places in the log that Debezium confirms.

    Positions are not committed in their order. One is whole when those who wrote events while it was the last one have
    ended, and the end of the log at that time lies behind all of their commits.
    """

    def __init__(self) -> None:
        self._begun_at: datetime | None = None
        self._open: tuple[int, frozenset[str]] | None = None
        """A position, and the transactions that may still commit lower ones."""
        self._whole: deque[tuple[int, int]] = deque(maxlen=_MARKS)
        """Positions with their places in the log, oldest first."""

    def advance(self, database: Connection, progress: Progress, slot: Slot) -> None:
        """Notes what the slot has confirmed since the last call. It must have had its replay."""
        if progress.begun_at != self._begun_at:
            self._begun_at, self._open = progress.begun_at, None
            self._whole.clear()
        self._mark(database)
        delivered = progress.delivered
        while self._whole and self._whole[0][1] <= slot.confirmed:
            delivered, _ = self._whole.popleft()
        if delivered != progress.delivered:
            _note(database, delivered=delivered)

    def _mark(self, database: Connection) -> None:
        # In this order: a writer takes its lock before its position, and gives it back after its commit.
        last = _last_position(database)
        writers = frozenset(database.scalars(_WRITERS))
        position, awaited = self._open or (last, writers)
        if awaited & writers:
            self._open = position, awaited
            return
        self._open = (last, writers) if writers else None
        position = position if writers else last
        if not self._whole or self._whole[-1][0] != position:
            self._whole.append((position, end_of_log(database)))


def _last_position(database: Connection) -> int:
    return int(database.execute(_LAST_POSITION).scalar_one())


def _note(database: Connection, **values: object) -> None:
    database.execute(update(outbox_progress).values(**values))
    database.commit()
