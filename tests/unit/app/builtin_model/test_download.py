"""Tests downloads from a real TLS server. Here 127.0.0.1 counts as a public address, and 127.0.0.2 does not."""

import asyncio
import gzip
import socket
import ssl
import time
from contextlib import suppress
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote

import pytest

from app import addresses, resolver
from app.builtin_model import download as module
from app.builtin_model.download import DownloadFailed, download_public_url
from tests.certificates import Authority
from tests.common.servers import LocalServer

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
    local.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    local.server.socket = tls.wrap_socket(local.server.socket, server_side=True)
    resolve = socket.getaddrinfo
    trust = ssl.create_default_context(cafile=authority.certificate)
    with local, pytest.MonkeyPatch.context() as patch:
        patch.setattr(socket, "getaddrinfo", lambda host, *rest: resolve(HOSTS[host], *rest))
        patch.setattr(addresses, "is_public", lambda address: str(address) == "127.0.0.1")
        patch.setattr(resolver, "TCPConnector", partial(resolver.TCPConnector, ssl=trust))
        yield f"https://photos.example:{local.server.server_port}"


@pytest.mark.parametrize(
    ("path", "asked"), [("/can.jpg?sig=a%2Fb", b"/can.jpg?sig=a%2Fb"), ("/to?my%20can.jpg", b"/my%20can.jpg")]
)
def test_download_encodes_url_and_follows_redirects(site, path, asked):
    assert asyncio.run(download_public_url(site + path)) == asked


@pytest.mark.parametrize(
    ("url", "reason"),
    [
        ("https://inside.example:{port}/", "leads into a private network"),
        ("{site}/to?https://inside.example:{port}/", "leads into a private network"),
        ("{site}/to?https://127.0.0.2:{port}/", "points into a private network"),
        ("{site}/to?//0x7f.2:{port}/", "points into a private network"),
        ("{site}/to?http://photos.example:{port}/", "does not begin with https"),
        ("{site}/to?https://[", "not a URL"),
        ("{site}/to", "more than 5 times"),
        ("https://impostor.example:{port}/", "certificate"),
        ("{site}/status?404", "status 404"),
        ("{site}/large", "larger than 10,485,760 bytes"),
        ("{site}/packed", "larger than 10,485,760 bytes"),
    ],
)
def test_permanent_download_error_omits_url(site, url, reason):
    with pytest.raises(DownloadFailed, match=reason) as failure:
        asyncio.run(download_public_url(url.format(site=site, port=site.rpartition(":")[2])))
    assert not failure.value.may_pass
    assert "example" not in str(failure.value)


@pytest.mark.parametrize("path", ["/slow", "/status?503"])
def test_slow_or_failing_server_is_retryable(site, monkeypatch, path):
    monkeypatch.setattr(module, "_SECONDS", 0.3)
    with pytest.raises(DownloadFailed) as failure:
        asyncio.run(download_public_url(site + path))
    assert failure.value.may_pass
