"""Runs the real exporters with the settings of their rendered containers, and names a listener as their target."""

import socket
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from socketserver import BaseRequestHandler

import httpx

from eco2._base.paths import Checkout
from lab.builder.building import ensure_built, find_tool
from tests.common.clients import wait_for
from tests.common.servers import LocalServer, QuietServer
from tests.render.checkers import ROOT, objects

PASSWORD = "not-a-real-password"
ASK_FOR_PASSWORD = b"R\0\0\0\x08\0\0\0\x03"
"""PostgreSQL's message AuthenticationCleartextPassword. A Redis client sends its password unasked."""


class Listener(LocalServer):
    """Records what each client sends."""

    def __init__(self) -> None:
        received: list[bytes] = []

        class Handler(BaseRequestHandler):
            def handle(self) -> None:
                received.append(self.request.recv(4096))
                with suppress(ConnectionError):
                    self.request.sendall(ASK_FOR_PASSWORD)
                    received.append(self.request.recv(4096))

        self.received = received
        self.server = QuietServer(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server.server_port}"


def read_variables(tree: Path, store: str) -> dict[str, str]:
    """Returns the variables of the store's exporter. The only one from a Secret is the password."""
    [pods] = (obj for obj in objects(tree) if (obj["kind"], obj["metadata"]["name"]) == ("StatefulSet", store))
    _, exporter = pods["spec"]["template"]["spec"]["containers"]
    return {variable["name"]: variable.get("value", PASSWORD) for variable in exporter["env"]}


@contextmanager
def run_exporter(program: str, variables: Mapping[str, str]) -> Iterator[httpx.Client]:
    binary = ensure_built(find_tool(Checkout(ROOT), program))[program]
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    with (
        subprocess.Popen([binary, f"--web.listen-address={address}"], env=variables) as process,
        httpx.Client(base_url=f"http://{address}", timeout=60) as http,
    ):
        try:
            wait_for(f"{program} to start", lambda: http.get("/").is_success)
            yield http
        finally:
            process.kill()


def test_redis_exporter_connects_only_to_its_own_server(trees: dict[str, Path]) -> None:
    with Listener() as own, Listener() as other:
        variables = read_variables(trees["dev"], "redis") | {"REDIS_ADDR": f"redis://{own.address}"}
        with run_exporter("redis_exporter", variables) as exporter:
            scrape = exporter.get("/scrape", params={"target": f"redis://{other.address}"})
            assert (scrape.status_code, other.received) == (404, [])
            exporter.get("/metrics").raise_for_status()
    assert PASSWORD.encode() in own.received[0]


def test_postgres_exporter_probes_other_servers_without_its_password(trees: dict[str, Path]) -> None:
    """The route cannot be disabled. It would send a password that libpq's variables supply, such as PGPASSWORD."""
    with Listener() as own, Listener() as other:
        variables = read_variables(trees["dev"], "postgres") | {"DATA_SOURCE_URI": f"{own.address}/?sslmode=disable"}
        with run_exporter("postgres_exporter", variables) as exporter:
            exporter.get("/probe", params={"target": f"postgresql://postgres@{other.address}/?sslmode=disable"})
            exporter.get("/metrics").raise_for_status()
    assert other.received, "the exporter no longer probes, so the manual need not name this route"
    assert PASSWORD.encode() not in b"".join(other.received)
    assert PASSWORD.encode() in b"".join(own.received)
