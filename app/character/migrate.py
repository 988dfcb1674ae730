"""Migrates the database to the latest schema.

Concurrent runs are safe: one migrates while the others wait. All steps run in one transaction, so an interrupted
migration changes nothing.
"""

import argparse
import logging
import sys
import time

from sqlalchemy.exc import InterfaceError, InternalError, OperationalError

from app.db.database import create_database
from app.db.schema import migrate
from app.runtime.logs import configure_logging
from app.settings import PostgresSettings

logger = logging.getLogger(__name__)

_TRANSIENT_ERRORS = (OperationalError, InterfaceError, InternalError)
"""Transient errors: the database is unavailable, starting or read-only. Any other error is a bug in a migration."""

_RETRY_SECONDS = 1.0
_STATEMENT_SECONDS = 60
"""The timeout of one statement, including the wait for another migration."""


def main() -> int:
    """Returns 0 if the schema is current or newer, and 1 if the database does not respond in time."""
    argparse.ArgumentParser(prog="python -m app.character.migrate", description=__doc__).parse_args()
    settings = PostgresSettings()
    configure_logging("INFO")
    database = create_database(settings, connections=1, statement_seconds=_STATEMENT_SECONDS)
    deadline = time.monotonic() + settings.postgres_wait_seconds
    while True:
        try:
            migrate(database)
            return 0
        except _TRANSIENT_ERRORS as error:
            if time.monotonic() > deadline:
                logger.error("the migration failed because the database stayed unavailable: %s", error.orig)
                return 1
            logger.info("waiting for the database: %s", error.orig)
        time.sleep(_RETRY_SECONDS)


if __name__ == "__main__":
    sys.exit(main())
