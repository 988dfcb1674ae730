"""Allows only one ``up`` or ``down`` at a time on a machine."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager

from eco2._base.errors import CliError


@contextmanager
def hold_machine_lock() -> Iterator[None]:
    """Hold the machine-wide lock. It is an abstract socket, so it leaves no file and ends with this process."""
    with socket.socket(socket.AF_UNIX) as lock:
        try:
            lock.bind("\0eco2-lab")
        except OSError:
            raise CliError(
                "another `eco2 lab up` or `eco2 lab down` is running on this machine, or an `eco2 deploy` to the lab"
            ) from None
        yield
