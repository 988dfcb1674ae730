"""Tests which pods can connect to which, from inside each pod's network namespace."""

import json
import subprocess
import sys
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from lab.clients.processes import find_cgroup_processes
from tests.common.clients import Json

TIMEOUT_SECONDS = 3
_TRY_ALL = f"""
import asyncio, json, sys

async def connects(address, port):
    try:
        _, writer = await asyncio.wait_for(asyncio.open_connection(address, port), {TIMEOUT_SECONDS})
    except OSError:
        return False
    writer.close()
    return True

async def main():
    print(json.dumps(await asyncio.gather(*(connects(*target) for target in json.load(sys.stdin)))))

asyncio.run(main())
"""
_ASK_DNS = f"""
import socket, struct, sys
name, server = sys.argv[1:]
labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
question = labels + b"\\0" + struct.pack(">HH", 1, 1)
asking = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
asking.settimeout({TIMEOUT_SECONDS})
asking.sendto(struct.pack(">HHHHHH", 7, 0x0100, 1, 0, 0, 0) + question, (server, 53))
print(socket.inet_ntoa(asking.recv(512)[-4:]))
"""


@dataclass(frozen=True)
class Pod:
    """A running pod. ``kind`` is its namespace and component, and ``pid`` is one of its processes."""

    kind: str
    name: str
    address: str
    pid: int
    image: str

    def reaches(self, targets: Iterable[tuple[str, int]]) -> list[bool]:
        """Reports for each address and TCP port whether this pod can connect to it."""
        result = self._inside(_TRY_ALL, stdin=json.dumps(list(targets)))
        found: list[bool] = json.loads(result)
        return found

    def resolves(self, name: str, server: str) -> str:
        """Resolves a name from this pod over UDP. Raises AssertionError if the DNS server does not answer."""
        return self._inside(_ASK_DNS, name, server).strip()

    def listens_on(self) -> set[int]:
        """Returns the TCP ports that other pods could connect to."""
        return {port for table in ("tcp", "tcp6") for port in _listening(Path(f"/proc/{self.pid}/net/{table}"))}

    def _inside(self, script: str, *arguments: str, stdin: str = "") -> str:
        command = ["nsenter", f"--target={self.pid}", "--net", sys.executable, "-c", script, *arguments]
        result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=120, check=False)
        assert result.returncode == 0, f"{self.name}: {result.stderr}"
        return result.stdout


def enforces_before_nat() -> set[bool]:
    """Reports whether the nodes' rules match the original destination address (before DNAT) or the pod's address."""
    nodes = [path.name for path in Path("/run/netns").glob("eco2-n*")]
    command = ("nft", "list", "table", "inet", "eco2-netpol")
    listed = [
        subprocess.run(["ip", "netns", "exec", node, *command], capture_output=True, text=True, check=True).stdout
        for node in nodes
    ]
    return {"ct original" in rules for rules in listed}


LISTEN = "0A"
LOOPBACK = ("0100007F", "00000000000000000000000001000000", "0000000000000000FFFF00000100007F")


def _listening(table: Path) -> Iterator[int]:
    """Parses /proc/net/tcp, whose second field is the local address and whose fourth is the state."""
    for line in table.read_text().splitlines()[1:]:
        fields = line.split()
        address, _, port = fields[1].partition(":")
        if fields[3] == LISTEN and address not in LOOPBACK:
            yield int(port, 16)


def running_pods(items: Iterable[Json]) -> list[Pod]:
    """Returns the pods that are running and not terminating."""
    return [
        Pod(
            kind=kind_of(item["metadata"]),
            name=item["metadata"]["name"],
            address=item["status"]["podIP"],
            pid=find_cgroup_processes(item["metadata"]["uid"])[0],
            image=item["spec"]["containers"][0]["image"],
        )
        for item in items
        if item["status"]["phase"] == "Running" and "deletionTimestamp" not in item["metadata"]
    ]


NAMED = ("rabbitmq-system", "monitoring")


def kind_of(metadata: Json) -> str:
    """Returns ``namespace/component``. Operators share one component label, so their name label is used instead."""
    labels = metadata["labels"]
    part = "name" if metadata["namespace"] in NAMED else "component"
    component = labels.get(f"app.kubernetes.io/{part}") or labels.get("k8s-app") or labels["app"]
    return f"{metadata['namespace']}/{component}"


Row = tuple[str, str, int]
"""A client's kind, a server's kind, and a port of the server."""


def probe_all_pairs(pods: list[Pod]) -> dict[Row, set[bool]]:
    """Tries to connect from every pod to every listening port of every other pod, and returns the results."""
    targets = [(server, port) for server in pods for port in sorted(server.listens_on())]
    connectivity: dict[Row, set[bool]] = {}
    with ThreadPoolExecutor(4) as pool:
        all_results = pool.map(lambda client: client.reaches((server.address, port) for server, port in targets), pods)
        for client, results in zip(pods, all_results, strict=True):
            for (server, port), connected in zip(targets, results, strict=True):
                if server is not client:  # traffic from a pod to itself never leaves the pod
                    connectivity.setdefault((client.kind, server.kind, port), set()).add(connected)
    return connectivity


def mismatches(connectivity: dict[Row, set[bool]], allowed: set[Row]) -> list[str]:
    """Describes the results that differ from the expected ones."""
    return [
        f"{client} {'is refused by' if row in allowed else 'gets through to'} {server} at {port}"
        for row, results in sorted(connectivity.items())
        for client, server, port in [row]
        if results != {row in allowed}
    ]
