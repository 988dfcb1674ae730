"""Runs the probes of the single PostgreSQL and Redis in the real servers' containers."""

import pytest

from infra.library.stores import redis
from infra.services.postgres.server import TAKES_CONNECTIONS
from tests.containers.support.application import Application

TIMED_OUT = (124, 137)
"""The exit code of ``timeout`` depends on its version."""
PASSWORD_FILE = "/tmp/probe-password"
REDIS_PROBE = redis.ANSWERS.replace(f"{redis.SECRET_DIR}/password", PASSWORD_FILE)


def run_redis_probe(application: Application, password: str = "$REDIS_PASSWORD") -> int:
    application.exec("redis", "sh", "-c", f'printf %s "{password}" >{PASSWORD_FILE}')
    return application.exec("redis", "sh", "-c", REDIS_PROBE, check=False).returncode


def test_redis_probe_fails_on_error_reply(application: Application) -> None:
    assert run_redis_probe(application, "wrong") == 1
    assert run_redis_probe(application) == 0


@pytest.mark.parametrize(
    ("store", "script", "client"),
    [("postgres", TAKES_CONNECTIONS, "pg_isready"), ("redis", REDIS_PROBE, "redis-cli")],
    ids=["postgres", "redis"],
)
def test_probe_that_times_out_leaves_no_process(application: Application, store: str, script: str, client: str) -> None:
    """Like kubelet, ``timeout`` kills only the shell. PostgreSQL would take a failing orphan for a crashed backend."""
    assert run_redis_probe(application) == 0
    application.exec(store, "sh", "-c", script)
    with application.frozen(store):
        killed = application.exec(store, "timeout", "--foreground", "-sKILL", "2", "sh", "-c", script, check=False)
        running = application.exec(store, "sh", "-c", "cat /proc/[0-9]*/comm", check=False).stdout.split()
    assert killed.returncode in TIMED_OUT, killed.stderr
    assert "sh" in running or "cat" in running, "the processes could not be listed"
    assert client not in running
    application.exec(store, "sh", "-c", script)
    assert "terminating any other active server processes" not in application.logs("postgres")
