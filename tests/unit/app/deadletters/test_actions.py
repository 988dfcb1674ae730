"""Tests the dead-letter commands through their command lines."""

import json
import threading
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest
from redis.exceptions import ConnectionError

from app import topology
from app.deadletters.__main__ import ExitCode, parse_arguments, run_command
from app.deadletters.message import DeadLetter
from app.deadletters.selection import SelectionError
from app.state.reopening import ReopenResult
from tests.common.app.dead_letters import DIED_AT, REWARD, FakeBroker, death, reward_letter

ANSWER = topology.ANSWER.queue
DEAD_REWARD = topology.dead_letter_queue(REWARD)
DEAD_ANSWER = topology.dead_letter_queue(ANSWER)


def scan_letter(body: bytes | None = None, **changes: Any) -> DeadLetter:
    task_id = str(uuid4())
    fields = {
        "queue": DEAD_ANSWER,
        "headers": {"task": ANSWER, "x-death": [death(ANSWER)], "root_id": task_id},
        "body": json.dumps([[task_id], {}, {}]).encode() if body is None else body,
    }
    return reward_letter(**fields | changes)


class FakeScans:
    def __init__(self) -> None:
        self.reopening = ReopenResult.REOPENED
        self.reopened: list[str] = []
        self.error: str | None = "model_unavailable"
        self.is_down = False

    def reopen(self, task_id: str) -> ReopenResult:
        if self.is_down:
            raise ConnectionError
        if self.reopening is ReopenResult.REOPENED:
            self.reopened.append(task_id)
        return self.reopening

    def preview_reopen(self, task_id: str) -> ReopenResult:
        return self.reopening

    def error_codes(self, task_ids: list[str]) -> list[str | None]:
        if self.is_down:
            raise ConnectionError
        return [self.error] * len(task_ids)


class CommandLine:
    """Runs commands. ``output`` holds the last command's output lines, and ``stderr`` holds its status messages."""

    def __init__(self, broker: FakeBroker, capsys: pytest.CaptureFixture[str]) -> None:
        self.broker = broker
        self.scans = FakeScans()
        self.stopping = threading.Event()
        self._capsys = capsys
        self.output: list[str] = []
        self.stderr = ""

    def __call__(self, words: str) -> ExitCode:
        browse: Any = self.broker.browse
        scans: Any = self.scans
        try:
            return run_command(parse_arguments(words.split()), browse, scans, self.stopping)
        finally:
            output = self._capsys.readouterr()
            self.output = output.out.splitlines()
            self.stderr = output.err


@pytest.fixture
def command(broker: FakeBroker, capsys: pytest.CaptureFixture[str]) -> CommandLine:
    return CommandLine(broker, capsys)


def test_retry_reopens_failed_scan(command: CommandLine, broker: FakeBroker) -> None:
    letter = scan_letter()
    broker.queues[DEAD_ANSWER] = [letter]
    assert command("retry --all --yes") is ExitCode.DONE
    assert command.output == ["1 dead letters retried, 0 refused"]
    assert command.scans.reopened == [letter.task_id]
    assert not broker.published, "the message was also published directly, so the chain would run twice"
    assert not broker.queues[DEAD_ANSWER]


def test_retry_of_a_scan_needs_no_readable_message(command: CommandLine, broker: FakeBroker) -> None:
    broker.queues[DEAD_ANSWER] = [scan_letter(b"garbage")]
    assert command("retry --all --yes") is ExitCode.DONE


def test_retry_rejects_scan_with_expired_input(command: CommandLine, broker: FakeBroker) -> None:
    letter = scan_letter()
    broker.queues[DEAD_ANSWER] = [letter]
    command.scans.reopening = ReopenResult.EXPIRED
    assert command("retry --all --yes") is ExitCode.REFUSED
    assert "refused: input expired" in command.output[0]
    assert command.output[1] == "0 dead letters retried, 1 refused"
    assert broker.queues[DEAD_ANSWER] == [letter]


def test_retry_of_unfailed_scan_needs_readable_message(command: CommandLine, broker: FakeBroker) -> None:
    poison = scan_letter(b"garbage")
    readable = scan_letter(headers={"task": ANSWER, "x-death": [death(ANSWER)], "id": str(uuid4())})
    broker.queues[DEAD_ANSWER] = [readable, poison]
    command.scans.reopening = ReopenResult.NOT_FAILED
    assert command("retry --all --yes") is ExitCode.REFUSED
    assert command.output[-1] == "1 dead letters retried, 1 refused"
    assert [item.routing_key for item in broker.published] == [ANSWER]
    assert broker.queues[DEAD_ANSWER] == [poison], "the unreadable message was retried"


@pytest.mark.parametrize(
    ("words", "queue", "goes_to"),
    [
        ("retry", DEAD_REWARD, REWARD),
        ("archive", DEAD_REWARD, topology.archive_queue(REWARD)),
        ("restore", topology.archive_queue(REWARD), DEAD_REWARD),
    ],
)
def test_commands_move_dead_letter_to_target_queue(
    words: str, queue: str, goes_to: str, command: CommandLine, broker: FakeBroker
) -> None:
    broker.queues[queue] = [reward_letter(queue=queue)]
    assert command(f"{words} --all --yes") is ExitCode.DONE
    assert [item.routing_key for item in broker.published] == [goes_to]


def test_discard_deletes_only_selected_messages(command: CommandLine, broker: FakeBroker) -> None:
    old = reward_letter()
    young = reward_letter(headers={"x-death": None})
    broker.queues[DEAD_REWARD] = [old, young]
    assert command("discard --older-than 1d --yes") is ExitCode.DONE
    assert command.output == ["1 dead letters discarded, 0 refused"]
    assert broker.queues[DEAD_REWARD] == [young], "a dead letter of unknown age was discarded"


def test_retry_rejects_unknown_queue(command: CommandLine, broker: FakeBroker) -> None:
    stray = reward_letter(queue=topology.UNROUTED_QUEUE, headers={"x-death": None}, routing_key="nothing")
    broker.queues[topology.UNROUTED_QUEUE] = [stray]
    assert command("retry --all --yes") is ExitCode.REFUSED


@pytest.mark.parametrize("words", ["retry", "archive", "discard"])
def test_dry_run_changes_nothing(words: str, command: CommandLine, broker: FakeBroker) -> None:
    letters = [reward_letter() for _ in range(151)]
    broker.queues[DEAD_REWARD] = list(letters)
    broker.queues[DEAD_ANSWER] = [scan_letter()]
    assert command(f"{words} --all") is ExitCode.DONE
    assert (broker.queues[DEAD_REWARD], broker.published, command.scans.reopened) == (letters, [], [])
    assert command.output[-2:] == ["and 132 more", f"would {words} 152 dead letters: nothing is done without --yes"]
    assert len(command.output) == 22, "the listing was not truncated as expected"


def test_limit_applies_across_queues(command: CommandLine, broker: FakeBroker) -> None:
    broker.queues[DEAD_REWARD] = [reward_letter() for _ in range(250)]
    broker.queues[DEAD_ANSWER] = [scan_letter() for _ in range(100)]
    assert command("archive --all --limit 120 --yes") is ExitCode.DONE
    assert len(broker.published) == 120


def test_limit_selects_the_same_letters_in_any_order(command: CommandLine, broker: FakeBroker) -> None:
    letters = [reward_letter() for _ in range(250)]
    broker.queues[DEAD_REWARD] = list(letters)
    command("discard --all --limit 3")
    shown = {row.split()[1] for row in command.output[:-1]}
    broker.queues[DEAD_REWARD].reverse()
    assert command("discard --all --limit 3 --yes") is ExitCode.DONE
    assert {letter.task_id for letter in letters if letter not in broker.queues[DEAD_REWARD]} == shown


def test_selection_spares_later_letters_and_refuses_a_changed_queue(command: CommandLine, broker: FakeBroker) -> None:
    shown = [reward_letter(), reward_letter()]
    later = reward_letter(headers={"x-death": [death(REWARD, time=DIED_AT + timedelta(seconds=1))]})
    broker.queues[DEAD_REWARD] = list(shown)
    command("discard --all")
    discard = f"discard --all --yes --selection {command.stderr.split()[-1]}"
    broker.queues[DEAD_REWARD] = [later, shown[0]]
    with pytest.raises(SelectionError, match="nothing was changed"):
        command(discard)
    broker.queues[DEAD_REWARD].append(shown[1])
    assert command(discard) is ExitCode.DONE
    assert broker.queues[DEAD_REWARD] == [later]


def test_held_letters_are_not_reported_as_none(command: CommandLine, broker: FakeBroker) -> None:
    broker.gaps[DEAD_REWARD] = ["another client is reading it."]
    assert command("list") is ExitCode.REFUSED
    assert command.stderr == "warning: another client is reading it.\n"
    broker.queues[DEAD_REWARD] = [reward_letter()]
    with pytest.raises(SelectionError, match="--limit might select others"):
        command("discard --all --limit 1 --yes")
    assert broker.queues[DEAD_REWARD]


def test_retry_reports_full_queue(command: CommandLine, broker: FakeBroker) -> None:
    broker.queues[DEAD_REWARD] = [reward_letter()]
    broker.full = {REWARD}
    assert command("retry --all --yes") is ExitCode.REFUSED
    assert "queue is full" in command.output[0]


def test_summary_is_printed_after_redis_failure(command: CommandLine, broker: FakeBroker) -> None:
    broker.queues[DEAD_ANSWER] = [scan_letter()]
    command.scans.is_down = True
    with pytest.raises(ConnectionError):
        command("retry --all --yes")
    assert command.output == ["0 dead letters retried, 0 refused"]


def test_empty_selection_sets_exit_code(command: CommandLine) -> None:
    assert command("discard --all --yes") is ExitCode.NOTHING
    assert command("list") is ExitCode.NOTHING


def test_ctrl_c_stops_before_next_page(command: CommandLine, broker: FakeBroker) -> None:
    broker.queues[DEAD_REWARD] = [reward_letter() for _ in range(300)]
    command.stopping.set()
    assert command("archive --all --yes") is ExitCode.REFUSED
    assert not broker.published


@pytest.mark.parametrize(
    ("words", "found"),
    [
        (f"--queue {REWARD}", 1),
        (f"--queue {DEAD_ANSWER}", 1),
        ("--reason rejected", 2),
        ("--reason expired", 0),
        ("--reason rejectd", 0),
        ("--error model_unavailble", 0),
        ("--error model_unavailable", 1),
        ("--newer-than 1s", 0),
        ("--older-than 90s", 2),
        ("--task-id 7c9e6679-7425-40de-944b-e07fc1f90ae7", 0),
    ],
)
def test_filters_select_matching_dead_letters(words: str, found: int, command: CommandLine, broker: FakeBroker) -> None:
    broker.queues[DEAD_REWARD] = [reward_letter()]
    broker.queues[DEAD_ANSWER] = [scan_letter()]
    command(f"list --json {words}")
    assert len(command.output) == found


def test_list_needs_redis_only_for_error_filter(command: CommandLine, broker: FakeBroker) -> None:
    broker.queues[DEAD_ANSWER] = [scan_letter() for _ in range(250)]
    command.scans.is_down = True
    assert command("list --limit 250") is ExitCode.DONE
    assert command.stderr.count("cannot read the scans") == 1, "the Redis error was not reported exactly once"
    with pytest.raises(ConnectionError):
        command("list --error model_unavailable")


def test_list_prints_header_and_truncation_notice(command: CommandLine, broker: FakeBroker) -> None:
    broker.queues[DEAD_ANSWER] = [scan_letter() for _ in range(3)]
    command("list --limit 2")
    assert command.output[0].split() == ["QUEUE", "TASK", "ID", "TASK", "REASON", "AGE", "REPLAYS", "SIZE", "ERROR"]
    assert [line.split()[-1] for line in command.output[1:]] == ["model_unavailable"] * 2
    assert "the first 2" in command.stderr


def test_list_sanitises_terminal_escapes(command: CommandLine, broker: FakeBroker) -> None:
    broker.queues[DEAD_REWARD] = [reward_letter(headers={"task": "\x1b[2J\nscan"})]
    command("list")
    assert "?[2J?scan" in command.output[1]


def test_show_prints_full_message(command: CommandLine, broker: FakeBroker) -> None:
    shown = [reward_letter(), reward_letter(body=b"\xff\x00"), reward_letter(body="텍스트".encode())]
    pages = []
    for letter in shown:
        broker.queues[DEAD_REWARD] = [letter]
        assert command("show") is ExitCode.DONE
        pages.append(json.loads("\n".join(command.output)))
    assert pages[0]["body"][0][0]["user_id"] == "u1"
    assert pages[0]["headers"]["x-death"][0]["time"] == "2026-01-01T12:00:00Z"
    assert [page["body"] for page in pages[1:]] == [{"base64": "/wA="}, "텍스트"]


@pytest.mark.parametrize(("text", "age"), [("90s", 90), ("15m", 900), ("6h", 21600), ("2d", 172800)])
def test_older_than_parses_durations(text: str, age: int) -> None:
    assert parse_arguments(["list", "--older-than", text]).older_than.total_seconds() == age


@pytest.mark.parametrize(
    "words",
    [
        [],
        ["nothing"],
        ["discard"],
        ["retry", "--yes"],
        ["list", "--queue", "nothing"],
        ["list", "--older-than", "soon"],
        ["list", "--limit", "0"],
        ["discard", "--all", "--selection", "3"],
        ["archive", "--all", "--older-than", "²d"],
    ],
    ids=" ".join,
)
def test_invalid_arguments_exit_with_usage_code(words: list[str]) -> None:
    with pytest.raises(SystemExit) as end:
        parse_arguments(words)
    assert end.value.code == ExitCode.USAGE


def test_help_names_the_command_for_a_stack(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        parse_arguments(["--help"])
    assert "eco2 dead-letters" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("option", "warns"),
    [("--reason=rejectd", True), ("--error=timeout", True), ("--reason=-", False), ("--error=cancelled", False)],
)
def test_unknown_filter_value_only_warns(option: str, warns: bool, capsys: pytest.CaptureFixture[str]) -> None:
    parse_arguments(["list", option])
    assert capsys.readouterr().err.startswith("warning: unknown --") is warns
