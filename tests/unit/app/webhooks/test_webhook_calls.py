"""Tests calls to a local TLS receiver: the request, which responses count as success, and how failures are reported."""

import asyncio
import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import suppress
from http.server import BaseHTTPRequestHandler
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from standardwebhooks.webhooks import Webhook as Library

from app.messaging.failures import PermanentFailure, TemporaryFailure
from app.network.addresses import read_networks
from app.webhooks import receivers
from app.webhooks.receivers import ReceiverUnavailable, read_status
from app.webhooks.secrets import signing_secret
from app.webhooks.sending import Sender
from app.webhooks.slots import Slots
from tests.certificates import Authority
from tests.common.app.webhooks import WEBHOOK, FakeKeys
from tests.common.servers import LocalServer, QuietServer

HOST = "receiver.example"
URL = f"https://{HOST}/made-up-path?code=made-up-secret"
OK = b"HTTP/1.1 200 OK\r\n"


class Receiver(LocalServer):
    """A receiver that responds with the bytes of ``answer``. ``{request}`` in them is replaced by the request head."""

    def __init__(self, authority: Authority) -> None:
        self.answer = OK + b"\r\n"
        self.may_close = threading.Event()
        self.may_close.set()
        self.connections = 0
        self.calls: list[tuple[str, dict[str, str], bytes]] = []
        issued = authority.issue(HOST)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(issued.certificate, issued.key)
        receiver = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                receiver.calls.append((self.path, dict(self.headers), body))
                self.wfile.write(receiver.answer.replace(b"{request}", f"{self.path} {self.headers}".encode()))
                receiver.may_close.wait(60)

        class Server(QuietServer):
            def finish_request(self, request: Any, client_address: Any) -> None:
                receiver.connections += 1
                with suppress(OSError), context.wrap_socket(request, server_side=True) as secured:
                    super().finish_request(secured, client_address)

        self.server = Server(("127.0.0.1", 0), Handler)


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority.create(tmp_path_factory.mktemp("webhooks") / "authority")


@pytest.fixture
def receiver(authority: Authority, monkeypatch: pytest.MonkeyPatch) -> Iterator[Receiver]:
    """Yields a receiver that every hostname resolves to."""
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.certificate))
    receivers.create_tls_context.cache_clear()
    with Receiver(authority) as receiver:
        found = [(socket.AF_INET, socket.SOCK_STREAM, 6, "", receiver.server.server_address)]
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: found)
        yield receiver
        receiver.may_close.set()
    receivers.create_tls_context.cache_clear()


def send(url: str = URL, private: str = "127.0.0.0/8") -> Exception | None:
    """Returns the failure, or None if the webhook was delivered."""
    try:
        sender = Sender(stack_secret="stack", private=read_networks(private), slots=Slots(1), keys=FakeKeys())
        sender.run(WEBHOOK | {"url": url})
    except (TemporaryFailure, PermanentFailure) as failure:
        return failure
    return None


@pytest.mark.parametrize(
    ("rest", "target"),
    [
        ("", "/"),
        (":443/a%2Fb?c=d%20e&f#g", "/a%2Fb?c=d%20e&f"),
        ("/캔?q=캔", "/%EC%BA%94?q=%EC%BA%94"),
        ("/a//%7e%2f%?a[]=%3a|+%41#g", "/a//%7e%2f%?a[]=%3a|+%41"),
    ],
)
def test_receiver_gets_signed_status(receiver: Receiver, rest: str, target: str) -> None:
    assert send(f"https://{HOST}{rest}") is None
    [(path, headers, body)] = receiver.calls
    assert (path, headers["Host"], body) == (target, HOST, WEBHOOK["document"].encode())
    assert Library(signing_secret("minji", "stack")).verify(body, headers)["status"] == "completed"


def test_fully_qualified_hostname_matches_certificate(receiver: Receiver) -> None:
    assert send(f"https://{HOST}./") is None
    [(_, headers, _)] = receiver.calls
    assert headers["Host"] == f"{HOST}."


ANSWERS = {
    "a long header": OK + b"Content-Security-Policy: " + b"a" * 9_000 + b"\r\n\r\n",
    "a huge header": OK + b"Set-Cookie: " + b"a" * 1_000_000 + b"\r\n\r\n",
    "many headers": OK + b"Set-Cookie: a=b\r\n" * 2000 + b"\r\n",
    "an unknown encoding": OK + b"Content-Encoding: br\r\nContent-Length: 2\r\n\r\nok",
    "a false encoding": OK + b"Content-Encoding: gzip\r\nContent-Length: 2\r\n\r\nok",
    "two lengths": OK + b"Content-Length: 1\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\nok",
    "broken headers": OK + b"no colon\r\nA name: \x00\xff\r\n\r\n",
    "headers without an end": OK + b"Server: a",
    "a body without an end": OK + b"Content-Length: 1000\r\n\r\nok",
    "an old server": b"HTTP/1.0 299\n\n",
    "interim answers": b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n" + OK,
}


@pytest.mark.parametrize("name", ANSWERS)
def test_any_2xx_response_is_success(receiver: Receiver, name: str) -> None:
    receiver.answer = ANSWERS[name]
    assert send() is None
    receiver.may_close.clear()
    assert send() is None, "the call failed when the receiver kept the connection open"


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (b"", "closed the connection"),
        (b"{request}", "does not speak HTTP"),
        (b"a" * 100_000 + b"{request}", "ValueError"),
        (b"HTTP/1.1 500 {request}\r\n\r\n", "answers 500"),
        (b"HTTP/1.1 410 {request}\r\n\r\n", "410"),
        (b"HTTP/1.1 302 Found\r\nLocation: {request}\r\n\r\n", "answers 302"),
        (b"HTTP/1.1 100 Continue\r\n\r\n" * 1000, "too many interim"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_failure_names_the_host_and_no_secret(
    receiver: Receiver, caplog: pytest.LogCaptureFixture, answer: bytes, reason: str
) -> None:
    caplog.set_level("DEBUG")
    receiver.answer = answer
    failure = send()
    assert isinstance(failure, TemporaryFailure | PermanentFailure)
    assert HOST in str(failure)
    assert reason in str(failure)
    [(_, headers, _)] = receiver.calls
    for secret in ("made-up", headers["webhook-signature"], "webhook-timestamp"):
        assert secret not in str(failure) + caplog.text


def test_unresponsive_receiver_times_out(receiver: Receiver, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(receivers, "_ANSWER_SECONDS", 0.2)
    receiver.answer = b"HTTP/1.1 2"
    receiver.may_close.clear()
    assert repr(send()) == repr(TemporaryFailure(f"no answer from {HOST}: timed out after 0.2 s"))


def test_failed_lookup_is_retried_and_names_no_secret(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: object) -> None:
        raise socket.gaierror("unknown name")

    monkeypatch.setattr(socket, "getaddrinfo", fail)
    assert repr(send()) == repr(TemporaryFailure(f"no answer from {HOST}: gaierror: unknown name"))


def test_tls_hostname_mismatch_blocks_webhook(receiver: Receiver) -> None:
    failure = send(URL.replace(HOST, "other.example"))
    assert isinstance(failure, TemporaryFailure)
    assert "certificate" in str(failure)
    assert "made-up" not in str(failure)
    assert not receiver.calls


def test_url_credentials_are_neither_sent_nor_logged(receiver: Receiver) -> None:
    assert repr(send(f"https://me:made-up@{HOST}/")) == repr(PermanentFailure("the address holds credentials"))
    assert not receiver.connections


def test_hostname_resolving_to_private_ip_is_rejected(receiver: Receiver) -> None:
    assert repr(send(private="")) == repr(PermanentFailure("the address leads into a private network"))
    assert not receiver.connections
    send()
    assert receiver.connections, "the receiver does not record connections"


def test_webhook_ignores_proxy(receiver: Receiver, monkeypatch: pytest.MonkeyPatch) -> None:
    """If the proxy were used, the receiver would get a CONNECT request and reject it."""
    for name in ("HTTPS_PROXY", "https_proxy"):
        monkeypatch.setenv(name, f"http://127.0.0.1:{receiver.server.server_port}")
    assert send() is None


def status_of(answer: bytes) -> int:
    async def read() -> int:
        reader = asyncio.StreamReader()
        reader.feed_data(answer)
        reader.feed_eof()
        return await read_status(reader)

    return asyncio.run(read())


TEXT = st.binary().map(lambda text: text.replace(b"\n", b""))
INTERIM = st.builds(lambda *parts: b"HTTP/1.1 %d %b\r\nName: %b\r\n\r\n" % parts, st.integers(100, 199), TEXT, TEXT)


@settings(derandomize=True, deadline=None, database=None, max_examples=50)
@given(st.lists(INTERIM, max_size=3), st.integers(200, 599), TEXT, st.binary())
def test_interim_responses_are_skipped(interim: list[bytes], status: int, phrase: bytes, rest: bytes) -> None:
    assert status_of(b"".join(interim) + b"HTTP/1.1 %d %b\r\n" % (status, phrase) + rest) == status


@settings(derandomize=True, deadline=None, database=None, max_examples=50)
@given(st.sampled_from([b"", b"HTTP/1.1 2000", b"HTTP/1.1 20x", b"HTTP/1.1 100 Continue\r\n"]), TEXT)
def test_malformed_status_line_is_rejected(start: bytes, rest: bytes) -> None:
    with pytest.raises(ReceiverUnavailable):
        status_of(start + b"-" + rest + b"\r\n")
