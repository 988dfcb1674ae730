"""The tables of the database ``character``, as far as queries need them. The migrations make them (migrations/)."""

import uuid

from sqlalchemy import (
    BigInteger,
    Boolean,
    Column,
    ColumnElement,
    DateTime,
    MetaData,
    Sequence,
    Table,
    Text,
    Uuid,
    column,
    select,
    text,
)
from sqlalchemy.dialects.postgresql import Insert, insert

metadata = MetaData()

catalogue_version = Sequence("catalogue_version", metadata=metadata)
"""Rises with each change of the catalogue. A change holds a lock until its commit, so versions are in that order."""

characters = Table(
    "characters",
    metadata,
    Column("code", Text),
    Column("name", Text),
    # The middle category that earns it; null for the character that everybody is given at sign-up.
    Column("match_label", Text),
    Column("type_label", Text),
    Column("dialog", Text),
    Column("version", BigInteger),
    # A removed row stays, so that a message about it which comes late is known to be old.
    Column("deleted", Boolean),
)

reward_decisions = Table(
    "reward_decisions",
    metadata,
    Column("task_id", Uuid),
    Column("user_id", Text),
    Column("status", Text),
    # As the catalogue had it then: a repeated question gets the first answer, whatever has been changed since.
    *(Column(f"character_{name}", Text) for name in ("code", "name", "type", "dialog")),
    Column("catalogue_version", BigInteger),
    Column("decided_at", DateTime(timezone=True)),
)

character_ownerships = Table(
    "character_ownerships",
    metadata,
    Column("id", Uuid),
    Column("user_id", Text),
    Column("character_code", Text),
    Column("source", Text),
    Column("task_id", Uuid),
    Column("granted_at", DateTime(timezone=True)),
)

user_characters = Table(
    "user_characters",
    metadata,
    Column("id", Uuid),
    Column("user_id", Text),
    Column("character_code", Text),
    Column("name", Text),
    Column("type_label", Text),
    Column("dialog", Text),
    Column("updated_at", DateTime(timezone=True)),
)

events = Table(
    "events",
    metadata,
    Column("position", BigInteger),
    Column("source", Text),
    Column("id", Text),
    Column("type", Text),
    Column("subject", Text),
    Column("time", DateTime(timezone=True)),
    # The whole CloudEvent, as it was written.
    Column("event", Text),
)

# As Debezium's Outbox Event Router expects it. A row is deleted in the transaction that inserts it: Debezium reads the
# write-ahead log.
outbox = Table(
    "outbox",
    metadata,
    Column("id", Uuid),
    Column("aggregatetype", Text),
    Column("aggregateid", Text),
    Column("type", Text),
    Column("payload", Text),
)

# One row, which app/kafka/slot.py explains.
outbox_progress = Table(
    "outbox_progress",
    metadata,
    Column("slot", Text),
    Column("server", Text),
    Column("begun_at", DateTime(timezone=True)),
    Column("is_replayed", Boolean),
    Column("delivered", BigInteger),
)

my_scans = Table(
    "my_scans",
    metadata,
    Column("user_id", Text),
    Column("task_id", Uuid),
    Column("major_category", Text),
    Column("middle_category", Text),
    Column("completed_at", DateTime(timezone=True)),
)

_OWNERSHIPS = uuid.uuid5(uuid.NAMESPACE_DNS, "ownership.eco2")


def insert_given(table: Table, condition: ColumnElement[bool]) -> Insert:
    """Inserts those rows for which the condition holds. They are a JSON array in the parameter of the table's name."""
    names = [one.name for one in table.columns if one is not events.c.position]
    rows = text(f"json_populate_recordset(CAST(NULL AS {table.name}), :{table.name})")
    return insert(table).from_select(names, select(*map(column, names)).select_from(rows).where(condition))


def ownership_id(user_id: str, character_code: str) -> uuid.UUID:
    """The id of the rows that say that this user has this character: the same whoever writes them, and how often."""
    return uuid.uuid5(_OWNERSHIPS, f"{user_id}|{character_code}")
