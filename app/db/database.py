"""Connections to PostgreSQL. Callers fail fast while the database is unreachable, but wait for a slow one.

After a failover, clients drop a connection that is silent or read-only, and reconnect to the same address.
"""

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

_CONNECT_SECONDS = 20
"""A slow server keeps working on an abandoned login, so retrying sooner would only add to its load. A waiting login
holds its place in the pool, which bounds that load. An unreachable server fails earlier, after ``_SILENCE_SECONDS``."""
STATEMENT_SECONDS = 10
"""This is long enough for a slow server to finish its work, which a retry would otherwise repeat."""
_LOCK_SECONDS = 1
_SILENCE_SECONDS = 3
"""A connection counts as broken when sent data stays unacknowledged for this long."""
_CLIENT_SILENCE_SECONDS = 10
"""The server ends a dead client's session after this long. By default, the session would hold its locks for two hours.
"""
_POOL_SECONDS = 0.5
_RECYCLE_SECONDS = 300


def create_database(
    settings: PostgresSettings, *, connections: int, statement_seconds: int | None = None, is_watched: bool = False
) -> Engine:
    """Returns an engine with a pool of ``connections``, opened on demand. Callers wait 0.5 s for a free connection.

    Each connection is pinged before use, unless ``is_watched`` is set. A ``DatabaseWatch`` must then check the engine
    every second. When it finds a broken connection, the pool replaces all connections.
    """
    statement = STATEMENT_SECONDS if statement_seconds is None else statement_seconds
    session_settings = {
        "statement_timeout": f"{statement}s",
        "lock_timeout": f"{_LOCK_SECONDS}s",
        "tcp_keepalives_idle": f"{_SILENCE_SECONDS}s",
        "tcp_keepalives_interval": "1s",
        "tcp_user_timeout": f"{_CLIENT_SILENCE_SECONDS}s",
    }
    database = create_engine(
        _build_database_url(settings),
        pool_size=connections,
        max_overflow=0,
        pool_timeout=_POOL_SECONDS,
        pool_pre_ping=not is_watched,
        pool_recycle=_RECYCLE_SECONDS,
        connect_args={
            "connect_timeout": _CONNECT_SECONDS,
            "options": " ".join(f"-c {name}={value}" for name, value in session_settings.items()),
            "keepalives_idle": _SILENCE_SECONDS,
            "keepalives_interval": 1,
            "keepalives_count": _SILENCE_SECONDS,
            "tcp_user_timeout": _SILENCE_SECONDS * 1000,
            "application_name": "eco2",
        },
    )
    event.listen(database, "handle_error", _disconnect_if_read_only)
    return database


def _disconnect_if_read_only(context: ExceptionContext) -> None:
    """Treats a read-only error as a disconnect. After a failover, the former primary may keep its connections open."""
    if isinstance(context.original_exception, ReadOnlySqlTransaction):
        context.is_disconnect = True


def _build_database_url(settings: PostgresSettings) -> URL:
    return URL.create(
        "postgresql+psycopg",
        username=settings.postgres_username,
        password=settings.postgres_password.get_secret_value(),
        host=settings.postgres_host,
        port=settings.postgres_port,
        database=settings.postgres_database,
    )


class DatabaseWatch:
    """Polls the database from a separate thread, because a frozen database blocks callers without an error.

    ``check`` returns whether the database is healthy, and may raise SQLAlchemy errors. A successful check is valid for
    ``patience_seconds``.
    """

    def __init__(self, check: Callable[[], bool], *, pause_seconds: float, patience_seconds: float) -> None:
        self._check = check
        self._pause_seconds = pause_seconds
        self._patience_seconds = patience_seconds
        self._healthy_until = 0.0

    @property
    def is_up(self) -> bool:
        return time.monotonic() < self._healthy_until

    def start(self) -> None:
        threading.Thread(target=self._check_periodically, name="database-watch", daemon=True).start()

    def check_database(self) -> None:
        """Runs the check once."""
        was_up = self.is_up
        try:
            is_well = self._check()
        except SQLAlchemyError as error:
            logger.debug("the database check failed: %r", error)
            is_well = False
        self._healthy_until = time.monotonic() + self._patience_seconds if is_well else 0.0
        if is_well is not was_up:
            logger.info("the database %s", "is available" if is_well else "is unavailable or read-only")

    def _check_periodically(self) -> None:
        while True:
            self.check_database()
            time.sleep(self._pause_seconds)


def is_responding(database: Engine) -> bool:
    """Returns whether the database responds. Use it as the check of a ``DatabaseWatch``."""
    with database.connect() as connection:
        return connection.execute(text("SELECT 1")).scalar() == 1
