"""Runs other programs, captures their output for error messages, and stops them when the lab is interrupted."""

import os
import shlex
import signal
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from contextlib import nullcontext, suppress
from pathlib import Path

from eco2._base.errors import CliError

_TAIL_LINES = 20
_GRACE_SECONDS = 10

_running: set[subprocess.Popen[bytes]] = set()
_lock = threading.Lock()
_stopping = threading.Event()


class CommandError(CliError):
    """A program exited with a non-zero code or timed out."""

    def __init__(self, message: str, output: str = "", errors: str = "", code: int | None = None) -> None:
        super().__init__(message)
        self.output, self.errors, self.code = output, errors, code
        """The program's stdout, stderr and exit code. The code is None after a timeout."""


def run(
    command: Sequence[str | Path],
    *,
    stdin: str | None = None,
    cwd: Path | None = None,
    environment: Mapping[str, str] | None = None,
    timeout_seconds: float | None = None,
    interruptible: bool = True,
    log: Path | None = None,
    keeps_terminal: bool = False,
) -> str:
    """Run a program and return its stdout. If ``log`` is given, stderr is streamed to that file.

    ``environment`` is added to the current one. Pass ``interruptible=False`` for a program that must finish, such as a
    package manager. With ``keeps_terminal``, the program can prompt for a login and receives Ctrl-C directly.

    Raises ``CommandError`` with the last lines of the output.
    """
    argv = [str(word) for word in command]
    if _stopping.is_set():
        raise CommandError(f"{shlex.join(argv)}: not started, because the command is shutting down")
    with log.open("wb") if log else nullcontext(subprocess.PIPE) as errors:
        child = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL if stdin is None else subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=errors,
            cwd=cwd,
            env={**os.environ, **(environment or {})},
            start_new_session=not keeps_terminal,
        )
    if interruptible:
        with _lock:
            _running.add(child)
    try:
        out, err = child.communicate(None if stdin is None else stdin.encode(), timeout=timeout_seconds)
    except subprocess.TimeoutExpired:
        terminate_process(child)
        raise CommandError(f"{shlex.join(argv)}: timed out after {timeout_seconds:.0f} s") from None
    except BaseException:
        if interruptible:
            terminate_process(child)
        else:
            sys.stderr.write(f"waiting for this to finish: {shlex.join(argv)}\n")
            child.communicate()
        raise
    finally:
        with _lock:
            _running.discard(child)
    if child.returncode != 0:
        err = log.read_bytes() if log else err
        texts = out.decode(errors="replace"), err.decode(errors="replace")
        raise CommandError(_format_failure_message(argv, child.returncode, err + out), *texts, child.returncode)
    return out.decode(errors="replace")


def run_in_terminal(
    command: Sequence[str],
    *,
    environment: Mapping[str, str],
    cwd: Path | None = None,
    stdin: int | None = None,
    stderr: int | None = None,
    timeout_seconds: float | None = None,
) -> int:
    """Run a program without capturing its output, and return its exit code as a shell would report it.

    ``environment`` is added to the current one. Raises ``subprocess.TimeoutExpired``.
    """
    child = subprocess.Popen(command, cwd=cwd, env={**os.environ, **environment}, stdin=stdin, stderr=stderr)
    try:
        code = child.wait(timeout_seconds)
    except BaseException:
        terminate_process(child)
        raise
    return code if code >= 0 else 128 - code


def command_succeeds(command: Sequence[str | Path], environment: Mapping[str, str] | None = None) -> bool:
    """Return whether a program exits with code 0."""
    try:
        run(command, environment=environment)
    except CommandError:
        return False
    return True


def terminate_all() -> None:
    """Stop all interruptible programs and their children, and prevent new ones from starting."""
    _stopping.set()
    with _lock:
        children = list(_running)
    for child in children:
        terminate_process(child)


def last_lines(text: str, count: int = _TAIL_LINES) -> str:
    """Return the end of a program's output, indented for an error message."""
    return "\n".join(f"    {line}" for line in text.rstrip().splitlines()[-count:])


def _format_failure_message(argv: Sequence[str], code: int, output: bytes) -> str:
    outcome = f"was ended by signal {-code}" if code < 0 else f"exited with code {code}"
    shown = shlex.join(argv)
    shown = shown if len(shown) <= 300 else shown[:300] + " ..."
    return f"{shown} {outcome}:\n{last_lines(output.decode(errors='replace'))}"


def terminate_process(child: subprocess.Popen[bytes]) -> None:
    """Ends a program, and its process group if it leads one, with SIGTERM and after a grace period with SIGKILL."""
    if sys.platform == "win32":
        child.kill()
        return
    for number in (signal.SIGTERM, signal.SIGKILL):
        try:
            os.killpg(child.pid, number)
        except (ProcessLookupError, PermissionError):  # macOS denies signals to a group that has only zombies.
            child.send_signal(number)
        # A second Ctrl-C ends the grace period.
        with suppress(subprocess.TimeoutExpired, KeyboardInterrupt):
            child.wait(_GRACE_SECONDS)
            return


def process_exists(pid: int) -> bool:
    """Return False for a process that has ended, even if its parent has not collected it. It needs POSIX."""
    with suppress(OSError):
        return not Path(f"/proc/{pid}/stat").read_bytes().rpartition(b") ")[2].startswith(b"Z")
    try:
        os.kill(pid, 0)
    except OSError as error:
        return isinstance(error, PermissionError)
    return True
