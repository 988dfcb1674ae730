"""Changes the catalogue and notifies the Character pods: ``python -m app.character.catalogue --help``.

A change is committed before it is published. If publishing fails, the pods still load it within a minute.
"""

import argparse
import json
import logging
import re
import sys
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from sqlalchemy import Engine
from sqlalchemy.exc import SQLAlchemyError

from app import topology
from app.character.catalogue import store
from app.character.catalogue.snapshot import Row
from app.character.catalogue.sync import RELOAD, build_change_message
from app.db.database import create_database
from app.messaging.broker import broker_connection, open_connection, publish_json
from app.messaging.confirms import FAILURES
from app.rules import RECYCLABLE_MIDDLE_CATEGORIES
from app.settings import CharacterSettings

_PUBLISH_SECONDS = 30
_RETRY_SECONDS = 1.0
_VALUES = ("name", "match_label", "type_label", "dialog")
"""The columns that can be set. The parsed arguments have the same names."""


class NotPublished(Exception):
    """The broker did not confirm a message in time."""


def main(arguments: Sequence[str] | None = None) -> int:
    """Returns 0 on success and 1 on a refusal or partial failure. argparse exits with 2 on a usage error."""
    args = _build_parser().parse_args(arguments)
    settings = CharacterSettings()
    logging.basicConfig(level=logging.ERROR)
    database = create_database(settings, connections=1)
    try:
        _print_result(run_action(args, database, partial(_publish_change, settings)), as_json=args.json)
    except (store.ChangeRefused, NotPublished) as error:
        return _report_failure(str(error))
    except SQLAlchemyError as error:
        return _report_failure(f"the database request failed: {getattr(error, 'orig', None) or error}")
    return 0


def run_action(
    args: argparse.Namespace, database: Engine, publish: Callable[[dict[str, Any]], None]
) -> list[Row] | str:
    """Runs the action and returns its output. Raises ChangeRefused, NotPublished or SQLAlchemy's errors."""
    values = {name: value for name, value in vars(args).items() if name in _VALUES}
    match args.action:
        case "list":
            return [row for row in store.load_characters(database) if args.all or not row.deleted]
        case "reload":
            publish(RELOAD)
            return "asked every Character pod to reload the catalogue"
        case "add":
            row = store.write_character(database, args.code, values, is_new=True)
        case "change":
            if not values:
                raise store.ChangeRefused("nothing to change: name at least one of --name, --type, --dialog, --matches")
            row = store.write_character(database, args.code, values)
        case _:
            row = store.write_character(database, args.code, {"deleted": True})
    try:
        publish(build_change_message(row))
    except NotPublished as error:
        raise NotPublished(
            f"{row.code} is committed as version {row.version}, but the pods were not notified: {error}. "
            "They will load it within a minute, or you can run reload."
        ) from error
    return [row]


def _publish_change(settings: CharacterSettings, message: dict[str, Any]) -> None:
    deadline = time.monotonic() + _PUBLISH_SECONDS
    while True:
        try:
            with open_connection(broker_connection(settings)) as connection:
                publish_json(connection, topology.CHARACTER_CACHE.name, message)
            return
        except FAILURES as error:
            if time.monotonic() > deadline:
                raise NotPublished(f"the broker has not confirmed it in {_PUBLISH_SECONDS} s ({error!r})") from error
        time.sleep(_RETRY_SECONDS)


def _build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m app.character.catalogue", description="Shows and changes the catalogue of characters."
    )
    common = argparse.ArgumentParser(add_help=False)
    common.add_argument("--json", action="store_true", help="print JSON instead of a table")
    actions = parser.add_subparsers(dest="action", required=True, metavar="ACTION")

    shown = actions.add_parser("list", parents=[common], help="list the characters in the database")
    shown.add_argument("--all", action="store_true", help="include removed characters")
    added = actions.add_parser("add", parents=[common], help="add a character, or restore a removed one")
    _add_character_arguments(added, is_new=True)
    changed = actions.add_parser(
        # Options that are not given stay unchanged.
        "change",
        parents=[common],
        argument_default=argparse.SUPPRESS,
        help="change a character",
    )
    _add_character_arguments(changed, is_new=False)
    removed = actions.add_parser("remove", parents=[common], help="stop granting a character; its owners keep it")
    removed.add_argument("code", type=_parse_code)
    actions.add_parser("reload", parents=[common], help="make every Character pod reload the catalogue")
    return parser


def _add_character_arguments(parser: argparse.ArgumentParser, *, is_new: bool) -> None:
    parser.add_argument("code", type=_parse_code, help="lower-case letters, digits and hyphens, for example char-paper")
    label = partial(_parse_text, 50)
    dialog = partial(_parse_text, 300)
    parser.add_argument("--name", type=label, required=is_new, help="the name that users see")
    kind = "the type that users see"
    parser.add_argument("--type", dest="type_label", metavar="TYPE", type=label, required=is_new, help=kind)
    parser.add_argument("--dialog", type=dialog, required=is_new, help="the line that the character says")
    matching = parser.add_mutually_exclusive_group()
    matching.add_argument(
        "--matches",
        dest="match_label",
        choices=RECYCLABLE_MIDDLE_CATEGORIES,
        metavar="CATEGORY",
        help=f"the middle category that earns it: {', '.join(RECYCLABLE_MIDDLE_CATEGORIES)}",
    )
    if not is_new:
        nothing = "do not grant it for any category"
        matching.add_argument("--matches-nothing", dest="match_label", action="store_const", const=None, help=nothing)


def _parse_code(text: str) -> str:
    if not re.fullmatch(r"[a-z0-9][a-z0-9-]{0,63}", text):
        raise argparse.ArgumentTypeError("a code is 1 to 64 lower-case letters, digits and hyphens")
    return text


def _parse_text(characters: int, text: str) -> str:
    if not text.strip() or len(text) > characters or not text.isprintable():
        raise argparse.ArgumentTypeError(f"1 to {characters} printable characters are allowed")
    return text.strip()


def _print_result(result: list[Row] | str, *, as_json: bool) -> None:
    if as_json:
        document = {"done": result} if isinstance(result, str) else [row.model_dump() for row in result]
        result = json.dumps(document, ensure_ascii=False)
    sys.stdout.write((result if isinstance(result, str) else _format_table(result)) + "\n")


def _format_table(rows: list[Row]) -> str:
    lines = [("code", "name", "matches", "type", "version", "dialog")]
    for row in rows:
        version = f"{row.version} removed" if row.deleted else str(row.version)
        lines.append((row.code, row.name, row.match_label or "-", row.type_label, version, row.dialog))
    widths = [max(map(_display_width, column)) for column in zip(*lines, strict=True)]
    padded = (
        [text + " " * (width - _display_width(text)) for text, width in zip(line, widths, strict=True)]
        for line in lines
    )
    return "\n".join("  ".join(cells).rstrip() for cells in padded)


def _display_width(text: str) -> int:
    """Returns the width on a terminal, where Hangul takes two columns."""
    return sum(2 if "\u1100" <= letter <= "\uffdc" else 1 for letter in text)


def _report_failure(reason: str) -> int:
    sys.stderr.write(f"{reason}\n")
    return 1


if __name__ == "__main__":
    sys.exit(main())
