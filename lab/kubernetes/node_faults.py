"""Injects node faults: a power cut, a reboot, and a network disconnection."""

import shutil
import time
from collections.abc import Callable, Mapping
from pathlib import Path

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._base.processes import run
from lab.kubernetes import cgroups, network
from lab.kubernetes.node import BOOT_SECONDS, NodeSpec, NodeState
from lab.kubernetes.nodes import BRIDGE, Node, stack_nodes
from lab.kubernetes.process import NotReadyError
from lab.records import LabRecord, run_directory


def kill_node(checkout: Checkout, name: str) -> None:
    """Kill every process of a node at once, without any shutdown."""
    node, record = _find_node(checkout, name)
    if name not in record.node_processes():
        raise CliError(f"node {name} is not running; start it with: python -m eco2 lab node start {name}")
    first = [record.node_processes()[name].pid]
    cgroups.kill_until_empty(first, lambda: network.find_namespace_processes([node.namespace]), f"node {name}")


def restart_node(checkout: Checkout, name: str) -> None:
    """Restart a dead node. It keeps its disks and loses its memory. Raises ``CliError``."""
    _, record = _find_node(checkout, name)
    if name in record.node_processes():
        raise CliError(f"node {name} is already running")
    spec_file = checkout.nodes / name / "spec.json"
    spec = NodeSpec.read(spec_file)
    _clear_volatile_state(spec)
    cgroups.remove_pods(name)
    spec.start(spec_file, checkout.root)
    deadline = time.monotonic() + BOOT_SECONDS
    while spec.check_node_state() is not NodeState.UP:
        if time.monotonic() > deadline:
            raise NotReadyError(f"node {name} is not up after {BOOT_SECONDS} s")
        time.sleep(0.1)


def disconnect_node(checkout: Checkout, name: str) -> None:
    """Disconnect the node from the network. Its processes keep running."""
    node, _ = _find_node(checkout, name)
    run(["ip", "link", "set", node.link, "nomaster"])


def reconnect_node(checkout: Checkout, name: str) -> None:
    """Reconnect the node."""
    node, _ = _find_node(checkout, name)
    run(["ip", "link", "set", node.link, "master", BRIDGE])


FAULTS: Mapping[str, Callable[[Checkout, str], None]] = {
    "kill": kill_node,
    "start": restart_node,
    "cut": disconnect_node,
    "heal": reconnect_node,
}


def _find_node(checkout: Checkout, name: str) -> tuple[Node, LabRecord]:
    record = LabRecord.load()
    if record is None or record.checkout != str(checkout.folder):
        raise CliError("this checkout has no running lab; start one first")
    nodes = {node.name: node for node in stack_nodes(record.stack, high_availability=True) if node.name in record.nodes}
    if name not in nodes:
        raise CliError(f"stack {record.stack} has no node {name!r}, only {', '.join(nodes)}")
    return nodes[name], record


def _clear_volatile_state(spec: NodeSpec) -> None:
    """Remove what a power cut would lose: the contents of /run and the node's last status."""
    spec.status.unlink(missing_ok=True)
    (run_directory(spec.name) / "stat").unlink(missing_ok=True)
    for target, source in spec.private_directories.items():
        if target.startswith("/run/"):
            shutil.rmtree(source, ignore_errors=True)
            Path(source).mkdir(parents=True)
