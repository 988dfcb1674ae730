"""Connects to the lab's brokers and counts their listeners."""

import re
from collections import Counter
from collections.abc import Iterable

import httpx

from app import topology
from lab.clients.apis import Json, open_management_client
from lab.clients.shell import Shell

BROKER = "eco2-rabbitmq"
BROKER_PODS = f"{BROKER}-server"
FANOUTS = {exchange for service in topology.SERVICES for exchange in service.listens}


def is_anonymous(queue: str) -> bool:
    """Return whether this is a process's private queue for a fanout exchange."""
    return any(re.fullmatch(rf"{re.escape(exchange)}\.[0-9a-f-]{{36}}", queue) for exchange in FANOUTS)


def count_listeners(queues: Iterable[Json]) -> Counter[str]:
    """Count the processes that listen to each fanout exchange, from the broker's list of queues."""
    return Counter(queue["name"].rpartition(".")[0] for queue in queues if is_anonymous(queue["name"]))


def count_expected_listeners(shell: Shell) -> Counter[str]:
    """Count the expected listeners: one for each ready pod of a service that listens."""
    expected: Counter[str] = Counter()
    for service in topology.SERVICES:
        for exchange in service.listens:
            expected[exchange] += len(shell.ready_pods(service.namespace, service.name))
    return expected


def connect_management_api(shell: Shell) -> httpx.Client:
    """Returns a client for the current brokers. A stack that is created again has another address."""
    user = shell.read_secret("rabbitmq", f"{BROKER}-default-user")
    address = shell.get_cluster_ip("rabbitmq", BROKER)
    return open_management_client(f"http://{address}:15672", (user["username"], user["password"]))


def run_rabbitmqctl(shell: Shell, *arguments: str, pod: str = f"rabbitmq/{BROKER_PODS}-0") -> str:
    """Returns the command's output, without headings. ``pod`` is a broker's NAMESPACE/NAME."""
    namespace, _, name = pod.partition("/")
    return shell.kubectl("exec", name, f"--namespace={namespace}", "--", "rabbitmqctl", "--silent", *arguments)
