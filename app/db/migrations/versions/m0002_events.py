"""The events, their way out to Kafka, and each user's scans."""

import sqlalchemy as sa
from alembic import op

revision = "0002"
down_revision = "0001"
branch_labels = None
depends_on = None

_metadata = sa.MetaData()
sa.Table(
    "events",
    _metadata,
    # In the order in which they were written, but for those that were written at the same time.
    sa.Column("position", sa.BigInteger, sa.Identity(always=True), primary_key=True),
    sa.Column("source", sa.Text, nullable=False),
    sa.Column("id", sa.Text, nullable=False),
    sa.Column("type", sa.Text, nullable=False),
    sa.Column("subject", sa.Text, nullable=False),
    sa.Column("time", sa.DateTime(timezone=True), nullable=False),
    sa.Column("event", sa.Text, nullable=False),
    sa.UniqueConstraint("source", "id", name="events_once"),
)
sa.Table(
    "outbox",
    _metadata,
    sa.Column("id", sa.Uuid, primary_key=True),
    sa.Column("aggregatetype", sa.Text, nullable=False),
    sa.Column("aggregateid", sa.Text, nullable=False),
    sa.Column("type", sa.Text, nullable=False),
    sa.Column("payload", sa.Text, nullable=False),
)
sa.Table(
    "my_scans",
    _metadata,
    sa.Column("user_id", sa.Text, primary_key=True),
    sa.Column("task_id", sa.Uuid, primary_key=True),
    sa.Column("major_category", sa.Text, nullable=False),
    sa.Column("middle_category", sa.Text),
    sa.Column("completed_at", sa.DateTime(timezone=True), nullable=False),
)


def upgrade() -> None:
    _metadata.create_all(op.get_bind())


def downgrade() -> None:
    _metadata.drop_all(op.get_bind())
