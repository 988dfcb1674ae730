"""The lab enforces NetworkPolicies. The test pods run on both nodes, in a namespace that denies all traffic."""

import json
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import pytest

from lab.clients.shell import Shell
from tests.common.clients import Json, wait_for

pytestmark = pytest.mark.long

SERVER = "server"
NODES = ("control", "data-0")
PORT = 8080
OTHER_PORT = 8081
API = "10.96.0.1:443"
API_SERVER = {"ipBlock": {"cidr": "10.89.0.10/32"}}
EFFECT_SECONDS = 2.0

SERVE = f"python -m http.server {OTHER_PORT} --directory /tmp & exec python -m http.server {PORT} --directory /tmp"
CONNECT = """
import socket, sys

for target in sys.argv[1:]:
    host, _, port = target.rpartition(":")
    try:
        socket.create_connection((host, int(port)), timeout=2).close()
        print("connected")
    except socket.gaierror:
        print("no name")
    except OSError as error:
        print("refused" if isinstance(error, ConnectionRefusedError) else error)
"""
AWAIT = """
import socket, sys, time

wanted, host, port = sys.argv[1:]
while True:
    try:
        socket.create_connection((host, int(port)), timeout=2).close()
        seen = "connected"
    except ConnectionRefusedError:
        seen = "refused"
    if seen == wanted:
        print(time.time())
        break
    time.sleep(0.02)
"""

TO_DNS = {
    "to": [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kube-system"}}}],
    "ports": [{"port": 53, "protocol": "UDP"}, {"port": 53}],
}
FRIENDS = {"podSelector": {"matchLabels": {"friend": "yes"}}}
TO_SERVER = {"to": [{"podSelector": {"matchLabels": {"app": SERVER}}}], "ports": [{"port": "http"}]}


@dataclass(frozen=True)
class PolicyNamespace:
    """The test's namespace."""

    shell: Shell
    name: str

    def apply(self, *objects: Json) -> None:
        named = [{**obj, "metadata": {**obj["metadata"], "namespace": self.name}} for obj in objects]
        self.shell.kubectl(
            "apply", "--filename=-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": named})
        )

    @contextmanager
    def policies(self, *objects: Json) -> Iterator[None]:
        """Applies these policies during the block, in addition to the default-deny policy."""
        self.apply(*objects)
        try:
            yield
        finally:
            names = [obj["metadata"]["name"] for obj in objects]
            self.shell.kubectl("delete", "networkpolicy", f"--namespace={self.name}", "--ignore-not-found", *names)

    def run(self, pod: str, program: str, *arguments: str) -> list[str]:
        command = ("exec", f"--namespace={self.name}", pod, "--", "python", "-c", program, *arguments)
        return self.shell.kubectl(*command).split("\n")[:-1]

    def connect(self, pod: str, *targets: str) -> list[str]:
        """Waits for the latest policy change to take effect, then tries the connections from the pod."""
        time.sleep(1)
        return self.run(pod, CONNECT, *targets)

    def address(self, pod: str) -> str:
        return str(self.shell.get("pods", pod, namespace=self.name)["status"]["podIP"])


def pod(name: str, node: str, image: str, command: list[str], **labels: str) -> Json:
    container = {
        "name": "main",
        "image": image,
        "imagePullPolicy": "Never",
        "command": command,
        "ports": [{"name": "http", "containerPort": PORT}] if name == SERVER else [],
    }
    if name == SERVER:
        container["readinessProbe"] = {"httpGet": {"path": "/", "port": "http"}, "periodSeconds": 1}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"app": name, **labels}},
        "spec": {
            # Bypass the scheduler, and with it the data node's taint.
            "nodeName": node,
            "terminationGracePeriodSeconds": 0,
            "automountServiceAccountToken": False,
            "enableServiceLinks": False,
            "containers": [container],
        },
    }


def service() -> Json:
    ports = [{"name": "web", "port": 80, "targetPort": "http"}]
    spec = {"selector": {"app": SERVER}, "ports": ports}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": SERVER}, "spec": spec}


def policy(name: str, selector: Json, **rules: list[Json]) -> Json:
    spec = {"podSelector": selector, "policyTypes": [kind.capitalize() for kind in rules], **rules}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": name},
        "spec": spec,
    }


DENY_ALL = policy("deny-all", {}, ingress=[], egress=[])
FRIENDS_EGRESS = policy("friends", FRIENDS["podSelector"], egress=[TO_SERVER, TO_DNS])
SERVER_INGRESS = policy(
    "server", {"matchLabels": {"app": SERVER}}, ingress=[{"from": [FRIENDS], "ports": [{"port": "http"}]}]
)


@pytest.fixture(scope="module")
def namespace(shell: Shell) -> Iterator[PolicyNamespace]:
    """Creates a default-deny namespace with a server on the first node, and a friend and a stranger on each node."""
    image = shell.list_pods("scan", "scan-api")[0]["spec"]["containers"][0]["image"]
    space = PolicyNamespace(shell, f"policy-{uuid.uuid4().hex[:8]}")
    shell.kubectl("create", "namespace", space.name)
    try:
        space.apply(DENY_ALL)
        clients = [
            pod(f"{kind}-{node}", node, image, ["sleep", "3600"], friend="yes" if kind == "friend" else "no")
            for node in NODES
            for kind in ("friend", "stranger")
        ]
        space.apply(pod(SERVER, NODES[0], image, ["sh", "-c", SERVE]), service(), *clients)
        shell.kubectl("wait", "--for=condition=Ready", "pod", "--all", f"--namespace={space.name}", "--timeout=60s")
        yield space
    finally:
        shell.kubectl("delete", "namespace", space.name, "--wait=false")


@pytest.fixture(params=NODES)
def node(request: pytest.FixtureRequest) -> str:
    """Selects the client's node: the server's node or a different one."""
    return str(request.param)


def test_kubelet_probes_bypass_default_deny(namespace: PolicyNamespace, node: str) -> None:
    """The fixture already requires the server to become Ready in a default-deny namespace."""
    assert namespace.connect(f"friend-{node}", f"{namespace.address(SERVER)}:{PORT}") == ["refused"]


def test_only_allowed_pods_connect_by_ip_service_and_hostname(namespace: PolicyNamespace, node: str) -> None:
    address = namespace.address(SERVER)
    service_address = namespace.shell.get_cluster_ip(namespace.name, SERVER)
    targets = [f"{address}:{PORT}", f"{service_address}:80", f"{SERVER}:80", f"{address}:{OTHER_PORT}"]
    with namespace.policies(FRIENDS_EGRESS, SERVER_INGRESS):
        assert namespace.connect(f"friend-{node}", *targets) == ["connected", "connected", "connected", "refused"]
        assert namespace.connect(f"stranger-{node}", *targets) == ["refused", "refused", "no name", "refused"]


@pytest.mark.parametrize("half", [FRIENDS_EGRESS, SERVER_INGRESS], ids=["egress", "ingress"])
def test_connection_needs_both_ingress_and_egress_rules(namespace: PolicyNamespace, node: str, half: Json) -> None:
    with namespace.policies(half):
        assert namespace.connect(f"friend-{node}", f"{namespace.address(SERVER)}:{PORT}") == ["refused"]


def test_api_server_needs_egress_rule_even_on_same_node(namespace: PolicyNamespace, node: str) -> None:
    out = policy("api", FRIENDS["podSelector"], egress=[{"to": [API_SERVER], "ports": [{"port": 6443}]}])
    with namespace.policies(out):
        assert namespace.connect(f"friend-{node}", API, "10.89.0.10:6443") == ["connected", "connected"]
        assert namespace.connect(f"stranger-{node}", API, "10.89.0.10:6443") == ["refused", "refused"]


def test_ip_block_except_is_enforced(namespace: PolicyNamespace, node: str) -> None:
    address = namespace.address(SERVER)
    friend = namespace.address(f"friend-{node}")
    block = {"cidr": "10.244.0.0/16", "except": [f"{friend}/32"]}
    both = [{"from": [{"ipBlock": block}]}]
    everyone_goes_out = policy("out", {}, egress=[{}])
    with namespace.policies(everyone_goes_out, policy("block", {"matchLabels": {"app": SERVER}}, ingress=both)):
        assert namespace.connect(f"friend-{node}", f"{address}:{PORT}") == ["refused"]
        assert namespace.connect(f"stranger-{node}", f"{address}:{PORT}") == ["connected"]


def test_policy_change_takes_effect_quickly(namespace: PolicyNamespace, node: str) -> None:
    address = namespace.address(SERVER)

    def effect(expected: str, changed: float) -> float:
        (seen,) = namespace.run(f"friend-{node}", AWAIT, expected, address, str(PORT))
        return float(seen) - changed

    with namespace.policies(FRIENDS_EGRESS, SERVER_INGRESS):
        opened = effect("connected", time.time())
    closed = effect("refused", time.time())
    assert max(opened, closed) < EFFECT_SECONDS, f"{opened:.2f} s to open, {closed:.2f} s to close"


def test_new_pod_is_denied_until_its_policies_apply(namespace: PolicyNamespace, node: str) -> None:
    """The pod may send its first packet before the policy enforcer knows about it."""
    image = namespace.shell.get("pods", SERVER, namespace=namespace.name)["spec"]["containers"][0]["image"]
    connect = ["python", "-c", CONNECT.replace("timeout=2", "timeout=10"), f"{namespace.address(SERVER)}:{PORT}"]
    new = pod(f"new-{node}", node, image, connect, friend="yes")
    new["spec"]["restartPolicy"] = "Never"
    with namespace.policies(FRIENDS_EGRESS, SERVER_INGRESS):
        namespace.apply(new)
        wait_for(
            "its end",
            lambda: (
                namespace.shell.get("pods", f"new-{node}", namespace=namespace.name)["status"]["phase"] == "Succeeded"
            ),
        )
    assert namespace.shell.kubectl("logs", f"new-{node}", f"--namespace={namespace.name}").strip() == "connected"
