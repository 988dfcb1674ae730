"""Lists, shows, retries, discards, archives and restores dead letters."""

import argparse
import logging
import re
import signal
import sys
import threading
from base64 import b64encode
from collections.abc import Iterable, Sequence
from contextlib import closing
from datetime import datetime, timedelta
from enum import IntEnum
from operator import attrgetter
from typing import Any, NoReturn

from redis.exceptions import RedisError

from app.deadletters.actions import ACTIONS, Action, Page, Search, queues_to_search
from app.deadletters.broker import BrokerUnavailable, Browse, NoSuchQueue, NotAllowed, connect_to_broker
from app.deadletters.message import DeadLetter
from app.deadletters.printing import format_json
from app.deadletters.selection import (
    REASONS,
    Selection,
    SelectionError,
    choose_for_listing,
    describe_dry_run,
    parse_age,
)
from app.settings import Settings
from app.state.connection import connect_redis
from app.state.record import Reason
from app.state.reopening import ReopeningStore

_EPILOG = """\
For a stack, use `eco2 dead-letters`, which runs this command in a pod. After `make run`:
  python3 -m eco2 compose exec reward-worker python -m app.deadletters list

Commands that move or delete messages do a dry run unless you pass --yes. Interrupting a command loses nothing,
because a message leaves its queue only after the broker has confirmed the copy.
Exit codes: 0 success, 1 no message matched, 2 refused or failed, 64 usage error.
"""

_FILTERS = ("queue", "task_id", "reason", "error", "older_than", "newer_than")
_PLANS_SHOWN = 20
_COLUMNS = (("QUEUE", 32), ("TASK ID", 36), ("TASK", 18), ("REASON", 14), ("AGE", 7), ("REPLAYS", 7), ("SIZE", 9))
_HEADING = "  ".join((*(name.ljust(width) for name, width in _COLUMNS), "ERROR"))


class ExitCode(IntEnum):
    """The exit codes of the command."""

    DONE = 0
    NOTHING = 1
    """No message matched."""
    REFUSED = 2
    """Some messages were not moved, or the command did not finish."""
    USAGE = 64


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        self.print_usage(sys.stderr)
        self.exit(ExitCode.USAGE, f"{self.prog}: {message}\n")


def _parse_count(text: str) -> int:
    if not re.fullmatch("0*[1-9][0-9]*", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive integer")
    return int(text)


def _build_parser() -> argparse.ArgumentParser:
    filters = _Parser(add_help=False)
    filters.add_argument("--queue", metavar="NAME", help="only this work queue, dead-letter queue or archive")
    filters.add_argument(
        "--task-id", metavar="ID", help="only messages of this scan; the short ID from the logs works too"
    )
    filters.add_argument("--reason", help=f"only messages with this reason: {', '.join(REASONS)}")
    filters.add_argument("--error", metavar="CODE", help="only scans with this error.code")
    filters.add_argument("--older-than", metavar="AGE", type=parse_age, help="minimum age, such as 90s, 15m, 6h or 2d")
    filters.add_argument("--newer-than", metavar="AGE", type=parse_age, help="maximum age")
    archived = _Parser(add_help=False)
    archived.add_argument("--archived", action="store_true", help="use the archives instead of the dead-letter queues")

    layout: Any = argparse.RawDescriptionHelpFormatter
    parser = _Parser(prog="python -m app.deadletters", description=__doc__, epilog=_EPILOG, formatter_class=layout)
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND", parser_class=_Parser)
    listing = commands.add_parser("list", parents=[filters, archived], help="print one line per message")
    listing.add_argument(
        "--limit", type=_parse_count, default=100, help="maximum number of messages (default: %(default)s)"
    )
    listing.add_argument("--json", action="store_true", help="print one JSON object per line")
    show_parser = commands.add_parser(
        "show", parents=[filters, archived], help="print headers, history and body as JSON"
    )
    show_parser.add_argument(
        "--limit", type=_parse_count, default=1, help="maximum number of messages (default: %(default)s)"
    )
    for name, action in ACTIONS.items():
        parents = [filters, archived] if name == "discard" else [filters]
        action_parser = commands.add_parser(name, parents=parents, help=action.purpose, description=action.purpose)
        action_parser.set_defaults(archived=name == "restore")
        action_parser.add_argument("--all", action="store_true", help="select all messages; required without a filter")
        action_parser.add_argument("--limit", type=_parse_count, help="only this many of the oldest messages")
        action_parser.add_argument(
            "--selection",
            metavar="CODE",
            type=Selection.parse,
            help="only the messages of the dry run that printed this",
        )
        action_parser.add_argument("--yes", action="store_true", help="make the changes instead of a dry run")
    return parser


def parse_arguments(argv: Sequence[str]) -> argparse.Namespace:
    """Parses the arguments, and exits on a usage error."""
    parser = _build_parser()
    args = parser.parse_args(argv)
    try:
        queues_to_search(args)
    except ValueError as error:
        parser.error(str(error))
    if args.command in ACTIONS and not args.all and all(getattr(args, name) is None for name in _FILTERS):
        parser.error(f"{args.command} needs a filter or --all")
    for option, value, known in (("--reason", args.reason, REASONS), ("--error", args.error, tuple(Reason))):
        if value not in (None, "-", "?", *known):
            sys.stderr.write(f"warning: unknown {option} {value!r}. Known values: {', '.join(known)}.\n")
    return args


def main() -> ExitCode:
    """Runs one command and returns its exit code."""
    args = parse_arguments(sys.argv[1:])
    settings = Settings()
    # py-amqp would log every message that arrives while a browser's channel is closing.
    logging.getLogger("amqp").setLevel(logging.ERROR)
    scans = ReopeningStore(connect_redis(settings, connections=1), ttl_seconds=settings.state_ttl_seconds)
    stopping = _stop_event_on_signal()
    try:
        with connect_to_broker(settings) as browse:
            return run_command(args, browse, scans, stopping)
    except (BrokerUnavailable, NoSuchQueue, NotAllowed, RedisError, SelectionError) as error:
        sys.stderr.write(f"failed: {error}\n")
        return ExitCode.REFUSED


def _stop_event_on_signal() -> threading.Event:
    """Returns an event that SIGTERM or the first Ctrl-C sets. A second Ctrl-C exits immediately."""
    stopping = threading.Event()

    def request_stop(*_: object) -> None:
        stopping.set()
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        sys.stderr.write("stopping after the current page\n")

    signal.signal(signal.SIGINT, request_stop)
    signal.signal(signal.SIGTERM, request_stop)
    return stopping


def run_command(args: argparse.Namespace, browse: Browse, scans: ReopeningStore, stopping: threading.Event) -> ExitCode:
    """Runs a command. If ``stopping`` is set, the command ends after the current page."""
    search = Search(args, browse, scans, stopping)
    try:
        done, refused = _run_search(args, search, scans)
    finally:
        sys.stderr.writelines(f"warning: {gap}\n" for gap in search.gaps)
    if refused or stopping.is_set() or (search.gaps and (args.command in ACTIONS or not done)):
        return ExitCode.REFUSED
    return ExitCode.DONE if done else ExitCode.NOTHING


def _run_search(args: argparse.Namespace, search: Search, scans: ReopeningStore) -> tuple[int, int]:
    """Returns the numbers of processed and refused messages."""
    with closing(search.read_oldest() if args.command in ACTIONS else search.read()) as pages:
        if args.command in ACTIONS and args.yes:
            return _run_action(ACTIONS[args.command], pages, scans)
        letters: Iterable[DeadLetter] = (letter for _, page in pages for letter in page)
        if args.command not in ACTIONS:
            letters, notice = choose_for_listing(letters, attrgetter("key"), args.limit, search.is_rest_large)
            if notice:
                sys.stderr.write(f"{notice}\n")
        return _print_messages(args, letters, scans), 0


def _run_action(action: Action, pages: Iterable[Page], scans: ReopeningStore) -> tuple[int, int]:
    """Returns the numbers of processed and refused messages. Prints them even if an error interrupts the action."""
    done = refused = 0
    try:
        for page in pages:
            for letter, refusal in action.execute(page, scans):
                done += refusal is None
                refused += refusal is not None
                if refusal:
                    _print_line(f"{_format_row(letter)}  → refused: {refusal}")
    finally:
        _print_line(f"{done} dead letters {action.past_participle}, {refused} refused")
    return done, refused


def _print_messages(args: argparse.Namespace, letters: Iterable[DeadLetter], scans: ReopeningStore) -> int:
    """Prints the messages, or the dry-run plan for the first few. Returns the number of messages."""
    count = 0
    keys = []
    for count, letter in enumerate(letters, start=1):
        keys.append(letter.key)
        if args.command == "show":
            _print_line(_format_details(letter))
        elif args.command == "list" and args.json:
            _print_line(format_json(_summary_fields(letter)))
        elif args.command == "list":
            _print_line(_format_row(letter) if count > 1 else f"{_HEADING}\n{_format_row(letter)}")
        elif count <= _PLANS_SHOWN:
            _print_line(f"{_format_row(letter)}  → {ACTIONS[args.command].plan(letter, scans)}")
    if args.command == "list" and count == args.limit:
        sys.stderr.write(f"showing the first {count}; use --limit to see more\n")
    if args.command in ACTIONS:
        if count > _PLANS_SHOWN:
            _print_line(f"and {count - _PLANS_SHOWN} more")
        if keys and not args.selection:
            sys.stderr.write(f"{describe_dry_run(keys)}\n")
        _print_line(f"would {args.command} {count} dead letters: nothing is done without --yes")
    return count


def _summary_fields(letter: DeadLetter) -> dict[str, Any]:
    """Returns the fields of a table row, for JSON output."""
    return {
        "shelf": letter.queue,
        "queue": letter.work_queue,
        "task_id": letter.task_id,
        "task": letter.task,
        "reason": letter.reason,
        "error": letter.scan_error,
        "died_at": letter.died_at.isoformat() if letter.died_at else None,
        "age_seconds": int(letter.age.total_seconds()) if letter.age else None,
        "replays": letter.replays,
        "bytes": len(letter.body),
    }


def _format_details(letter: DeadLetter) -> str:
    """Formats the summary, properties, headers and body as JSON. The body is decoded if possible."""
    body = letter.document
    if body is None:
        try:
            body = letter.body.decode()
        except UnicodeDecodeError:
            body = {"base64": b64encode(letter.body).decode()}
    parts = {"properties": letter.properties, "headers": letter.headers, "body": body}
    document = _summary_fields(letter) | {"routing_key": letter.routing_key} | parts
    return format_json(document, indent=2, default=_json_default)


def _json_default(value: Any) -> str:
    return f"{value.isoformat()}Z" if isinstance(value, datetime) else str(value)


def _format_row(letter: DeadLetter) -> str:
    """Formats one table row. The column widths are fixed, so rows can be printed as they arrive."""
    age = _format_age(letter.age)
    size = len(letter.body)
    cells = (letter.queue, letter.task_id, letter.task, letter.reason, age, letter.replays, size)
    columns = [_format_cell(cell, width) for cell, (_, width) in zip(cells, _COLUMNS, strict=True)]
    return "  ".join((*columns, _replace_control_characters(letter.scan_error)))


def _format_age(age: timedelta | None) -> str | None:
    if age is None:
        return None
    seconds = max(0, int(age.total_seconds()))
    for unit, length in (("d", 86400), ("h", 3600), ("m", 60)):
        if seconds >= 2 * length:
            return f"{seconds // length}{unit}"
    return f"{seconds}s"


def _format_cell(value: Any, width: int) -> str:
    text = _replace_control_characters(value)
    return (text if len(text) <= width else f"{text[: width - 1]}…").ljust(width)


def _replace_control_characters(value: Any) -> str:
    """Replaces control characters, so that untrusted message content cannot control the terminal."""
    return "-" if value is None else "".join(character if character.isprintable() else "?" for character in str(value))


def _print_line(line: str) -> None:
    sys.stdout.write(f"{line}\n")


if __name__ == "__main__":
    sys.exit(main())
