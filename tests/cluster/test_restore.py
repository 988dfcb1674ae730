"""Brokers that are deleted by accident are restored with their messages."""

from base64 import b64decode

import pytest

from app import topology
from lab.clients.health import BROKER
from lab.clients.shell import Shell
from tests.cluster.brokers import broker_of
from tests.cluster.outages import Lab
from tests.cluster.reader import Reader

MESSAGES = {f"message-{position}" for position in range(50)}
QUEUE = topology.ARCHIVES[0].name
"""A queue without consumers."""


@pytest.mark.long
def test_brokers_that_were_deleted_come_back_with_their_messages(reader: Reader, shell: Shell, lab: Lab) -> None:
    lab.broker.purge(QUEUE)
    for message in MESSAGES:
        lab.broker.publish(topology.DLX.name, QUEUE, message)
    reader("python -m infra.restore save eco2-secrets.json")
    saved = reader.folder / "eco2-secrets.json"
    assert saved.stat().st_mode & 0o077 == 0, "others on the machine could read the cookie"

    shell.kubectl("delete", "rabbitmqcluster", BROKER, "--namespace=rabbitmq")
    reader("python -m infra.restore bind eco2-secrets.json")
    reader("pulumi up --refresh")

    with broker_of(shell) as back:
        assert {b64decode(message["payload"]).decode() for message in back.messages(QUEUE)} == MESSAGES
        back.purge(QUEUE)
        Lab(shell, lab.scans, back).wait_until_well()
