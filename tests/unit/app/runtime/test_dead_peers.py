"""Tests dead servers with the real resolver and kernel. Each scenario runs in its own network namespace."""

import json
import socket
import struct
import subprocess
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from app.model_client import transport
from app.runtime import dns

pytestmark = pytest.mark.privileged

ADDRESS = "127.0.0.9"
RESOLV_CONF = """nameserver 127.0.0.1
search scan.svc.corp.test svc.corp.test corp.test
options ndots:5 timeout:1 attempts:1
"""
ISOLATED = 'ip link set lo up && mount --bind "$0" /etc/resolv.conf && exec "$@"'


def run_isolated(scenario, tmp_path, pytestconfig):
    (tmp_path / "resolv.conf").write_text(RESOLV_CONF)
    program = f"import json, runpy; print(json.dumps(runpy.run_path({__file__!r})[{scenario.__name__!r}]()))"
    command = ["unshare", "--net", "--mount", "sh", "-c", ISOLATED, tmp_path / "resolv.conf", sys.executable, "-c"]
    run = subprocess.run([*command, program], cwd=pytestconfig.rootpath, stdout=subprocess.PIPE, timeout=90, check=True)
    return json.loads(run.stdout)


class DnsServer:
    """A DNS server that resolves every name that starts with ``host`` in the namespace ``scan`` or ``data``.

    Like a Service with a dead pod, it ignores all queries of the flows for which ``is_lost(name, number)`` is true.
    ``number`` counts the source ports that have asked for the name.
    """

    def __init__(self):
        self.is_lost = lambda name, number: False
        self._flows = {}
        self._counts = Counter()
        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        self._socket.bind(("127.0.0.1", 53))
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self):
        while True:
            query, client = self._socket.recvfrom(512)
            end = query.index(0, 12)
            name = bytes(byte if byte > 31 else ord(".") for byte in query[13:end]).decode()
            if (name, client) not in self._flows:
                self._flows[name, client] = self._counts[name]
                self._counts[name] += 1
            if self.is_lost(name, self._flows[name, client]):
                continue
            exists = name.startswith("host") and name.partition(".")[2] in ("scan.svc.corp.test", "data.svc.corp.test")
            has_record = exists and query[end + 1 : end + 3] == b"\0\1"
            header = query[:2] + struct.pack("!5H", 0x8180 if exists else 0x8183, 1, has_record, 0, 0)
            record = struct.pack("!3HIH", 0xC00C, 1, 1, 5, 4) + socket.inet_aton(ADDRESS) if has_record else b""
            self._socket.sendto(header + query[12 : end + 5] + record, client)


def look_up(*hosts):
    def resolve(host):
        try:
            return socket.getaddrinfo(host, 80, type=socket.SOCK_STREAM)[0][4][0]
        except socket.gaierror as error:
            return "no such name" if error.errno == socket.EAI_NONAME else "failure"

    with ThreadPoolExecutor(len(hosts)) as callers:
        return list(callers.map(resolve, hosts))


def lookups():
    server = DnsServer()
    server.is_lost = lambda name, number: "corp.test" in name and number % 2 == 0
    found = {"plain": look_up("host1", "host2.data.svc")}
    dns.install()
    found["half lost"] = look_up("host3", "host4.data.svc", "missing.data.svc")
    server.is_lost = lambda name, number: True
    found["all lost"] = look_up("host3", "host4.data.svc")
    return found


def test_dns_resolves_when_half_of_source_ports_are_dropped(tmp_path, pytestconfig):
    assert run_isolated(lookups, tmp_path, pytestconfig) == {
        "plain": ["no such name", "no such name"],
        "half lost": [ADDRESS, ADDRESS, "no such name"],
        "all lost": [ADDRESS, ADDRESS],
    }


def call_of_a_dying_model():
    transport.SILENCE_SECONDS = transport.PROBE_SECONDS = 1
    with socket.create_server(("127.0.0.1", 80)) as server, ThreadPoolExecutor(1) as caller:
        call = caller.submit(
            transport.HttpTransport("http://127.0.0.1/", {}, 30).post, b"{}", time.monotonic() + 60, 100
        )
        with server.accept()[0]:
            time.sleep(2.5)
            outlasts_a_slow_answer = not call.done()
            subprocess.run(["ip", "link", "set", "lo", "down"], check=True)
            return [outlasts_a_slow_answer, repr(call.exception())]


def test_model_call_fails_fast_on_dead_server_but_not_slow_one(tmp_path, pytestconfig):
    error = "ConnectionLost('the server has acknowledged nothing for 1 s')"
    assert run_isolated(call_of_a_dying_model, tmp_path, pytestconfig) == [True, error]
