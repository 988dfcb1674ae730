"""The connection to PostgreSQL. Everything is bounded: a database that is away makes callers fail soon, not wait."""

import logging
import threading
import time
from collections.abc import Callable

from psycopg.errors import ReadOnlySqlTransaction
from sqlalchemy import URL, Engine, create_engine, event, text
from sqlalchemy.engine import ExceptionContext
from sqlalchemy.exc import SQLAlchemyError

from app.settings import PostgresSettings

logger = logging.getLogger(__name__)

_CONNECT_SECONDS = 2
_STATEMENT_SECONDS = 2
_LOCK_SECONDS = 1
_SILENCE_SECONDS = 3
"""So long sent data may stay without the peer's acknowledgement before a connection counts as cut."""
_CLIENT_SILENCE_SECONDS = 10
"""After so long the server ends the session of a client whose node has died. It would keep its locks for two hours."""
_POOL_SECONDS = 0.5
_RECYCLE_SECONDS = 300


def create_database(
    settings: PostgresSettings, *, connections: int, statement_seconds: int | None = None, is_watched: bool = False
) -> Engine:
    """An engine with a pool of so many connections; none is open yet. A caller waits half a second for a free one.

    A connection is pinged before each use, unless the engine ``is_watched`` every second by a ``DatabaseWatch``: when
    that meets a broken connection, the pool replaces all of them.
    """
    statement = _STATEMENT_SECONDS if statement_seconds is None else statement_seconds
    of_session = {
        "statement_timeout": f"{statement}s",
        "lock_timeout": f"{_LOCK_SECONDS}s",
        "tcp_keepalives_idle": f"{_SILENCE_SECONDS}s",
        "tcp_keepalives_interval": "1s",
        "tcp_user_timeout": f"{_CLIENT_SILENCE_SECONDS}s",
    }
    database = create_engine(
        _url(settings),
        pool_size=connections,
        max_overflow=0,
        pool_timeout=_POOL_SECONDS,
        pool_pre_ping=not is_watched,
        pool_recycle=_RECYCLE_SECONDS,
        connect_args={
            "connect_timeout": _CONNECT_SECONDS,
            "options": " ".join(f"-c {name}={value}" for name, value in of_session.items()),
            "keepalives_idle": _SILENCE_SECONDS,
            "keepalives_interval": 1,
            "keepalives_count": _SILENCE_SECONDS,
            "tcp_user_timeout": _SILENCE_SECONDS * 1000,
            "application_name": "eco2",
        },
    )
    event.listen(database, "handle_error", _leave_former_primary)
    return database


def _leave_former_primary(context: ExceptionContext) -> None:
    """After a failover it may keep connections, and takes no changes: they are closed, as if they were broken."""
    if isinstance(context.original_exception, ReadOnlySqlTransaction):
        context.is_disconnect = True


def _url(settings: PostgresSettings) -> URL:
    return URL.create(
        "postgresql+psycopg",
        username=settings.postgres_username,
        password=settings.postgres_password.get_secret_value(),
        host=settings.postgres_host,
        port=settings.postgres_port,
        database=settings.postgres_database,
    )


class DatabaseWatch:
    """Asks the database again and again, from a thread of its own: one that is frozen answers nothing, not even no.

    ``check`` tells whether all is well, and may raise SQLAlchemy's errors. Its last answer holds for
    ``patience_seconds``.
    """

    def __init__(self, check: Callable[[], bool], *, pause_seconds: float, patience_seconds: float) -> None:
        self._check = check
        self._pause_seconds = pause_seconds
        self._patience_seconds = patience_seconds
        self._well_until = 0.0

    @property
    def is_up(self) -> bool:
        return time.monotonic() < self._well_until

    def start(self) -> None:
        threading.Thread(target=self._run, name="database-watch", daemon=True).start()

    def look(self) -> None:
        """Asks once."""
        was_up = self.is_up
        try:
            is_well = self._check()
        except SQLAlchemyError as error:
            logger.debug("the database does not answer: %r", error)
            is_well = False
        self._well_until = time.monotonic() + self._patience_seconds if is_well else 0.0
        if is_well is not was_up:
            logger.info("the database %s", "is there" if is_well else "is not there, or takes no changes")

    def _run(self) -> None:
        while True:
            self.look()
            time.sleep(self._pause_seconds)


def answers(database: Engine) -> bool:
    """Whether the database answers; a check for ``DatabaseWatch``."""
    with database.connect() as connection:
        return connection.execute(text("SELECT 1")).scalar() == 1
