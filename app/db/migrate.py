"""Brings the database to the newest schema: ``python -m app.character.migrate``.

Any number may run at once: one works, the others wait for it and then find nothing to do. All steps are one
transaction: an interrupted migration has changed nothing.
"""

import argparse
import logging
import sys
import time
from pathlib import Path

from alembic import command
from alembic.config import Config
from alembic.runtime.migration import MigrationContext
from alembic.script import ScriptDirectory
from sqlalchemy import Engine, text
from sqlalchemy.exc import InterfaceError, InternalError, OperationalError

from app.db.database import create_database
from app.runtime.logs import configure_logging
from app.settings import PostgresSettings

logger = logging.getLogger(__name__)

_PASSING = (OperationalError, InterfaceError, InternalError)
"""Away, starting, read-only for a while. Anything else is a fault of a migration."""

MIGRATIONS = Path(__file__).parent / "migrations"

_LOCK = 0x65636F32
"""The key of the advisory lock: any number that nothing else in this database uses."""

_RETRY_SECONDS = 1.0
_STATEMENT_SECONDS = 60
"""How long one step may take, and how long to wait for another migration."""


def main() -> int:
    """0 when the schema is the newest, or a later one; 1 when the database does not answer in time."""
    argparse.ArgumentParser(prog="python -m app.character.migrate", description=__doc__).parse_args()
    settings = PostgresSettings()
    configure_logging("INFO")
    database = create_database(settings, connections=1, statement_seconds=_STATEMENT_SECONDS)
    deadline = time.monotonic() + settings.postgres_wait_seconds
    while True:
        try:
            migrate(database)
            return 0
        except _PASSING as error:
            if time.monotonic() > deadline:
                logger.error("the database is not migrated: %s", error.orig)
                return 1
            logger.info("waits for the database: %s", error.orig)
        time.sleep(_RETRY_SECONDS)


def migrate(database: Engine) -> None:
    """Upgrades to the newest revision. Raises SQLAlchemy's errors.

    The schema of a later release stays as it is: every migration leaves the release before it working.
    """
    config = Config()
    # A percent sign would begin an interpolation.
    config.set_main_option("script_location", str(MIGRATIONS).replace("%", "%%"))
    with database.begin() as connection:
        connection.execute(text("SET LOCAL lock_timeout = 0"))
        connection.execute(text("SELECT pg_advisory_xact_lock(:key)"), {"key": _LOCK})
        revision = MigrationContext.configure(connection).get_current_revision()
        known = {script.revision for script in ScriptDirectory.from_config(config).walk_revisions()}
        if revision is None or revision in known:
            config.attributes["connection"] = connection
            command.upgrade(config, "head")


if __name__ == "__main__":
    sys.exit(main())
