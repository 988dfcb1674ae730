"""How far the events have reached Kafka. Unlike a replication slot, a table goes along with a failover and a backup.

It may be there already: the restore of an older dump leaves what that dump does not know.
"""

from alembic import op

revision = "0004"
down_revision = "0003"
branch_labels = None
depends_on = None

_TABLE = """
    CREATE TABLE IF NOT EXISTS outbox_progress (
        slot text PRIMARY KEY,
        server text NOT NULL,
        begun_at timestamptz NOT NULL,
        is_replayed boolean NOT NULL,
        delivered bigint NOT NULL
    )
"""


def upgrade() -> None:
    op.execute(_TABLE)


def downgrade() -> None:
    op.drop_table("outbox_progress")
