"""Polls until a condition holds."""

import subprocess
import time
from collections.abc import Callable
from typing import TypeVar

import httpx

T = TypeVar("T")


def wait_for(what: str, look: Callable[[], T], timeout_seconds: float = 60, every_seconds: float = 0.2) -> T:
    """Call ``look`` until it returns a true value, ignoring HTTP and subprocess errors.

    On timeout, raises AssertionError with ``what`` and the last value or error.
    """
    deadline = time.monotonic() + timeout_seconds
    seen: object = None
    while time.monotonic() < deadline:
        try:
            found = look()
        except (httpx.HTTPError, subprocess.CalledProcessError) as error:
            seen = error
        else:
            if found:
                return found
            seen = found
        time.sleep(every_seconds)
    raise AssertionError(f"{what}: not within {timeout_seconds} s, last seen {seen!r}")
