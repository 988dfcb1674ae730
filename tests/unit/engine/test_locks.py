import os
import socket
import subprocess

import pytest

from eco2._engine import locks


@pytest.fixture
def ended(tmp_path, monkeypatch):
    """Returns the ID of a recorded process that has ended."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    with subprocess.Popen(["true"]) as process:
        locks.record_process(process.pid)
    return process.pid


def lock(pid, host=""):
    return f"  s3://state/lock.json: created by me@{host or socket.gethostname()} (pid {pid}) at 2026-01-01T00:00:00Z\n"


def test_only_one_command_may_remove_a_stale_lock(ended):
    locks.claim_stale_locks(lock(ended), "dev")
    with pytest.raises(locks.StackLocked, match="cannot tell"):
        locks.claim_stale_locks(lock(ended), "dev")


def test_running_update_keeps_its_lock(ended):
    locks.record_process(os.getpid())
    with pytest.raises(locks.StackLocked, match=f"kill -INT {os.getpid()}"):
        locks.claim_stale_locks(lock(ended) + lock(os.getpid()), "dev")


def test_unknown_holder_keeps_its_lock(ended):
    for errors in (lock(ended, "ci"), lock(ended) + lock(ended + 1), "[409] Another update is currently in progress."):
        with pytest.raises(locks.StackLocked, match="pulumi cancel --stack dev"):
            locks.claim_stale_locks(errors, "dev")
