"""Pulumi rejects a RabbitMQ version that is incompatible with the brokers' data, before it changes the brokers."""

from pathlib import Path

import pytest

from lab.builder.images import get_selected_series
from lab.clients.shell import Shell
from tests.cluster.clients import Stack

CLUSTER = ("rabbitmqclusters", "eco2-rabbitmq")


@pytest.mark.long
@pytest.mark.parametrize("command", [("preview",), ("up", "--yes", "--skip-preview")], ids=["preview", "up"])
def test_broker_downgrade_is_rejected(command: tuple[str, ...], stack: Stack, shell: Shell, tmp_path: Path) -> None:
    before = shell.get(*CLUSTER, namespace="rabbitmq")["spec"]
    older = stack.with_settings(tmp_path / "older.yaml", rabbitmqImage=f"localhost/rabbitmq:4.1.1@sha256:{'0' * 64}")
    result = older.pulumi(*command, check=False)
    assert result.returncode != 0
    assert f"RabbitMQ cannot go back from {get_selected_series()} to 4.1" in result.stdout + result.stderr
    assert shell.get(*CLUSTER, namespace="rabbitmq")["spec"] == before
