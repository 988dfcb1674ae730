"""Helpers for tests that also run on macOS, or without Git."""

import shutil
import socket
import sys

import pytest

linux_only = pytest.mark.skipif(sys.platform != "linux", reason="tests code that runs only on Linux")
needs_git = pytest.mark.skipif(not shutil.which("git"), reason="Git is not installed")


def closed_port() -> int:
    """Returns a local port that refuses connections. If it stayed bound, macOS would let them time out instead."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])
