"""Tests a node's rules in the kernel, with separate network namespaces for a client, a server and the node."""

import subprocess
import sys
import uuid
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from lab.netpol.policies import BEFORE_TRANSLATION, EGRESS, ClusterState, Object
from lab.netpol.rules import build_nft_ruleset
from tests.common.lab.netpol import NODE, namespace, pod, policy

pytestmark = pytest.mark.privileged

CLIENT = "10.244.0.2"
SERVER = "10.244.0.4"
SERVICE = "10.96.0.5"
OWN_PORT = 5432
SERVICE_PORT = 80
SERVE = f"""
import socket
with socket.create_server(("", {OWN_PORT})) as server:
    print("ready", flush=True)
    while True:
        server.accept()[0].close()
"""
CONNECT = """
import socket, sys
try:
    socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout=10).close()
    print("connected")
except ConnectionRefusedError:
    print("refused")
"""
TRANSLATE = f"""
table ip proxy {{
  chain prerouting {{
    type nat hook prerouting priority dstnat;
    ip daddr {SERVICE} tcp dport {SERVICE_PORT} dnat to {SERVER}:{OWN_PORT}
  }}
}}
"""
"""The rules that kube-proxy would install for the Service."""


class Network:
    """The test's network namespaces, named by role."""

    def __init__(self) -> None:
        self._suffix = uuid.uuid4().hex[:8]

    def name(self, part: str) -> str:
        return f"netpol-{part}-{self._suffix}"

    def ip(self, *lines: str) -> None:
        """Runs ``ip`` commands, replacing {node}, {client} and {server} with the namespaces' names."""
        names = {part: self.name(part) for part in ("node", "client", "server")}
        for line in lines:
            subprocess.run(["ip", *line.format(**names).split()], check=True)

    def inside(self, part: str, *command: str) -> list[str]:
        return ["ip", "netns", "exec", self.name(part), *command]

    def load(self, rules: str) -> None:
        subprocess.run(self.inside("node", "nft", "-f", "-"), input=rules, text=True, check=True)

    def connect(self, address: str, port: int) -> str:
        command = self.inside("client", sys.executable, "-c", CONNECT, address, str(port))
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


@pytest.fixture(scope="module")
def network() -> Iterator[Network]:
    network = Network()
    with ExitStack() as undo:
        for part in ("node", "client", "server"):
            network.ip(f"netns add {{{part}}}")
            undo.callback(network.ip, f"netns delete {{{part}}}")
        for part, address in (("client", CLIENT), ("server", SERVER)):
            network.ip(
                f"link add {part} netns {{node}} type veth peer name eth0 netns {{{part}}}",
                f"-n {{node}} address add 10.244.0.1/32 dev {part}",
                f"-n {{node}} link set {part} up",
                f"-n {{node}} route add {address} dev {part}",
                f"-n {{{part}}} address add {address}/32 dev eth0",
                f"-n {{{part}}} link set eth0 up",
                f"-n {{{part}}} route add default via 10.244.0.1 dev eth0 onlink",
            )
        forward = network.inside("node", "sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward")
        subprocess.run(forward, check=True)
        network.load(TRANSLATE)
        server = network.inside("server", sys.executable, "-c", SERVE)
        with subprocess.Popen(server, stdout=subprocess.PIPE, text=True) as serving:
            undo.callback(serving.wait)
            undo.callback(serving.kill)
            assert serving.stdout is not None
            assert serving.stdout.readline() == "ready\n"
            yield network
            undo.close()


def cluster(peer: dict[str, str], *, before: bool) -> ClusterState:
    """Returns a cluster whose policy allows egress from the client to pods with the labels ``peer``."""
    server = pod("db", SERVER)
    server["metadata"]["labels"]["tier"] = "back"
    service: Object = {
        "metadata": {"namespace": "shop", "name": "db"},
        "spec": {
            "clusterIP": SERVICE,
            "selector": {"app": "db"},
            "ports": [{"port": SERVICE_PORT, "targetPort": OWN_PORT}],
        },
    }
    rule = {"to": [{"podSelector": {"matchLabels": peer}}], "ports": [{"port": OWN_PORT}]}
    out = policy({"podSelector": {"matchLabels": {"app": "web"}}, "policyTypes": ["Egress"], "egress": [rule]})
    system = {"metadata": {"name": "kube-system", "labels": {EGRESS: BEFORE_TRANSLATION} if before else {}}}
    return ClusterState.from_api_objects([pod("web", CLIENT), server], [namespace("shop"), system], [out], [service])


@pytest.mark.parametrize(
    ("peer", "before", "by_service"),
    [
        ({"app": "db"}, False, "connected"),
        ({"app": "db", "tier": "back"}, False, "connected"),
        ({"app": "db"}, True, "connected"),
        ({"app": "db", "tier": "back"}, True, "refused"),
        ({"app": "other"}, False, "refused"),
        ({"app": "other"}, True, "refused"),
    ],
)
def test_service_access_depends_on_enforcement_before_or_after_nat(
    network: Network, peer: dict[str, str], before: bool, by_service: str
) -> None:
    """Before address translation, a Service is matched by its selector, which has only one of its pods' two labels."""
    network.load(build_nft_ruleset(NODE, cluster(peer, before=before)))
    assert network.connect(SERVICE, SERVICE_PORT) == by_service
    assert network.connect(SERVER, OWN_PORT) == ("refused" if peer["app"] == "other" else "connected")
