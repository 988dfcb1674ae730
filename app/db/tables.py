"""The tables of the database ``character``, in as much detail as queries need. The migrations create them."""

import uuid

from sqlalchemy import (
    BigInteger,
    Boolean,
    Column,
    DateTime,
    MetaData,
    Sequence,
    Table,
    Text,
    Uuid,
)

metadata = MetaData()

catalogue_version = Sequence("catalogue_version", metadata=metadata)
"""Increases with each catalogue change. A change holds a lock until it commits, so versions are in commit order."""

characters = Table(
    "characters",
    metadata,
    Column("code", Text),
    Column("name", Text),
    # The middle category that earns the character. Null for the character that every user gets at sign-up.
    Column("match_label", Text),
    Column("type_label", Text),
    Column("dialog", Text),
    Column("version", BigInteger),
    # Removed rows are kept, so that a late message about one can be recognised as outdated.
    Column("deleted", Boolean),
)

reward_decisions = Table(
    "reward_decisions",
    metadata,
    Column("task_id", Uuid),
    Column("user_id", Text),
    Column("status", Text),
    # A snapshot of the character, so that a repeated request gets the same response after the catalogue changes.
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

# The format of Debezium's Outbox Event Router. Each row is deleted in the transaction that inserts it, because Debezium
# reads the write-ahead log.
outbox = Table(
    "outbox",
    metadata,
    Column("id", Uuid),
    Column("aggregatetype", Text),
    Column("aggregateid", Text),
    Column("type", Text),
    Column("payload", Text),
)

# Has a single row. See app/kafka/slot.py.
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


def ownership_id(user_id: str, character_code: str) -> uuid.UUID:
    """Returns the deterministic row id for a user's character, which makes writing the row idempotent."""
    return uuid.uuid5(_OWNERSHIPS, f"{user_id}|{character_code}")
