"""Enforces NetworkPolicies on one node: ``python -m lab.netpol``, run in the node's network namespace.

A node without rules blocks nothing until all watched resources have been listed once. After that it fails closed: the
rules stay in the kernel if this program or the API server stops, and they block pods that are not known yet.
"""

import argparse
import ssl
import threading
import time
from http import HTTPStatus
from http.client import HTTPException, HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlsplit

from eco2._base.console import say
from eco2._base.processes import CommandError, run
from lab.kubernetes.nodes import Node
from lab.kubernetes.pki import Pki
from lab.netpol.load_balancers import list_address_patches
from lab.netpol.policies import ADDRESS, ClusterState
from lab.netpol.rules import build_nft_ruleset
from lab.netpol.watch import ApiError, Connect, Watcher, patch_object

PATHS = ("/api/v1/pods", "/api/v1/namespaces", "/apis/networking.k8s.io/v1/networkpolicies", "/api/v1/services")

_LOAD_EVERY_SECONDS = 0.25
_RETRY_SECONDS = 1.0
_NFT_SECONDS = 30
_ADMIT_SECONDS = 3.0
_POLL_SECONDS = 0.01


class Enforcer:
    """Updates a node's rules whenever a pod, namespace, NetworkPolicy or Service changes."""

    def __init__(self, node: Node, connect: Connect) -> None:
        self._node = node
        self._connect = connect
        self._changed = threading.Event()
        self._watchers = [Watcher(path, connect, self._changed.set) for path in PATHS]
        self._loaded = ""
        self._known = frozenset[str]()

    @property
    def ready(self) -> bool:
        """Whether rules have been loaded."""
        return bool(self._loaded)

    def run(self) -> None:
        """Start the watchers and keep the rules up to date. Never returns."""
        for watcher in self._watchers:
            watcher.start()
        while True:
            self._changed.wait()
            self._changed.clear()
            if not all(watcher.version for watcher in self._watchers):
                continue
            try:
                self._load_firewall_rules()
                self._assign_addresses()
                time.sleep(_LOAD_EVERY_SECONDS)
            except CommandError as error:
                say(f"could not load the rules; keeping the previous ones and retrying: {error}")
                time.sleep(_RETRY_SECONDS)
                self._changed.set()

    def admit_pod(self, namespace: str, name: str, uid: str, address: str) -> bool:
        """Publish a new pod's address in an annotation. Return whether this node's rules include it in time."""
        metadata = {"uid": uid, "annotations": {ADDRESS: address}}
        try:
            patch_object(self._connect, f"/api/v1/namespaces/{namespace}/pods/{name}", {"metadata": metadata})
        except (ApiError, OSError, HTTPException) as error:
            say(f"{namespace}/{name}: could not annotate the pod with its address: {error}")
            return False
        deadline = time.monotonic() + _ADMIT_SECONDS
        while f"{uid} {address}" not in self._known and time.monotonic() < deadline:
            time.sleep(_POLL_SECONDS)
        return f"{uid} {address}" in self._known

    def _assign_addresses(self) -> None:
        pods, *_, services = (list(watcher.objects.values()) for watcher in self._watchers)
        for path, status in list_address_patches(self._node, pods, services):
            try:
                patch_object(self._connect, path, status)
            except (ApiError, OSError, HTTPException) as error:
                say(f"{path}: could not assign the load balancer's address; retrying: {error}")
                self._changed.set()

    def _load_firewall_rules(self) -> None:
        cluster = ClusterState.from_api_objects(*(list(watcher.objects.values()) for watcher in self._watchers))
        rules = build_nft_ruleset(self._node, cluster)
        if rules != self._loaded:
            run(["nft", "-f", "-"], stdin=rules, timeout_seconds=_NFT_SECONDS)
            self._loaded = rules
        self._known = frozenset(f"{pod.uid} {pod.address}" for pod in cluster.pods)


def create_http_server(enforcer: Enforcer, port: int) -> ThreadingHTTPServer:
    """Return the enforcer's HTTP server, which listens only on the node's loopback address.

    GET returns 200 once the enforcer is ready, and 503 before that. ``POST /pods/NAMESPACE/NAME/UID/ADDRESS`` announces
    a new pod. It returns 200 once the rules include the pod, and 503 on a failure or timeout.
    """

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self._send_status(enforcer.ready)

        def do_POST(self) -> None:
            namespace, name, uid, address = self.path.split("/")[2:]
            self._send_status(enforcer.admit_pod(namespace, name, uid, address))

        def _send_status(self, is_ok: bool) -> None:
            self.send_response(HTTPStatus.OK if is_ok else HTTPStatus.SERVICE_UNAVAILABLE)
            self.end_headers()

        def log_message(self, format: str, *arguments: object) -> None:
            """Disable the access log, because requests are frequent."""

    return ThreadingHTTPServer(("127.0.0.1", port), Handler)


def create_connection_factory(pki: Pki) -> Connect:
    """Return a factory for API server connections that authenticate with the enforcers' client certificate."""
    context = ssl.create_default_context(cafile=pki.certificate_path("ca"))
    context.load_cert_chain(pki.certificate_path("netpol"), pki.key_path("netpol"))
    address = urlsplit(pki.server).netloc
    return lambda seconds: HTTPSConnection(address, timeout=seconds, context=context)


def main() -> None:
    """Run the enforcer for one node. Never returns."""
    parser = argparse.ArgumentParser(prog="python -m lab.netpol")
    parser.add_argument("--node-name", required=True)
    parser.add_argument("--node-index", required=True, type=int, help="this node's index in the table of nodes")
    parser.add_argument("--server", required=True, help="the API server's URL")
    parser.add_argument("--pki", required=True, type=Path, help="folder of the cluster's certificates")
    parser.add_argument("--port", required=True, type=int, help="the port to listen on, reachable only from this node")
    arguments = parser.parse_args()
    node = Node(name=arguments.node_name, index=arguments.node_index)
    enforcer = Enforcer(node, create_connection_factory(Pki(arguments.pki, arguments.server)))
    threading.Thread(target=create_http_server(enforcer, arguments.port).serve_forever, daemon=True).start()
    enforcer.run()


if __name__ == "__main__":
    main()
