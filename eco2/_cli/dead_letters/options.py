"""The options that each source of dead letters supports."""

from argparse import Namespace
from collections.abc import Collection
from typing import Any

from eco2._base.errors import CliError

FILTERS = ("queue", "task_id", "reason", "task", "error", "newer_than", "message_id", "routing_key")
_COMMON = ("queue", "reason", "limit", "all", "yes")
ECO2_OPTIONS = (*_COMMON, "task_id", "error", "newer_than")
CELERY_OPTIONS = (*_COMMON, "task_id", "task", "to")
VHOST_OPTIONS = (*_COMMON, "message_id", "routing_key", "newer_than", "to")


def select_options(arguments: Namespace, supported: Collection[str], subject: str) -> dict[str, Any]:
    """Returns the options that the user has passed. Raises ``CliError`` for one that is not supported."""
    values = {name: getattr(arguments, name, None) for name in (*FILTERS, "limit", "to", "all", "yes")}
    given = {name: value for name, value in values.items() if value is not None and value is not False}
    for name in given:
        if name not in supported:
            raise CliError(f"{subject} does not support {format_option(name)}. See `eco2 dead-letters retry --help`.")
    return given


def format_option(name: str) -> str:
    return f"--{name.replace('_', '-')}"
