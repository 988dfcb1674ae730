"""Compares the last release and the working tree on a slow disk: ``python -m tests.bench.many_scans``.

Each erases, cancels and fails 5,000 scans, on a Redis whose fsync takes 10 ms longer. A user without data is erased
during the large erasure. It needs Linux, and redis-server and strace on the PATH.
"""

import argparse
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from redis import Redis

from eco2._base.console import say
from tests.common.clients import ROOT, wait_for
from tests.common.releases import LAST_RELEASE

CLIENT = Path(__file__).with_name("many_scans_client.py")
FSYNC_MICROSECONDS = 10_000
TIMEOUT_SECONDS = 900


@contextmanager
def run_slow_redis(folder: Path, fsync_log: Path) -> Iterator[int]:
    """Yields the port of a Redis whose fsyncs are delayed and logged. strace does not stop its other system calls."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    command = [
        *("strace", "--follow-forks", "--seccomp-bpf", f"--output={fsync_log}", "--trace=fdatasync"),
        f"--inject=fdatasync:delay_exit={FSYNC_MICROSECONDS}",
        *("redis-server", "--bind", "127.0.0.1", "--port", str(port), "--dir", str(folder), "--save", ""),
        *("--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"),
    ]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL), Redis("127.0.0.1", port) as redis:
        wait_for("Redis", redis.ping)
        try:
            yield port
        finally:
            redis.shutdown(nosave=True)


def measure(root: Path, operation: str, scans: int) -> dict[str, float]:
    """Runs the operation with the code in ``root``, on a new Redis."""
    with tempfile.TemporaryDirectory() as folder:
        fsync_log = Path(folder) / "fsyncs"
        with run_slow_redis(Path(folder), fsync_log) as port:
            environment = os.environ | {"PYTHONPATH": str(root)}
            command = [sys.executable, "-P", str(CLIENT), operation, str(scans), str(port), str(fsync_log)]
            return dict(json.loads(subprocess.check_output(command, env=environment, timeout=TIMEOUT_SECONDS)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scans", type=int, default=5000)
    scans = parser.parse_args().scans
    if missing := [program for program in ("redis-server", "strace") if not shutil.which(program)]:
        sys.exit(f"Install {' and '.join(missing)} first.")
    for operation in ("erase", "cancel", "fail"):
        before, after = (measure(root, operation, scans) for root in (LAST_RELEASE.root, ROOT))
        for name in before:
            say(f"{operation}, {name}: {before[name]:g} in {LAST_RELEASE}, {after[name]:g} now")


if __name__ == "__main__":
    main()
