"""Reaches a private API as its users do."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

import httpx

from lab.clients.shell import Shell


@contextmanager
def forwarded_api(shell: Shell) -> Iterator[httpx.Client]:
    """Yields a client that calls the API through a port-forward on a free local port."""
    command = ["kubectl", "--namespace=scan", "port-forward", "--address=127.0.0.1", "svc/scan-api", ":80"]
    with subprocess.Popen(command, env=os.environ | shell.environment, stdout=subprocess.PIPE, text=True) as kubectl:
        try:
            assert kubectl.stdout is not None
            line = kubectl.stdout.readline()
            assert line.startswith("Forwarding from "), line
            with httpx.Client(base_url=f"http://{line.split()[2]}", timeout=60) as http:
                yield http
        finally:
            kubectl.kill()
