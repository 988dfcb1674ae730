"""Tests the wait for services: a ready service is reported at once, and an unready one with its own reason."""

import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler

import pytest

from eco2._cli.containers import readiness
from tests.common.servers import QuietServer


@pytest.fixture
def service() -> Iterator[str]:
    """Yields the URL of a service that is ready from the third request to /late, and never at /never."""
    counter = iter(range(1000))

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            ready = self.path == "/late" and next(counter) >= 2
            self.send_response(200 if ready else 503)
            self.end_headers()
            self.wfile.write(b"" if ready else b"the broker is away")

        def log_message(self, format: str, *args: object) -> None: ...

    with QuietServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_readiness_waits_for_slow_service(service: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert readiness.wait_until_ready(30, [f"{service}/late"]) == {}
    assert "127.0.0.1 is ready" in capsys.readouterr().out


def test_readiness_ignores_proxy(service: str) -> None:
    environment = os.environ | {"http_proxy": "http://127.0.0.1:9", "no_proxy": ""}
    command = [sys.executable, readiness.__file__, "10", f"{service}/late"]
    assert subprocess.run(command, env=environment, check=False).returncode == 0


def test_unready_service_reports_reason(service: str) -> None:
    assert readiness.wait_until_ready(0.5, [f"{service}/never"]) == {f"{service}/never": "the broker is away"}
