"""Simulates the effects of a PostgreSQL failover on clients, using the single server in the containers."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import product
from pathlib import Path

import psycopg

from app.settings import PostgresSettings
from eco2._base.processes import run
from tests.common.clients import wait_for
from tests.containers.support.application import Application

PORT = 5432
_ESTABLISHED = "01"
_DIRECTIONS = (("OUTPUT", "--sport", "--dport"), ("INPUT", "--dport", "--sport"))


@contextmanager
def severed(application: Application, service: str) -> Iterator[None]:
    """Drops all packets on the service's existing PostgreSQL connections, as if the server's node had died.

    New connections work, as if the address now led to another server.
    """
    process = application.processes(service)[0]
    tables = "".join(Path(f"/proc/{process}/net/{table}").read_text() for table in ("tcp", "tcp6"))
    sockets = [fields for fields in map(str.split, tables.splitlines()) if fields[3] == _ESTABLISHED]
    ports = [
        int(local_address.rpartition(":")[2], 16)
        for _, local_address, other, *_ in sockets
        if other.endswith(f":{PORT:04X}")
    ]
    assert ports, f"{service} has no connection"
    iptables = ("nsenter", f"--net=/proc/{process}/ns/net", "iptables", "--wait")
    with ExitStack() as stack:
        for port, (chain, local_port, other) in product(ports, _DIRECTIONS):
            rule = (chain, "--protocol", "tcp", local_port, str(port), other, str(PORT), "--jump", "DROP")
            run((*iptables, "--insert", *rule))
            stack.callback(run, (*iptables, "--delete", *rule))
        yield


def promote(application: Application) -> None:
    """Crashes the server, recovers it as a standby and promotes it, which starts a new timeline."""
    [(folder,)] = application.query("SHOW data_directory")
    [(process,)] = application.query("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
    # When one of its processes dies, PostgreSQL terminates the others and runs crash recovery.
    application.exec("postgres", "sh", "-c", f"touch {folder}/standby.signal && kill -KILL {process}")

    def is_promoted() -> bool:
        try:
            return application.query("SELECT pg_promote()") == [(True,)]
        except psycopg.Error:
            return False

    wait_for("the promotion", is_promoted, 120, every_seconds=1)


def read_postgres_settings(application: Application) -> PostgresSettings:
    """Returns the settings with which this process can connect to the application's database."""
    return PostgresSettings(
        postgres_host="127.0.0.1",
        postgres_port=application.port("postgres", PORT),
        postgres_password=application.exec("postgres", "printenv", "POSTGRES_PASSWORD").stdout.strip(),
    )
