"""Runs a service from any source folder on this machine, with the stores of the application in containers."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import httpx

from tests.common.clients import wait_for
from tests.containers.support.application import API, WELL_SECONDS, Application

WORKER_COMMAND = "celery -A app worker"


@dataclass(frozen=True)
class LocalService:
    process: subprocess.Popen[bytes]
    log_file: Path
    url: str

    @property
    def log(self) -> str:
        return self.log_file.read_text()

    def stop(self) -> int:
        """Sends SIGTERM, and returns the exit code."""
        self.process.terminate()
        try:
            return self.process.wait(WELL_SECONDS)
        finally:
            self.process.kill()  # A service that hangs would take the scans of later tests.


@contextmanager
def run_locally(
    application: Application,
    service: str,
    root: Path,
    module: str = WORKER_COMMAND,
    probe: str = "readyz",
    port: int = 0,
    **variables: str,
) -> Iterator[LocalService]:
    """Runs ``python -m MODULE`` in ``root`` as the service's user. The block starts once ``probe`` passes."""
    ports = application.spare_ports
    port = port or next(ports)
    listeners = {"PORT": str(port), "HEALTH_PORT": str(next(ports))} if service == API else {"METRICS_PORT": str(port)}
    environment = os.environ | application.local_variables(service) | listeners | variables
    with tempfile.NamedTemporaryFile() as log, httpx.Client() as http:
        command = [sys.executable, "-m", *module.split()]
        process = subprocess.Popen(command, cwd=root, env=environment, stdout=log, stderr=log)
        running = LocalService(process, Path(log.name), f"http://127.0.0.1:{port}")

        def has_started() -> bool:
            return process.poll() is not None or http.get(f"{running.url}/{probe}").is_success

        try:
            wait_for(f"the local {service} to start", has_started, WELL_SECONDS)
            assert process.poll() is None, running.log
            yield running
        finally:
            running.stop()
            sys.stdout.write(running.log)  # pytest shows it if the test fails.
