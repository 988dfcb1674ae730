"""The options that each source of dead letters supports."""

from argparse import ArgumentTypeError, Namespace
from collections.abc import Collection
from datetime import timedelta
from typing import Any

from app.deadletters import selection as selecting
from eco2._base.console import say_to_stderr
from eco2._base.errors import CliError

_ARCHIVE_ACTIONS = ("archive", "restore")
"""A source supports these if it supports ``--archived``."""
CHANGING_ACTIONS = ("retry", "discard", *_ARCHIVE_ACTIONS)
FILTERS = ("queue", "task_id", "reason", "task", "error", "newer_than", "message_id", "routing_key")
_COMMON = ("queue", "reason", "limit", "all", "yes", "selection")
ECO2_OPTIONS = (*_COMMON, "task_id", "error", "newer_than", "archived")
CELERY_OPTIONS = (*_COMMON, "task_id", "task", "to")
VHOST_OPTIONS = (*_COMMON, "message_id", "routing_key", "newer_than", "to")
_NO_REASON = ("-", "?")
"""What the apps print for an unknown reason."""
INCOMPLETE = 2
"""The exit code if some dead letters could not be read or sent."""


class InapplicableOption(CliError):
    """An app or a vhost lacks the action, an option, or the queue that an option names."""


def check_options(arguments: Namespace) -> None:
    """Raises ``CliError`` for options that are wrong for every source."""
    if arguments.action in CHANGING_ACTIONS:
        if not arguments.all and not any(getattr(arguments, name) for name in FILTERS):
            raise CliError(
                f"Choose the dead letters to {arguments.action} with a filter such as --queue, or with --all."
            )
        parse_selection(arguments)


def warn_about_unknown_reason(arguments: Namespace) -> None:
    if arguments.reason not in (None, *selecting.REASONS, *_NO_REASON):
        say_to_stderr(f"warning: unknown --reason {arguments.reason!r}. Known values: {', '.join(selecting.REASONS)}.")


def parse_selection(arguments: Namespace) -> selecting.Selection | None:
    """Raises ``CliError``."""
    try:
        return None if arguments.selection is None else selecting.Selection.parse(arguments.selection)
    except ValueError as error:
        raise CliError(str(error)) from None


def parse_max_age(arguments: Namespace) -> timedelta | None:
    """Raises ``CliError``."""
    try:
        return None if arguments.newer_than is None else selecting.parse_age(arguments.newer_than)
    except ArgumentTypeError as error:
        raise CliError(f"--newer-than {error}.") from None


def select_options(arguments: Namespace, supported: Collection[str], subject: str) -> dict[str, Any]:
    """Returns the options that the user has passed. Raises ``InapplicableOption``."""
    if arguments.action in _ARCHIVE_ACTIONS and "archived" not in supported:
        raise InapplicableOption(f"{subject} has no archive, so it does not support {arguments.action}.")
    names = (*FILTERS, "limit", "to", "archived", "all", "yes", "selection")
    values = {name: getattr(arguments, name, None) for name in names}
    given = {name: value for name, value in values.items() if value is not None and value is not False}
    for name in given:
        if name not in supported:
            raise InapplicableOption(
                f"{subject} does not support {format_option(name)}. See `eco2 dead-letters {arguments.action} --help`."
            )
    return given


def format_option(name: str) -> str:
    return f"--{name.replace('_', '-')}"
