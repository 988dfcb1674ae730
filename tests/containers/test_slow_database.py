"""Clients wait for a slow PostgreSQL, because retries would add to its load. They give up on an unreachable one."""

import socket
import sys

import pytest
from psycopg.errors import ConnectionTimeout
from sqlalchemy import event, text
from sqlalchemy.exc import OperationalError

from app.db.database import create_database
from app.settings import PostgresSettings
from tests.containers.support.application import Application
from tests.containers.support.postgres_failover import read_postgres_settings

SLOW_SECONDS = 4


def test_slow_login_and_statement_are_not_abandoned(application: Application) -> None:
    database = create_database(read_postgres_settings(application), connections=1)

    @event.listens_for(database, "do_connect", named=True)
    def delay_login(cparams: dict[str, str], **_: object) -> None:
        cparams["options"] += f" -c post_auth_delay={SLOW_SECONDS}"

    with database.connect() as connection:
        assert connection.scalar(text(f"SELECT 1 FROM pg_sleep({SLOW_SECONDS})")) == 1
    database.dispose()


@pytest.mark.skipif(sys.platform != "linux", reason="needs TCP_USER_TIMEOUT")
def test_unreachable_server_fails_before_the_login_timeout() -> None:
    """Like a dead node, a listener with a full backlog drops the packets of new connections."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as server, socket.create_connection(server.getsockname()):
        host, port = server.getsockname()
        settings = PostgresSettings(postgres_host=host, postgres_port=port, postgres_password="unused")
        with pytest.raises(OperationalError) as failure:
            create_database(settings, connections=1).connect()
    assert not isinstance(failure.value.orig, ConnectionTimeout)
