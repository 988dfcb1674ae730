"""Starts a node's long-running programs, checks their readiness, and reports their failures."""

import os
import signal
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from eco2._base.errors import CliError
from eco2._base.processes import last_lines
from lab.kubernetes.probes import NotReady, check_ready


class ExitedError(CliError):
    """A long-running program exited unexpectedly."""


class NotReadyError(CliError):
    """A program, or one that it depends on, did not become ready in time."""


@dataclass(frozen=True, kw_only=True)
class Process:
    """Describes a program to run. ``needs`` and ``ready`` hold addresses in the format that ``check_ready`` accepts."""

    name: str
    command: tuple[str, ...]
    needs: tuple[str, ...] = ()
    """The program starts only after all of these addresses are ready."""
    ready: str = ""
    """The address of the program's readiness probe. If it is empty, the program is ready as soon as it has started."""
    environment: Mapping[str, str] = field(default_factory=dict)


class RunningProcess:
    """Tracks a program's state on one node: waiting, running or ready. After an exit, it is waiting again."""

    def __init__(self, process: Process, log: Path, authority: Path) -> None:
        self.process = process
        self.pid: int | None = None
        self.ready = False
        self.starts = 0
        self._log = log
        self._authority = authority
        self._last_seen = "nothing yet"

    def start_if_ready(self) -> None:
        """Start the program if its dependencies are ready. If it is running, check its readiness."""
        try:
            if self.pid is None:
                for address in self.process.needs:
                    check_ready(address, self._authority)
                self._spawn_process()
            if self.process.ready and not self.ready:
                check_ready(self.process.ready, self._authority)
            self.ready = True
        except NotReady as seen:
            self._last_seen = str(seen)

    def _spawn_process(self) -> None:
        append = os.O_WRONLY | os.O_CREAT | os.O_APPEND
        self.starts += 1
        spawn = partial(
            os.posix_spawnp,
            self.process.command[0],
            self.process.command,
            {**os.environ, **self.process.environment},
            file_actions=[
                (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
                (os.POSIX_SPAWN_OPEN, 1, str(self._log), append, 0o644),
                (os.POSIX_SPAWN_DUP2, 1, 2),
            ],
            setsigmask=(),
            setsigdef=(signal.SIGINT, signal.SIGTERM, signal.SIGCHLD),
        )
        try:
            self.pid = spawn(setsid=True)
        except NotImplementedError:
            # A Python that was built for an old glibc, such as conda's, can only start a new process group.
            self.pid = spawn(setpgroup=0)

    def record_exit(self, status: int) -> ExitedError:
        """Record waitpid's exit ``status``, and return the error. ``start_if_ready`` restarts the program."""
        self.pid = None
        self.ready = False
        code = os.waitstatus_to_exitcode(status)
        outcome = f"was ended by signal {-code}" if code < 0 else f"exited with code {code}"
        return ExitedError(f"{self.process.name} {outcome}:\n{self._read_log_tail()}")

    def timeout_error(self, seconds: float) -> NotReadyError:
        """Return the error for a program that is not ready after ``seconds``."""
        awaited = self.process.ready if self.pid else ", ".join(self.process.needs)
        state = "not ready" if self.pid else "not started"
        text = f"{self.process.name} is {state} after {seconds:.0f} s; awaited {awaited}, last seen: {self._last_seen}"
        return NotReadyError(f"{text}\n{self._read_log_tail()}")

    def _read_log_tail(self) -> str:
        text = self._log.read_text(errors="replace") if self._log.exists() else ""
        return f"{last_lines(text) or '    (no output)'}\n    the full log is in {self._log}"


def wait_until(check: Callable[[], None], seconds: float, awaited: str, every_seconds: float = 0.1) -> None:
    """Call ``check`` until it stops raising ``NotReady``. Raises ``NotReadyError`` after ``seconds``."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            check()
            return
        except NotReady as seen:
            if time.monotonic() > deadline:
                raise NotReadyError(f"{awaited}: timed out after {seconds:.0f} s, last seen: {seen}") from None
        time.sleep(every_seconds)
