"""Prod's stateful resources are protected from a command that was meant for another stack."""

import pytest

from lab.clients.brokers import BROKER
from lab.clients.shell import Shell
from tests.cluster.clients import Stack

pytestmark = pytest.mark.prod

HOLD_DATA = "namespaces,persistentvolumeclaims,queues.rabbitmq.com"

SERVERS = (
    ("rabbitmqclusters", BROKER, "rabbitmq"),
    ("statefulsets", "redis", "redis"),
    ("statefulsets", "postgres", "postgres"),
)


@pytest.mark.long
def test_destroy_is_blocked_for_stateful_resources(stack: Stack, shell: Shell) -> None:
    """This runs late, because it may delete stateless pods, which `pulumi up` then restores."""
    before = shell.kubectl("get", HOLD_DATA, "--all-namespaces", "--output=name")

    result = stack.pulumi("destroy", "--yes", "--skip-preview", check=False)

    assert result.returncode != 0
    assert "protected" in result.stdout + result.stderr
    assert shell.kubectl("get", HOLD_DATA, "--all-namespaces", "--output=name") == before
    for kind, name, namespace in SERVERS:
        server = shell.get(kind, name, namespace=namespace)
        assert "deletionTimestamp" not in server["metadata"], f"{name} is being deleted"
