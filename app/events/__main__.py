"""The command line of the event store: ``python -m app.events --help``."""

import argparse
import json
import sys
import time
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import Any, TextIO

from sqlalchemy import Connection, Engine, func, select
from sqlalchemy.exc import SQLAlchemyError

from app.db.database import create_database
from app.db.tables import events
from app.events import FORMS, Event
from app.events.my import update_projection
from app.events.saving import restore_ownerships
from app.events.store import PIECE, read_event_batch, resend_events
from app.settings import PostgresSettings

Project = Callable[[Connection, Sequence[Event]], int]

CONSUMERS: dict[str, Project] = {"my": update_projection, "ownerships": restore_ownerships, "kafka": resend_events}

_PROGRESS_SECONDS = 5.0


def main(arguments: Sequence[str] | None = None) -> int:
    """Returns 0 on success and 1 on complete or partial failure. argparse exits with 2 on a usage error."""
    args = build_parser().parse_args(arguments)
    if args.action == "schema":
        print(json.dumps(build_event_schema(args.type), indent=2))  # noqa: T201
        return 0
    database = create_database(PostgresSettings(), connections=1)
    try:
        return replay_events(database, args.since, CONSUMERS[args.consumer])
    except SQLAlchemyError as error:
        reason = getattr(error, "orig", None) or type(error).__name__
        _print_line(sys.stderr, f"the replay failed with a database error: {reason}; run the command again")
        return 1


def build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m app.events", description="Replays events and prints their schemas."
    )
    actions = parser.add_subparsers(dest="action", required=True, metavar="ACTION")
    replayed = actions.add_parser(
        "replay",
        help="resend stored events to a consumer",
        description="Resends stored events to a consumer. Data that is already correct does not change, so you "
        "can run this at any time and repeat it after an interruption.",
    )
    replayed.add_argument(
        "--from",
        dest="since",
        type=_parse_time,
        required=True,
        metavar="TIME",
        help="replay events from this time on (UTC by default), such as 2026-01-31 or 2026-01-31T09:00+09:00",
    )
    replayed.add_argument(
        "--consumer",
        choices=CONSUMERS,
        required=True,
        help="my: the data behind GET /me; ownerships: the table character_ownerships; kafka: the topics",
    )
    described = actions.add_parser("schema", help="print the JSON Schema of an event type")
    described.add_argument("type", choices=FORMS)
    return parser


def _parse_time(text: str) -> datetime:
    try:
        parsed = datetime.fromisoformat(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not an ISO 8601 time, such as 2026-01-31") from None
    return parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC)


def replay_events(database: Engine, since: datetime, consume: Project) -> int:
    """Passes all events from ``since`` on to the consumer, in store order. Returns 1 if any event is unreadable."""
    read = changed = unreadable = 0
    with database.connect() as connection:
        first, last = connection.execute(select(func.min(events.c.position), func.max(events.c.position))).one()
    reported_at = time.monotonic()
    # Events written after this point reach the consumer in the normal way.
    for position in range(first or 0, (last or -1) + 1, PIECE):
        with database.begin() as connection:
            readable, left_out = read_event_batch(connection, position, events.c.time >= since)
            changed += consume(connection, readable)
        read += len(readable) + left_out
        unreadable += left_out
        if time.monotonic() > reported_at + _PROGRESS_SECONDS:
            reported_at = time.monotonic()
            percent = (position - first) * 100 // (last - first + 1)
            _print_line(sys.stderr, f"{percent} %: {read:,} events, {changed:,} rows changed")
    _print_line(sys.stdout, f"done: {read:,} events, {changed:,} rows changed")
    if unreadable:
        _print_line(sys.stdout, f"events skipped because this release does not know their types: {unreadable:,}")
    return 1 if unreadable else 0


def build_event_schema(name: str) -> Any:
    """Returns the JSON Schema of an event type. It omits titles and descriptions, which may change."""
    return _strip_descriptions(FORMS[name].model_json_schema())


def _strip_descriptions(part: Any) -> Any:
    if isinstance(part, dict):
        return {
            name: _strip_descriptions(value) for name, value in part.items() if name not in ("title", "description")
        }
    return [_strip_descriptions(value) for value in part] if isinstance(part, list) else part


def _print_line(stream: TextIO, line: str) -> None:
    stream.write(f"{line}\n")


if __name__ == "__main__":
    sys.exit(main())
