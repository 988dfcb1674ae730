"""Tests the fallback for DNS lookups with a scripted resolver. test_dead_peers.py uses the real one."""

import asyncio
import os
import socket
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from app.runtime import dns
from app.runtime.loop import Loop
from tests.certificates import Authority
from tests.common.clients import wait_for
from tests.common.platforms import closed_port

HOST = "redis.data.svc"
OLD, NEW = ([(socket.AF_INET, socket.SOCK_STREAM, 6, "", (ip, 6379))] for ip in ("127.0.0.7", "127.0.0.8"))
FAILURE = socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
NXDOMAIN = socket.gaierror(socket.EAI_NONAME, "Name or service not known")


class ScriptedResolver:
    """A resolver that gives its outcomes in turn, then repeats the last. It blocks while ``answers`` is not set."""

    def __init__(self, *outcomes):
        self.outcomes = list(outcomes)
        self.requests = []
        self.answers = threading.Event()
        self.answers.set()

    def __call__(self, host, *_):
        self.requests.append(host)
        self.answers.wait(30)
        outcome = self.outcomes.pop(0) if len(self.outcomes) > 1 else self.outcomes[0]
        if isinstance(outcome, Exception):
            raise outcome
        return outcome


@pytest.fixture(autouse=True)
def long_timeouts(monkeypatch):
    """Raises the timeouts, so that a busy machine does not look like a slow resolver."""
    for name in ("_SHORT_WAIT_SECONDS", "_LONG_WAIT_SECONDS", "_NEXT_ATTEMPT_SECONDS", "_SHORTEST_TIMEOUT_SECONDS"):
        monkeypatch.setattr(dns, name, 30)


def test_resolver_falls_back_to_latest_address():
    resolve = dns.Resolver(ScriptedResolver(OLD, NEW, FAILURE), "")
    assert [resolve(HOST, 6379) for _ in range(4)] == [OLD, NEW, NEW, NEW]


def test_nxdomain_raises_and_evicts_cached_address():
    script = ScriptedResolver(OLD, NXDOMAIN, FAILURE)
    resolve = dns.Resolver(script, "")
    resolve(HOST, 6379)
    with pytest.raises(socket.gaierror, match="not known"):
        resolve(HOST, 6379)
    with pytest.raises(socket.gaierror, match="Temporary"):
        resolve(HOST, 6379)
    assert len(script.requests) == 2 + dns.ATTEMPTS


def test_slow_nxdomain_needs_all_attempts_to_agree(monkeypatch):
    monkeypatch.setattr(dns, "_SHORTEST_TIMEOUT_SECONDS", 0)
    resolve = dns.Resolver(ScriptedResolver(NXDOMAIN, OLD, FAILURE, NXDOMAIN), "")
    assert [resolve(HOST, 6379), resolve(HOST, 6379)] == [OLD, OLD]
    with pytest.raises(socket.gaierror, match="not known"):
        resolve(HOST, 6379)


def test_hanging_lookup_is_shared_and_does_not_block(monkeypatch):
    monkeypatch.setattr(dns, "_SHORT_WAIT_SECONDS", 0.01)
    script = ScriptedResolver(OLD, NEW)
    resolve = dns.Resolver(script, "")
    resolve(HOST, 6379)
    script.answers.clear()
    with ThreadPoolExecutor(8) as callers:
        assert list(callers.map(resolve, [HOST] * 50, [6379] * 50)) == [OLD] * 50
    wait_for("the second query", lambda: len(script.requests) == 2, 30, 0.01)
    script.answers.set()
    wait_for("the new address", lambda: resolve(HOST, 6379) == NEW, 30, 0.01)


def test_short_wait_applies_to_recent_and_service_addresses(monkeypatch):
    monkeypatch.setattr(dns, "_SHORT_WAIT_SECONDS", 0)
    old, recent = (dns.CachedAddresses(OLD, dns.time.monotonic() - age) for age in (3600, 0))
    cases = [(HOST, old), (f"{HOST}.cluster.local", old), ("api.test", recent), ("api.test", old)]
    assert [dns.wait_seconds(*case) for case in cases] == [0, 0, 0, 30]


def test_dns_cache_evicts_least_recently_used(monkeypatch):
    monkeypatch.setattr(dns, "_KNOWN_MAX", 2)
    resolve = dns.Resolver(ScriptedResolver(OLD, OLD, OLD, OLD, FAILURE), "")
    assert [resolve(host, 6379) for host in "abacac"] == [OLD] * 6
    with pytest.raises(socket.gaierror):
        resolve("b", 6379)


def test_invalid_name_raises_its_own_error_without_a_retry():
    script = ScriptedResolver(UnicodeError("label too long"))
    with pytest.raises(UnicodeError, match="label too long"):
        dns.Resolver(script, "")("x" * 64, 80)
    assert len(script.requests) == 1


def test_resolver_works_when_threads_cannot_start(monkeypatch):
    def refuse(_):
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr(threading.Thread, "start", refuse)
    assert dns.Resolver(ScriptedResolver(OLD), "")(HOST, 6379) == OLD


@pytest.mark.parametrize(
    ("search", "asked"),
    [
        ("search scan.svc.corp.test svc.corp.test corp.test ec2.internal", f"{HOST}.corp.test."),
        ("search a.test b.test c.test", HOST),
        ("", HOST),
    ],
)
def test_service_is_looked_up_by_its_full_name(search, asked, tmp_path, monkeypatch):
    monkeypatch.setattr(dns, "RESOLV_CONF", tmp_path / "resolv.conf")
    dns.RESOLV_CONF.write_text(f"nameserver 127.0.0.1\n{search}\n")
    script = ScriptedResolver(OLD)
    resolve = dns.Resolver(script, dns.read_cluster_domain())
    for host in (HOST, "api.test", None):
        resolve(host, 6379)
    assert script.requests == [asked, "api.test", None]


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_forked_child_does_not_wait_for_a_lookup_of_its_parent(monkeypatch):
    script = ScriptedResolver(OLD)
    script.answers.clear()
    monkeypatch.setattr(socket, "getaddrinfo", script)
    dns.install()
    with ThreadPoolExecutor(1) as parent:
        pending = parent.submit(socket.getaddrinfo, HOST, 6379)
        wait_for("the parent's query", lambda: script.requests, 30, 0.01)
        if (child := os.fork()) == 0:
            try:
                script.answers = threading.Event()
                script.answers.set()
                found = ThreadPoolExecutor(1).submit(socket.getaddrinfo, HOST, 6379).result(20)
                os._exit(found != OLD)
            finally:
                os._exit(2)
        status = os.waitpid(child, 0)[1]
        script.answers.set()
    assert (status, pending.result()) == (0, OLD)


def test_async_connect_tries_each_address_and_verifies_hostname(tmp_path: Path, monkeypatch):
    authority = Authority.create(tmp_path / "authority")
    trust = ssl.create_default_context(cafile=authority.certificate)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    issued = authority.issue(HOST)
    tls.load_cert_chain(issued.certificate, issued.key)

    async def connect(host):
        async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0, ssl=tls) as server:
            addresses = [("127.0.0.1", closed_port()), server.sockets[0].getsockname()]
            monkeypatch.setattr(
                socket, "getaddrinfo", ScriptedResolver([(*OLD[0][:4], address) for address in addresses])
            )
            _, writer = await asyncio.open_connection(host, 6379, ssl=trust)
            with closing(writer):
                return writer.get_extra_info("peername") == addresses[1]

    with asyncio.Runner(loop_factory=Loop) as runner:
        assert runner.run(connect(HOST))
        with pytest.raises(ssl.SSLCertVerificationError):
            runner.run(connect("other.data.svc"))
