"""Decides whether the lock of a stack belongs to a process that has ended.

A lock names a hostname and a process ID. That proves nothing, because containers and CI runners can share a hostname.
A lock therefore counts as stale only if eco2 has also recorded that it started this process here.
"""

import re
import shlex
import socket
import sys
from contextlib import suppress
from pathlib import Path

from eco2._base.console import replace_control_characters
from eco2._base.errors import CliError
from eco2._base.paths import get_cache_root
from eco2._base.processes import process_exists

_LOCKED = re.compile("the stack is currently locked by|Another update is currently in progress")
_HOLDER = re.compile(r"created by .*@(?P<host>\S+) \(pid (?P<pid>\d+)\) at \S+")


class StackLocked(CliError):
    """Another update of the stack may be running."""


def is_locked(errors: str) -> bool:
    return _LOCKED.search(errors) is not None


def record_process(pid: int) -> None:
    # Windows has no signal that only tests for a process.
    if sys.platform != "win32":
        with suppress(OSError):
            record = _locate_record(socket.gethostname(), pid)
            record.parent.mkdir(parents=True, exist_ok=True)
            record.touch()


def forget_process(pid: int) -> bool:
    """Returns whether this call has removed the record. Only one of several concurrent calls does."""
    with suppress(OSError):
        _locate_record(socket.gethostname(), pid).unlink()
        return True
    return False


def claim_stale_locks(errors: str, stack: str) -> None:
    """Raises ``StackLocked`` unless the caller may remove all locks that Pulumi's error lists."""
    holders = list(_HOLDER.finditer(errors))
    own = [int(holder["pid"]) for holder in holders if _locate_record(holder["host"], int(holder["pid"])).exists()]
    for pid in filter(process_exists, own):
        raise StackLocked(
            f"Another update of the stack {stack} is running on this machine. Try again when it has finished. "
            f"To stop it, run: kill -INT {pid}"
        )
    if not own or len(own) < len(holders) or not all(map(forget_process, own)):
        origins = replace_control_characters("".join(f" The lock was {holder[0]}." for holder in holders))
        raise StackLocked(
            f"Another update has locked the stack {stack}, and eco2 cannot tell whether it is still running.{origins} "
            f"Try again when it has finished. If it was killed, first run: pulumi cancel --stack {shlex.quote(stack)}"
        )


def _locate_record(host: str, pid: int) -> Path:
    namespace = Path("/proc/self/ns/pid")
    return get_cache_root() / "updates" / f"{pid}-{namespace.stat().st_ino if namespace.exists() else 0}-{host}"
