"""An identity provider for tests, which publishes keys and signs tokens with them."""

import json
import time
import uuid
from http.server import BaseHTTPRequestHandler
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa
from jwt.algorithms import RSAAlgorithm

from tests.common.servers import LocalServer, QuietServer

AUDIENCE = "eco2"


class Key:
    """A key pair. ``fields`` are set on the public key, and fields that are None are omitted."""

    def __init__(self, **fields: str | None) -> None:
        self._fields = fields
        self.id = uuid.uuid4().hex
        self.private = rsa.generate_private_key(public_exponent=65537, key_size=2048)

    @property
    def public(self) -> dict[str, Any]:
        defaults = RSAAlgorithm.to_jwk(self.private.public_key(), as_dict=True) | {"kid": self.id, "alg": "RS256"}
        return {name: value for name, value in (defaults | self._fields).items() if value is not None}


class Issuer(LocalServer):
    """An issuer that serves the keys in ``published`` and signs with the last one."""

    def __init__(self, host: str) -> None:
        self.published = [Key()]
        issuer = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                body = issuer.jwks.encode()
                self.send_response(200)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format: str, *args: object) -> None: ...

        self.server = QuietServer((host, 0), Handler)
        self.port = self.server.server_port
        self.url = f"http://{host}:{self.port}/"

    @property
    def jwks(self) -> str:
        return json.dumps({"keys": [key.public for key in self.published]})

    def token(self, subject: str = "minji", key: Key | None = None, **claims: Any) -> str:
        """Returns a token that is valid for an hour. Claims that are None are omitted."""
        key = key or self.published[-1]
        defaults = {
            "iss": self.url,
            "aud": AUDIENCE,
            "sub": subject,
            "exp": time.time() + 3600,
            "jti": uuid.uuid4().hex,
        }
        payload = {name: value for name, value in (defaults | claims).items() if value is not None}
        return jwt.encode(payload, jwt.Key.load(key.private, "RS256"), headers={"kid": key.id})
