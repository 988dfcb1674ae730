"""Tests image names and registry lookups, with Debian's real registry and a small fake that requires tokens."""

import base64
import hashlib
import json
import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from eco2._base.errors import CliError
from eco2._cli.images import registry as client
from eco2._cli.images.registry import (
    Denied,
    NotFound,
    NotLoggedIn,
    Reference,
    RegistryError,
    RegistryImage,
    fetch_image_info,
    login_command,
    parse_challenge,
)
from tests.certificates import Authority
from tests.common.platforms import closed_port
from tests.common.registry import Registry, running_registry
from tests.common.servers import LocalServer, QuietServer

quick = settings(max_examples=100, derandomize=True, deadline=None)
DIGEST = "sha256:" + "ab" * 32


def fetch_image(text: str) -> RegistryImage:
    return fetch_image_info(Reference.parse(text))


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("redis:8.2", ("docker.io", "library/redis", "8.2", "")),
        ("index.docker.io/redis", ("docker.io", "library/redis", "", "")),
        ("oliver006/redis_exporter:v1", ("docker.io", "oliver006/redis_exporter", "v1", "")),
        (f"quay.io/a/b/c:3.7.Final@{DIGEST}", ("quay.io", "a/b/c", "3.7.Final", DIGEST)),
        (f"localhost/app@{DIGEST}", ("localhost", "app", "", DIGEST)),
        ("registry:5000/app:1", ("registry:5000", "app", "1", "")),
        ("[::1]:5000/app:1", ("[::1]:5000", "app", "1", "")),
    ],
)
def test_image_reference_parses_like_docker(text: str, parts: tuple[str, str, str, str]) -> None:
    assert Reference.parse(text) == Reference(*parts)


@pytest.mark.parametrize(
    "text",
    ["", "ghcr.io/Me/app:1", "https://ghcr.io/app", "app:1 ", "app@sha256:12", "a.io/../b", "me@a.io/b", "a:1\n"],
)
def test_invalid_image_reference_is_rejected(text: str) -> None:
    with pytest.raises(CliError, match="is not a valid image name"):
        Reference.parse(text)


@quick
@given(st.text("ab1A./:@-_[]", max_size=16))
def test_image_reference_round_trips(text: str) -> None:
    with suppress(CliError):
        first = Reference.parse(text)
        assert Reference.parse(first.name + (f":{first.tag}" if first.tag else "")) == first


@quick
@given(st.dictionaries(st.text("abc", min_size=1), st.text("ab/:,= ?.")))
def test_auth_challenge_is_parsed(parameters: dict[str, str]) -> None:
    header = "Bearer " + ", ".join(f'{name.upper()}="{value}"' for name, value in parameters.items())
    assert parse_challenge(header) == ("bearer", parameters)


def test_only_loopback_registries_are_local() -> None:
    assert Reference("k3d-registry.localhost:5001", "app").is_local
    assert not Reference("notlocalhost:5001", "app").is_local
    hosts = ("localhost", "localhost:5000", "127.0.0.1:1", "[::1]:5000", "localhost.example", "10.0.0.1:5000")
    assert [Reference(host, "app").is_local for host in hosts] == [True, True, True, True, False, False]


def test_login_to_ecr_names_its_region() -> None:
    host = "123456789012.dkr.ecr.ap-northeast-2.amazonaws.com"
    command = login_command(host, "docker")
    assert command.startswith("aws ecr get-login-password --region ap-northeast-2 | docker login")
    assert login_command("ghcr.io", "podman") == "podman login ghcr.io"


@pytest.mark.privileged
class TestRealRegistry:
    @pytest.mark.parametrize("processors", [("arm64",), ("amd64", "arm64")])
    def test_tag_and_digest_resolve_to_same_image(self, registry: Registry, processors: tuple[str, ...]) -> None:
        digest = registry.put("team/app", "1", *processors)
        expected = RegistryImage(digest, frozenset(processors))
        assert fetch_image(f"{registry.host}/team/app:1") == expected
        assert fetch_image(f"{registry.host}/team/app:another@{digest}") == expected

    def test_missing_image_raises_not_found(self, registry: Registry) -> None:
        registry.put("app", "1", "amd64")
        for name, what in (("app:2", "tag"), ("other:1", "name"), (f"app:1@{DIGEST}", "digest")):
            with pytest.raises(NotFound, match=what):
                fetch_image(f"{registry.host}/{name}")

    def test_private_registry_uses_stored_login(self, private_registry: Registry, tmp_path: Path) -> None:
        digest = private_registry.put("app", "1", "amd64")
        name = f"{private_registry.host}/app:1"
        with pytest.raises(NotLoggedIn, match="none is stored"):
            fetch_image(name)
        private_registry.log_in(tmp_path / "docker", "wrong")
        with pytest.raises(NotLoggedIn, match="refuses the stored login"):
            fetch_image(name)
        (private_registry.log_in(tmp_path / "podman") / "config.json").rename(tmp_path / "auth.json")
        assert fetch_image(name) == RegistryImage(digest, frozenset({"amd64"}), is_private=True)

    def test_private_ca_needs_ssl_cert_file(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        authority = Authority.create(tmp_path / "authority")
        with running_registry(tmp_path / "tls", authority=authority, login=True) as secure:
            digest = secure.put("app", "1", "amd64")
            name = f"{secure.host}/app:1"
            secure.log_in(tmp_path / "docker")
            with pytest.raises(RegistryError, match=r"is not trusted .* set SSL_CERT_FILE"):
                fetch_image(name)
            monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "absent.crt"))
            with pytest.raises(RegistryError, match=r"absent\.crt cannot be read"):
                fetch_image(name)
            monkeypatch.setenv("SSL_CERT_FILE", str(authority.certificate))
            assert fetch_image(name).digest == digest

    def test_remote_registry_requires_https(self, registry: Registry, monkeypatch: pytest.MonkeyPatch) -> None:
        registry.put("app", "1", "amd64")
        monkeypatch.setattr(client, "_is_loopback", lambda _: False)
        monkeypatch.setenv("no_proxy", "*")
        with pytest.raises(RegistryError, match="does not support HTTPS"):
            fetch_image(f"{registry.host}/app:1")


Answer = tuple[int, dict[str, str], bytes]
Answering = Callable[[str, str], Answer]
"""Computes a response from the path (with its query or form) and the Authorization header."""


class Server(LocalServer):
    def __init__(self, answer: Answering) -> None:
        self.requests: list[tuple[str, str]] = []
        requests = self.requests

        class Handler(BaseHTTPRequestHandler):
            def handle(self) -> None:
                if self.request.recv(1, socket.MSG_PEEK) != b"\x16":  # 0x16 starts a TLS handshake.
                    super().handle()

            def do_GET(self) -> None:
                form = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
                requests.append((self.path + (f"?{form}" if form else ""), self.headers.get("Authorization", "")))
                status, headers, body = answer(*requests[-1])
                self.send_response(status)
                for name, value in headers.items():
                    self.send_header(name, value)
                self.end_headers()
                with suppress(OSError):
                    self.wfile.write(body)

            do_POST = do_GET

            def log_message(self, *_: object) -> None:
                pass

        self.server = QuietServer(("127.0.0.1", 0), Handler)
        self.host = f"127.0.0.1:{self.server.server_port}"


Serve = Callable[[Answering], Server]
PLATFORMS = [("linux", "amd64"), ("windows", "arm64"), ("unknown", "unknown")]
INDEX = json.dumps({"manifests": [{"platform": {"os": os, "architecture": cpu}} for os, cpu in PLATFORMS]}).encode()
BASIC = "Basic " + base64.b64encode(b"me:secret").decode()


@pytest.fixture
def serve() -> Iterator[Serve]:
    with ExitStack() as servers:
        yield lambda answer: servers.enter_context(Server(answer))


def token_registry(serve: Serve, tokens: Server, good: str) -> Server:
    challenge = {"WWW-Authenticate": f'Bearer realm="http://{tokens.host}/token",service="the registry"'}
    return serve(lambda _, login: (200, {}, INDEX) if login == f"Bearer {good}" else (401, challenge, b""))


def store_login(folder: Path, host: str, **entry: str) -> None:
    (folder / "auth.json").write_text(json.dumps({"auths": {host: entry or {"auth": BASIC.split()[1]}}}))


def test_public_image_is_read_with_an_anonymous_token(serve: Serve, tmp_path: Path) -> None:
    tokens = serve(lambda *_: (200, {}, b'{"token": "anybody"}'))
    registry = token_registry(serve, tokens, "anybody")
    store_login(tmp_path, registry.host)
    digest = f"sha256:{hashlib.sha256(INDEX).hexdigest()}"
    assert fetch_image(f"{registry.host}/team/app:1") == RegistryImage(digest, frozenset({"amd64"}))
    [(path, login)] = tokens.requests
    assert parse_qs(urlsplit(path).query) == {"service": ["the registry"], "scope": ["repository:team/app:pull"]}
    assert not login


@pytest.mark.parametrize("entry", [{}, {"identitytoken": "refresh"}])
def test_login_is_exchanged_for_a_token(serve: Serve, tmp_path: Path, entry: dict[str, str]) -> None:
    def grant(path: str, login: str) -> Answer:
        is_known = login == BASIC or "grant_type=refresh_token&refresh_token=refresh" in path
        return 200, {}, json.dumps({"access_token": "mine" if is_known else "anybody"}).encode()

    registry = token_registry(serve, serve(grant), "mine")
    store_login(tmp_path, registry.host, **entry)
    assert fetch_image(f"{registry.host}/app:1").is_private


def test_denied_access_is_not_reported_as_bad_login(serve: Serve, tmp_path: Path) -> None:
    registry = token_registry(serve, serve(lambda *_: (200, {}, b'{"token": "empty"}')), "another")
    store_login(tmp_path, registry.host)
    with pytest.raises(Denied) as denial:
        fetch_image(f"{registry.host}/app:1")
    assert not isinstance(denial.value, NotLoggedIn)


def test_localhost_subdomain_resolves_without_dns(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    resolve = socket.getaddrinfo

    def as_on_macos(host: str, *more: Any) -> Any:
        if host != "localhost":
            raise socket.gaierror(socket.EAI_NONAME, "nodename nor servname provided, or not known")
        return resolve(host, *more)

    port = serve(lambda *_: (200, {}, INDEX)).server.server_port
    monkeypatch.setattr(socket, "getaddrinfo", as_on_macos)
    assert fetch_image(f"k3d-registry.localhost:{port}/app:1").processors == {"amd64"}


@pytest.mark.parametrize(("status", "is_bad"), [(401, True), (403, False)])
def test_only_401_means_that_a_login_is_bad(serve: Serve, tmp_path: Path, status: int, is_bad: bool) -> None:
    registry = serve(lambda _, login: (status if login else 401, {"WWW-Authenticate": "Basic"}, b""))
    store_login(tmp_path, registry.host)
    with pytest.raises(Denied) as denial:
        fetch_image(f"{registry.host}/app:missing")
    assert isinstance(denial.value, NotLoggedIn) == ("expired" in str(denial.value)) == is_bad


def test_airplay_is_not_mistaken_for_registry(serve: Serve) -> None:
    airplay = serve(lambda *_: (403, {"Server": "AirTunes/770.8.1"}, b""))
    with pytest.raises(RegistryError, match=r"AirPlay .* 5001") as error:
        fetch_image(f"{airplay.host}/app:1")
    assert not isinstance(error.value, Denied)


def test_redirect_drops_credentials(serve: Serve, tmp_path: Path) -> None:
    bucket = serve(lambda *_: (200, {}, INDEX))
    onward = {"Location": f"http://{bucket.host}/file"}
    challenge = {"WWW-Authenticate": 'Basic realm="r"'}
    registry = serve(lambda _, login: (307, onward, b"") if login == BASIC else (401, challenge, b""))
    store_login(tmp_path, registry.host)
    assert fetch_image(f"{registry.host}/app:1").processors == {"amd64"}
    assert bucket.requests == [("/file", "")]


def test_redirect_target_cannot_request_credentials(serve: Serve, tmp_path: Path) -> None:
    tokens = serve(lambda *_: (200, {}, b'{"token": "t"}'))
    other = token_registry(serve, tokens, "t")
    registry = serve(lambda *_: (307, {"Location": f"http://{other.host}/file"}, b""))
    store_login(tmp_path, registry.host)
    with pytest.raises(Denied):
        fetch_image(f"{registry.host}/app:1")
    assert not tokens.requests
    assert {login for _, login in other.requests} == {""}


def test_credentials_are_not_sent_over_remote_http(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    tokens = serve(lambda *_: (200, {}, b'{"token": "t"}'))
    registry = token_registry(serve, tokens, "t")
    monkeypatch.setattr(client, "_is_loopback", lambda host: host == "localhost")
    with pytest.raises(RegistryError, match="without HTTPS"):
        fetch_image(f"localhost:{registry.server.server_port}/app:1")
    assert not tokens.requests


def test_rate_limit_is_retried_with_login(serve: Serve, tmp_path: Path) -> None:
    challenge = {"WWW-Authenticate": "Basic"}
    statuses = iter([429, 429, 401, 200])
    registry = serve(lambda *_: (next(statuses), challenge, INDEX))
    with pytest.raises(RegistryError, match="too many requests"):
        fetch_image(f"{registry.host}/app:1")
    store_login(tmp_path, registry.host)
    assert not fetch_image(f"{registry.host}/app:1").is_private


@pytest.mark.parametrize(
    ("status", "body", "version", "message"),
    [
        (200, b"<html>Log in to the hotel's network</html>", ":1", "does not respond like a container registry"),
        (200, b"[]", ":1", "does not respond like a container registry"),
        (200, b'{"config": {"digest": "../x"}}', ":1", "does not respond like a container registry"),
        (200, b" " * 5_000_000, ":1", "too large"),
        (200, INDEX, f"@{DIGEST}", "does not match the requested digest"),
        (503, b"", ":1", "status 503"),
    ],
    ids=["page", "list", "config", "long", "digest", "status"],
)
def test_unexpected_registry_response_is_reported(
    serve: Serve, status: int, body: bytes, version: str, message: str
) -> None:
    with pytest.raises(RegistryError, match=message):
        fetch_image(f"{serve(lambda *_: (status, {}, body)).host}/app{version}")


def test_unreachable_registry_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client, "_CONNECT_SECONDS", 0.1)
    with pytest.raises(RegistryError, match=r"cannot be reached from this machine \(Connection refused\)"):
        fetch_image(f"127.0.0.1:{closed_port()}/app:1")
    with socket.create_server(("127.0.0.1", 0)) as silent, pytest.raises(RegistryError, match="timed out"):
        fetch_image(f"127.0.0.1:{silent.getsockname()[1]}/app:1")
