"""Erased users, and the triggers that keep what they did before their erasure out of all tables.

Triggers also hold for pods of a release that knows of no erasures. They drop a row without an error, so that its
message ends as if it had been saved.

All of it may be there already: the restore of an older dump leaves what that dump does not know.
"""

from alembic import op

revision = "0003"
down_revision = "0002"
branch_labels = None
depends_on = None

_TABLE = "CREATE TABLE IF NOT EXISTS erasures (user_hash bytea PRIMARY KEY, erased_at timestamptz NOT NULL)"

# Users share 256 advisory locks, by the first byte of their hash: a batch may write for more users than PostgreSQL has
# locks. Whoever writes holds the lock shared until the commit, so an erasure either sees their rows or is seen by them.
_LOCK = "1701011251, get_byte(hash, 0)"
_HASH = "hash bytea := sha256(convert_to(user_id, 'UTF8'))"

_LAST_ERASURE = f"""
    CREATE OR REPLACE FUNCTION last_erasure(user_id text) RETURNS timestamptz LANGUAGE plpgsql AS $$
    DECLARE {_HASH};
    BEGIN
        PERFORM pg_advisory_xact_lock_shared({_LOCK});
        RETURN (SELECT erased_at FROM erasures WHERE user_hash = hash);
    END $$
"""

_RECORD_ERASURE = f"""
    CREATE OR REPLACE FUNCTION record_erasure(user_id text) RETURNS void LANGUAGE plpgsql AS $$
    DECLARE {_HASH};
    BEGIN
        PERFORM pg_advisory_xact_lock({_LOCK});
        INSERT INTO erasures VALUES (hash, clock_timestamp())
        ON CONFLICT (user_hash) DO UPDATE SET erased_at = greatest(erasures.erased_at, excluded.erased_at);
    END $$
"""

_SCAN = "SELECT FROM events WHERE source = '/scan' AND id ="
_EVENT = "SELECT FROM events WHERE source = NEW.payload::json ->> 'source' AND id = NEW.payload::json ->> 'id'"
_GRANT = """
    SELECT FROM reward_decisions
    WHERE user_id = NEW.user_id AND character_code = NEW.character_code AND status = 'granted'
"""

# A scan counts by the time of its completion. Its reward may be decided days later, so that counts by its scan.
_KEPT = {
    "events": ("subject", f"NEW.time > erased AND (NEW.source = '/scan' OR EXISTS ({_SCAN} NEW.id))"),
    "outbox": ("aggregateid", f"EXISTS ({_EVENT})"),
    "my_scans": ("user_id", "NEW.completed_at > erased"),
    "character_ownerships": ("user_id", f"EXISTS ({_GRANT} AND task_id = NEW.task_id)"),
    "user_characters": ("user_id", f"NEW.updated_at > erased AND EXISTS ({_GRANT})"),
}
"""For each table the column with the user's id, and which new rows of a user it takes after the time ``erased``."""

_ROW = """
    DECLARE erased timestamptz := last_erasure(NEW.{user});
    BEGIN
        IF erased IS NULL THEN
            RETURN NEW;
        END IF;
        RETURN CASE WHEN {is_kept} THEN NEW END;
    END
"""

# A decision does not say when its scan was completed. The statement that makes it also stores the scan's event.
_DECISION = f"""
    BEGIN
        IF last_erasure(NEW.user_id) IS NOT NULL THEN
            DELETE FROM reward_decisions WHERE task_id = NEW.task_id AND NOT EXISTS ({_SCAN} NEW.task_id::text);
        END IF;
        RETURN NULL;
    END
"""

_INDEXED = {"events": "subject", "reward_decisions": "user_id"}
"""The other tables have an index that begins with the user."""


def upgrade() -> None:
    # An index takes as long as its table is large.
    op.execute("SET LOCAL statement_timeout = 0")
    for statement in (_TABLE, _LAST_ERASURE, _RECORD_ERASURE):
        op.execute(statement)
    _create_trigger("reward_decisions", "AFTER", _DECISION)
    for table, (user, is_kept) in _KEPT.items():
        _create_trigger(table, "BEFORE", _ROW.format(user=user, is_kept=is_kept))
    for table, user in _INDEXED.items():
        op.create_index(f"{table}_of_user", table, [user], if_not_exists=True)


def _create_trigger(table: str, when: str, body: str) -> None:
    name = f"{table}_unless_erased"
    op.execute(f"CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $${body}$$")
    op.execute(f"CREATE OR REPLACE TRIGGER {name} {when} INSERT ON {table} FOR EACH ROW EXECUTE FUNCTION {name}()")


def downgrade() -> None:
    for table in _INDEXED:
        op.drop_index(f"{table}_of_user")
    for table in ("reward_decisions", *_KEPT):
        op.execute(f"DROP FUNCTION {table}_unless_erased CASCADE")
    op.execute("DROP FUNCTION last_erasure, record_erasure")
    op.drop_table("erasures")
