"""A decoder process as its parent sees it. No call waits forever for a process that has stopped working."""

import ctypes
import fcntl
import logging
import os
import select
import subprocess
import sys
from collections.abc import Iterable
from contextlib import suppress
from io import FileIO
from pathlib import Path
from typing import IO, NamedTuple, cast

from app.photos.pipes import read_message, write_message

_INHERITED_VARIABLES = ("LD_LIBRARY_PATH", "PYTHONDONTWRITEBYTECODE")
"""All other variables are withheld, because they may hold secrets."""
_ALLOCATOR = {
    "PILLOW_BLOCKS_MAX": "2",
    "MALLOC_MMAP_THRESHOLD_": "8000000",
    "MALLOC_TRIM_THRESHOLD_": "24000000",
    "MALLOC_ARENA_MAX": "1",
    "GLIBC_TUNABLES": "glibc.pthread.stack_cache_size=0",
}
"""A child keeps an ordinary photo's memory for the next one, which saves a quarter of the CPU time, and no more."""
_PIPE_BYTES = 1024 * 1024
"""Most photos fit into a pipe of this size, so the two processes need not take turns."""
_CHECK_MILLISECONDS = 1000
_IDLE_CHECKS_MAX = 10
"""A process that has work is hung if this many checks in a row find it asleep, without any use of CPU time."""
_PR_SET_DUMPABLE = 4

logger = logging.getLogger(__name__)


class _Status(NamedTuple):
    state: bytes
    cpu_ticks: int = 0
    resident_bytes: int = 0


_RUNNING, _STOPPED = b"R", b"T"


class DecoderProcess:
    """Starts ``child.py`` with these arguments. Raises ``OSError``. Only ``kill`` is thread-safe."""

    def __init__(self, arguments: Iterable[object]) -> None:
        _hide_secrets_from_children()
        lifeline, held_end = os.pipe()
        self._lifeline = FileIO(held_end, "w")
        try:
            self._process = subprocess.Popen(
                [sys.executable, "-m", "app.photos.child", *map(str, (*arguments, lifeline))],
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                pass_fds=[lifeline],
                cwd=Path(__file__).parents[2],
                env=_ALLOCATOR | {name: os.environ[name] for name in _INHERITED_VARIABLES if name in os.environ},
                # A signal for the parent's process group must not interrupt the photos that the parent still finishes.
                process_group=0,
            )
        except OSError:
            self._lifeline.close()
            raise
        finally:
            os.close(lifeline)
        self._photos = cast(FileIO, self._process.stdin)
        self._replies = cast(FileIO, self._process.stdout)
        os.set_blocking(self._photos.fileno(), False)
        if sys.platform == "linux":
            with suppress(PermissionError):  # The user's quota for pipes is used up.
                for pipe in (self._photos, self._replies):
                    fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, _PIPE_BYTES)
        self._initial_bytes: int | None = None
        self.photos = 0
        """The number of photos that the process has accepted."""

    @property
    def grown_bytes(self) -> int:
        """How much more memory the process uses than after its start."""
        return self._read_status().resident_bytes - (self._initial_bytes or 0)

    def is_ready(self) -> bool:
        """Waits for the process to start, and returns whether it has started and still exists."""
        if self._initial_bytes is None:
            try:
                self.read_reply()
            except EOFError:
                return False
            self._initial_bytes = self._read_status().resident_bytes
        return self._process.poll() is None

    def accepts(self, photo: IO[bytes]) -> bool:
        try:
            write_message(self._write, photo)
            self.read_reply()
        except (BrokenPipeError, EOFError):
            return False
        self.photos += 1
        return True

    def read_reply(self) -> bytes:
        """Raises ``EOFError`` if the process has ended, is stopped or hangs."""
        return read_message(self._read)

    def kill(self) -> None:
        self._process.kill()

    def close(self) -> int:
        """Kills the process unless it has ended, and returns its exit code."""
        self.kill()
        for pipe in (self._photos, self._replies, self._lifeline):
            pipe.close()
        return self._process.wait()

    def _read(self, size: int) -> bytes:
        self._wait_for(self._replies, select.POLLIN)
        return self._replies.read(size)

    def _write(self, content: memoryview) -> int:
        while not (written := self._photos.write(content)):
            self._wait_for(self._photos, select.POLLOUT)
        return written

    def _wait_for(self, pipe: FileIO, event: int) -> None:
        """Waits as long as the process works, however slowly. A timeout would refuse photos on a busy node."""
        poller = select.poll()
        poller.register(pipe, event)
        previous = None
        idle_checks = 0
        while not poller.poll(_CHECK_MILLISECONDS):
            status = self._read_status()
            idle_checks = idle_checks + 1 if status == previous and status.state != _RUNNING else 0
            if status.state == _STOPPED or idle_checks >= _IDLE_CHECKS_MAX:
                logger.warning("decoder process %d is stopped or hangs", self._process.pid)
                raise EOFError
            previous = status

    def _read_status(self) -> _Status:
        # Only unit tests run on other systems.
        if sys.platform != "linux":
            return _Status(_RUNNING)
        try:
            with open(f"/proc/{self._process.pid}/stat", "rb", buffering=0) as file:
                fields = file.read().rpartition(b")")[2].split()
        except (FileNotFoundError, ProcessLookupError):  # It was killed and reaped.
            return _Status(_STOPPED)
        return _Status(fields[0], int(fields[11]) + int(fields[12]), int(fields[21]) * os.sysconf("SC_PAGESIZE"))


def _hide_secrets_from_children() -> None:
    """Denies other processes of the same user this process's environment, memory and open files in /proc."""
    if sys.platform == "linux" and ctypes.CDLL(None, use_errno=True).prctl(_PR_SET_DUMPABLE, ctypes.c_ulong(0)):
        raise OSError(ctypes.get_errno(), "prctl(PR_SET_DUMPABLE) failed")
