"""Runs a service for `make dev`, and restarts it whenever a file in app/ changes: ``python reload.py COMMAND...``

watchfiles' own command would not report that the service has exited, and would stop it with SIGINT instead of SIGTERM.
"""

import ctypes
import signal
import subprocess
import sys
import threading
from pathlib import Path

from watchfiles import DefaultFilter, watch

_SOURCES = Path("app").resolve()
_PAGE = f"{_SOURCES}/web/"
"""The API reads these files for each request, so they need no restart."""
_STOP_SECONDS = 10
_PR_SET_DUMPABLE = 4


def run_with_reloads(command: list[str]) -> int:
    """Runs until SIGTERM, and returns the container's exit code."""
    _hide_secrets_from_children()
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    service = subprocess.Popen(command)
    is_edited = False
    files = DefaultFilter(ignore_paths=[_PAGE])
    for changes in watch(_SOURCES, watch_filter=files, stop_event=stopping, rust_timeout=500, yield_on_timeout=True):
        if changes:
            _report("restarting, because a file has changed")
            _stop(service)
            service = subprocess.Popen(command)
            is_edited = True
        elif _has_just_exited(service):
            if not is_edited:
                # The engine restarts the container, and `make dev` reports a failed start as `make run` does.
                return service.returncode
            _report(f"exited with code {service.returncode}. Save a file in app/ to start it again")
    _stop(service)
    return 0


def _hide_secrets_from_children() -> None:
    """Keeps the service's photo decoders from reading this process's environment in /proc."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_DUMPABLE, ctypes.c_ulong(0))


def _has_just_exited(service: subprocess.Popen[bytes]) -> bool:
    return service.returncode is None and service.poll() is not None


def _stop(service: subprocess.Popen[bytes]) -> None:
    service.terminate()
    try:
        service.wait(_STOP_SECONDS)
    except subprocess.TimeoutExpired:
        _report(f"killed, because it did not stop within {_STOP_SECONDS} s")
        service.kill()
        service.wait()


def _report(message: str) -> None:
    sys.stderr.write(f"{message}\n")


if __name__ == "__main__":
    sys.exit(run_with_reloads(sys.argv[1:]))
