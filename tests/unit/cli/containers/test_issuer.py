"""Tests that `make run` reports when the gateway cannot fetch the issuer's keys."""

from http.server import BaseHTTPRequestHandler

import jwt
import pytest

from eco2._base.errors import CliError
from eco2._cli.containers import issuer
from tests.common.servers import LocalServer, QuietServer

AUTH_VARIABLES = {
    "AUTH_ISSUER": "https://issuer.example/",
    "AUTH_AUDIENCE": "eco2",
    "AUTH_JWKS_URI": "https://issuer.example/k",
}


class FakeGateway(LocalServer):
    """A fake gateway that responds with each of ``problems`` in turn, and then repeats the last."""

    def __init__(self, *problems: str) -> None:
        tokens = self.tokens = list[str]()

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                problem = problems[min(len(tokens), len(problems) - 1)]
                tokens.append(self.headers["Authorization"].removeprefix("Bearer "))
                self.send_response(503 if problem == "keys-unavailable" else 401)
                self.end_headers()
                self.wfile.write(f'{{"type":"urn:eco2:problem:{problem}"}}'.encode())

            def log_message(self, format: str, *args: object) -> None: ...

        self.server = QuietServer(("127.0.0.1", 0), Handler)


@pytest.fixture(autouse=True)
def no_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(issuer, "_PAUSE_SECONDS", 0)


def test_unavailable_jwks_raises() -> None:
    with FakeGateway("keys-unavailable") as gateway, pytest.raises(CliError, match="AUTH_JWKS_URI"):
        issuer.check_keys(gateway.server.server_port, AUTH_VARIABLES)


def test_delayed_jwks_is_accepted() -> None:
    with FakeGateway("keys-unavailable", "unauthorized") as gateway:
        issuer.check_keys(gateway.server.server_port, AUTH_VARIABLES)
    _, token = gateway.tokens
    checks = {"verify_signature": False, "verify_exp": True, "verify_iss": True, "verify_aud": True}
    assert (
        jwt.decode(token, options=checks, issuer=AUTH_VARIABLES["AUTH_ISSUER"], audience="eco2")["client_id"] == "eco2"
    )
