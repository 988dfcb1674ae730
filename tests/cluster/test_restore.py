"""Brokers that are deleted by accident are restored with their messages."""

from base64 import b64decode

import pytest

from app import topology
from lab.clients.brokers import BROKER
from lab.clients.shell import Shell
from tests.cluster.brokers import connect_broker
from tests.cluster.docs_reader import DocsReader
from tests.cluster.outages import Lab

MESSAGES = {f"message-{position}" for position in range(50)}
QUEUE = topology.ARCHIVES[0].name
"""A queue without consumers."""


@pytest.mark.long
def test_deleted_brokers_are_restored_with_messages(docs_reader: DocsReader, shell: Shell, lab: Lab) -> None:
    lab.broker.purge(QUEUE)
    for message in MESSAGES:
        lab.broker.publish(topology.DLX.name, QUEUE, message)
    docs_reader("python -m eco2.infra.restore save eco2-secrets.json")
    saved = docs_reader.folder / "eco2-secrets.json"
    assert saved.stat().st_mode & 0o077 == 0, "the file with the cookie is readable by other users"

    shell.kubectl("delete", "rabbitmqcluster", BROKER, "--namespace=rabbitmq")
    docs_reader("python -m eco2.infra.restore bind eco2-secrets.json")
    docs_reader("pulumi up --refresh")

    with connect_broker(shell) as back:
        assert {b64decode(message["payload"]).decode() for message in back.messages(QUEUE)} == MESSAGES
        back.purge(QUEUE)
        Lab(shell, lab.scans, back).wait_until_healthy()
