"""Applies the Alembic migrations in app/db/migrations."""

from pathlib import Path

from alembic import command
from alembic.config import Config
from alembic.runtime.migration import MigrationContext
from alembic.script import ScriptDirectory
from sqlalchemy import Engine, text

MIGRATIONS = Path(__file__).parent / "migrations"

_LOCK = 0x65636F32
"""The advisory lock key. The value is arbitrary, but must be unique in this database."""


def migrate(database: Engine) -> None:
    """Upgrades to the newest revision. Raises SQLAlchemy's errors.

    A schema from a later release is left unchanged, because every migration is compatible with the previous release.
    """
    config = Config()
    # Alembic's configuration treats a percent sign as interpolation.
    config.set_main_option("script_location", str(MIGRATIONS).replace("%", "%%"))
    with database.begin() as connection:
        connection.execute(text("SET LOCAL lock_timeout = 0"))
        connection.execute(text("SELECT pg_advisory_xact_lock(:key)"), {"key": _LOCK})
        revision = MigrationContext.configure(connection).get_current_revision()
        known = {script.revision for script in ScriptDirectory.from_config(config).walk_revisions()}
        if revision is None or revision in known:
            config.attributes["connection"] = connection
            command.upgrade(config, "head")
