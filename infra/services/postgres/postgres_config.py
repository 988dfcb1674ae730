"""Generates PostgreSQL's configuration files: postgresql.conf, pg_hba.conf and /etc/passwd."""

from ...config.settings import PostgresSettings
from ...library.kubernetes.resources import amount

PORT = 5432
DATABASE = "character"
USER = "postgres"

MIB = 1024 * 1024
SHARED_MEMORY = 0.25
"""The share of the memory limit for ``shared_buffers``. The rest is for connections and the page cache."""


LOGICAL_LOG = {"wal_level": "logical", "max_slot_wal_keep_size": "1GB"}
"""Enables logical decoding for Debezium, and caps the retained WAL so that an outage cannot fill the volume."""


def server_config(settings: PostgresSettings, *, clients_file: str, socket_dir: str, is_followed: bool) -> str:
    lines = {
        "listen_addresses": "*",
        "port": PORT,
        "unix_socket_directories": socket_dir,
        "hba_file": clients_file,
        **tuning_parameters(settings),
        **(LOGICAL_LOG if is_followed else {}),
    }
    return "".join(f"{key} = '{value}'\n" for key, value in lines.items())


def tuning_parameters(settings: PostgresSettings) -> dict[str, str | int]:
    """Returns the parameters that the single server and the replicated instances share."""
    return {
        "password_encryption": "scram-sha-256",
        "max_connections": settings.max_connections,
        "shared_buffers": f"{int(amount(settings.memory_limit) * SHARED_MEMORY / MIB)}MB",
        # These timeouts release the locks and the connection of a client that hangs or whose node has failed.
        "idle_in_transaction_session_timeout": "60s",
        "tcp_keepalives_idle": "30s",
        "tcp_keepalives_interval": "10s",
        "tcp_keepalives_count": 3,
    }


def clients_file() -> str:
    """Returns ``pg_hba.conf``. Network clients need a password; local ones, such as ``kubectl exec``, do not."""
    return f"local all {USER} peer\nhost all all all scram-sha-256\n"


def account_file(uid: int, *, home: str) -> str:
    """Returns an ``/etc/passwd`` that contains only PostgreSQL's user."""
    return f"{USER}:x:{uid}:{uid}::{home}:/bin/sh\n"
