"""Acts as the container's init process.

PID 1 inherits every process whose parent has ended. Celery waits only for its own children, so each subprocess that a
task leaves behind would stay a zombie. A shared process namespace would also solve that, but it breaks images that log
to /proc/1/fd/1.
"""

from __future__ import annotations

import os
import signal
from contextlib import suppress

_FORWARDED = (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2)


def continue_in_child() -> None:
    """Forks if this is PID 1, and returns only in the child. The parent ends with the child's exit code."""
    if os.getpid() != 1:
        return
    # Hold signals back until the parent can forward them.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, _FORWARDED)
    child = os.fork()
    if child:
        _forward_signals(child)
    signal.pthread_sigmask(signal.SIG_SETMASK, mask)
    if child:
        os._exit(_reap_until_exit(child))


def _forward_signals(child: int) -> None:
    def forward(number: int, _: object) -> None:
        with suppress(ProcessLookupError):
            os.kill(child, number)

    for number in _FORWARDED:
        signal.signal(number, forward)


def _reap_until_exit(child: int) -> int:
    """Returns the child's exit code as a shell reports it."""
    while True:
        pid, status = os.wait()
        if pid == child:
            code = os.waitstatus_to_exitcode(status)
            return code if code >= 0 else 128 - code
