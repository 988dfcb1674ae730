"""Tests TLS to the broker with real handshakes: with a CA configured, only the broker's certificate is trusted."""

import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest
from celery import Celery
from kombu import Connection

from app.messaging.broker import broker_connection
from app.messaging.configuration import build_broker_config
from app.settings import BrokerSettings
from tests.certificates import Authority, Certificate

HOST = "localhost"
AMQP = b"AMQP\x00\x00\x09\x01"
"""The first bytes that a client sends. They show that it trusted the server."""
REFUSED = b""


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority.create(tmp_path_factory.mktemp("tls") / "ours")


@pytest.fixture(scope="module")
def untrusted_authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority.create(tmp_path_factory.mktemp("tls") / "theirs")


@pytest.fixture(autouse=True)
def no_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Skips the two seconds that Kombu waits between its two connection attempts."""
    monkeypatch.setattr("kombu.utils.functional.sleep", lambda seconds: None)


class Server:
    """A server that records the first bytes from each connection. Clients try to connect more than once."""

    def __init__(self, certificate: Certificate | None) -> None:
        self._listening = socket.create_server(("127.0.0.1", 0))
        self._certificate = certificate
        self.port: int = self._listening.getsockname()[1]
        self.received: set[bytes] = set()

    @contextmanager
    def running(self) -> Iterator["Server"]:
        thread = threading.Thread(target=self._serve)
        thread.start()
        try:
            yield self
        finally:
            self._listening.shutdown(socket.SHUT_RDWR)
            thread.join()
            self._listening.close()

    def _serve(self) -> None:
        with suppress(OSError):
            while True:
                accepted, _ = self._listening.accept()
                with accepted:
                    self._read_greeting(accepted)

    def _read_greeting(self, accepted: socket.socket) -> None:
        accepted.settimeout(5)
        try:
            with self._wrap_tls(accepted) as client:
                self.received.add(client.recv(len(AMQP)))
        except OSError:
            self.received.add(REFUSED)

    def _wrap_tls(self, accepted: socket.socket) -> socket.socket:
        if self._certificate is None:
            return accepted
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self._certificate.certificate, self._certificate.key)
        return context.wrap_socket(accepted, server_side=True)


def settings(port: int, **more: Any) -> BrokerSettings:
    return BrokerSettings(rabbitmq_host=HOST, rabbitmq_port=port, rabbitmq_username="u", rabbitmq_password="p", **more)


def celery_connection(settings: BrokerSettings) -> Connection:
    celery = Celery(set_as_current=False, config_source=build_broker_config(settings))
    return celery.connection_for_write()


CLIENTS = pytest.mark.parametrize("client", [broker_connection, celery_connection])


def connect(client: Any, server: Server, ca_file: Path | str) -> Exception:
    """Connects and returns the error. There always is one, because the server stops after the client's first bytes."""
    with server.running():
        try:
            client(settings(server.port, rabbitmq_ca_file=str(ca_file))).connect()
        except Exception as failure:
            return failure
    raise AssertionError("the connection unexpectedly succeeded")


@CLIENTS
def test_tls_accepts_trusted_broker_certificate(client: Any, authority: Authority) -> None:
    server = Server(authority.issue(HOST))
    failure = connect(client, server, authority.certificate)
    assert server.received == {AMQP}, failure


@CLIENTS
def test_tls_rejects_wrong_hostname(client: Any, authority: Authority) -> None:
    server = Server(authority.issue("elsewhere.example"))
    failure = connect(client, server, authority.certificate)
    assert isinstance(failure, ssl.SSLCertVerificationError)
    assert "localhost" in failure.verify_message
    assert server.received == {REFUSED}


@CLIENTS
def test_tls_rejects_untrusted_ca(client: Any, authority: Authority, untrusted_authority: Authority) -> None:
    server = Server(untrusted_authority.issue(HOST))
    failure = connect(client, server, authority.certificate)
    assert isinstance(failure, ssl.SSLCertVerificationError)
    assert server.received == {REFUSED}


@CLIENTS
def test_tls_client_sends_no_password_to_plaintext_broker(client: Any, authority: Authority) -> None:
    server = Server(None)
    connect(client, server, authority.certificate)
    assert {word[:1] for word in server.received} == {b"\x16"}, "a connection did not start with a TLS handshake"


@CLIENTS
def test_client_uses_plaintext_without_ca(client: Any) -> None:
    server = Server(None)
    connect(client, server, "")
    assert server.received == {AMQP}
