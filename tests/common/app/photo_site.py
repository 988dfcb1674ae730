"""A web server from which photos are downloaded."""

import gzip
import socket
import ssl
import time
from contextlib import suppress
from functools import partial
from http.server import BaseHTTPRequestHandler
from io import BytesIO
from urllib.parse import unquote

import pytest
from PIL import Image

from app.network import addresses, resolver
from tests.certificates import Authority
from tests.common.servers import LocalServer, QuietServer
from tests.data.costly_photos import tall_png

HOSTS = {"photos.example": "127.0.0.1", "impostor.example": "127.0.0.1", "inside.example": "127.0.0.2"}
TOO_MUCH = 10 * 1024 * 1024 + 1


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        path, _, query = self.path.partition("?")
        with suppress(OSError):
            match path:
                case "/to":
                    self.answer(302, {"Location": unquote(query) or "/to"})
                case "/status":
                    self.answer(int(query), {})
                case "/large":
                    self.answer(200, {}, bytes(TOO_MUCH))
                case "/packed":
                    self.answer(200, {"Content-Encoding": "gzip"}, gzip.compress(bytes(TOO_MUCH)))
                case "/photo":
                    png = BytesIO()
                    Image.new("RGB", (3000, 1500), "red").save(png, "PNG")
                    self.answer(200, {}, png.getvalue())
                case "/costly":
                    self.answer(200, {}, tall_png())
                case "/slow":
                    self.answer(200, {})
                    for _ in range(100):
                        self.wfile.write(b"x")
                        time.sleep(0.05)
                case _:
                    self.answer(200, {"Content-Security-Policy": "x" * 9000}, self.path.encode())

    def answer(self, status, headers, body=b""):
        self.send_response(status)
        for header in headers.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    authority = Authority.create(tmp_path_factory.mktemp("tls") / "authority")
    issued = authority.issue("photos.example")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(issued.certificate, issued.key)
    local = LocalServer()
    local.server = QuietServer(("127.0.0.1", 0), Handler)
    local.server.socket = tls.wrap_socket(local.server.socket, server_side=True)
    resolve = socket.getaddrinfo
    trust = ssl.create_default_context(cafile=authority.certificate)
    with local, pytest.MonkeyPatch.context() as patch:
        patch.setattr(socket, "getaddrinfo", lambda host, *rest: resolve(HOSTS[host], *rest))
        patch.setattr(addresses, "is_public", lambda address: str(address) == "127.0.0.1")
        patch.setattr(resolver, "TCPConnector", partial(resolver.TCPConnector, ssl=trust))
        yield f"https://photos.example:{local.server.server_port}"
