"""Runs `eco2 deploy` with the real engine on a stack that drops a queue. A stand-in for the broker gives the counts."""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest

from eco2._base.paths import FOLDER
from eco2._cli.broker_pod import CountedQueue, MessageCount
from eco2._cli.main import main
from eco2._cli.release import deleted_messages
from eco2._cli.stack import Stack
from tests.common.stacks import ROOT
from tests.preview.offline_stack import UP, OfflineStack, offline_stack
from tests.preview.shared_objects import read_messages

pytestmark = pytest.mark.long

PROGRAM = """
queue = eco2.Queue(name={queue!r}, bindings={{"events": ["order.*"]}}, retry_after="5s")
broker = eco2.RabbitMQ.existing("mq", namespace="mq", cluster=PINNED)
events = eco2.Exchange(name="events", type="topic")
eco2.Vhost({component!r}, vhost="shop", broker=broker, exchanges=[events], queues=[queue])
"""
FIRST = PROGRAM.format(queue="invoices", component="shop")
AS_WORKFLOW = ["deploy", "--stack=dev", "--yes", "--allow-data-loss", "--require-empty-queues"]


@pytest.fixture
def stack(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[OfflineStack]:
    with offline_stack(tmp_path, PULUMI_SKIP_CHECKPOINTS="false") as created:
        for name, value in {**created.environment, "PYTHONPATH": f"{ROOT}:{tmp_path}"}.items():
            monkeypatch.setenv(name, value)
        monkeypatch.setenv(FOLDER, str(tmp_path))
        monkeypatch.setattr(Stack, "clusters", MagicMock())
        # A command ends by forbidding its process to start further programs, and these tests share one process.
        monkeypatch.setattr("eco2._cli.main.terminate_all", lambda: None)
        yield created


def answer_with(monkeypatch: pytest.MonkeyPatch, *counts: int) -> None:
    """Gives the queue the next of these numbers of messages each time that it is counted."""
    answers = [[CountedQueue("shop", "invoices", False, MessageCount(count, count, 0))] for count in counts]
    broker = Mock(**{"count_messages.side_effect": answers})
    monkeypatch.setattr(deleted_messages, "find_ready_pod", lambda *_: broker)


def list_objects(stack: OfflineStack, queue: str) -> set[str]:
    return {file.name for file in stack.folder.glob(f"objects/*/*{queue}*")}


@pytest.mark.parametrize("has_succeeded", [True, False])
def test_printed_command_counts_the_messages_and_changes_nothing(
    stack: OfflineStack, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], has_succeeded: bool
) -> None:
    stack.run(UP, FIRST if has_succeeded else f"{FIRST}raise pulumi.RunError('later')", fails=not has_succeeded)
    before = stack.resources()
    refusal = stack.run("up --yes", PROGRAM.format(queue="bills", component="shop"), fails=True)
    [command] = re.findall(r"eco2 (deploy .*)", read_messages(refusal, "warning"))
    answer_with(monkeypatch, 7)

    assert main(shlex.split(command)) != 0

    assert "  invoices: 7 (7 ready)" in capsys.readouterr().out
    assert stack.resources() == before


@pytest.mark.parametrize("component", ["shop", "billing"], ids=["renamed queue", "also a moved exchange"])
def test_queue_is_deleted_only_if_it_is_empty_before_and_after_the_other_changes(
    stack: OfflineStack, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], component: str
) -> None:
    stack.pulumi("config", "set", "eco2:unprotect", "invoices")
    stack.run(UP, FIRST)
    before = list_objects(stack, "invoices")
    renamed = PROGRAM.format(queue="bills", component=component)
    stack.run("preview", renamed)

    answer_with(monkeypatch, 1)
    assert main(AS_WORKFLOW) != 0
    assert "nothing was deployed" in capsys.readouterr().err
    assert (list_objects(stack, "invoices"), list_objects(stack, "bills")) == (before, set())

    answer_with(monkeypatch, 0, 1)
    assert main(AS_WORKFLOW) != 0
    assert "nothing was deleted" in capsys.readouterr().err
    assert list_objects(stack, "invoices") == before
    assert list_objects(stack, "bills")

    answer_with(monkeypatch, 0, 0)
    assert main(AS_WORKFLOW) == 0
    assert not list_objects(stack, "invoices")
    stack.run("preview --expect-no-changes", renamed)
