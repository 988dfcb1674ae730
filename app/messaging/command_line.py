"""Checks which subcommands and options of the ``celery`` command this application supports."""

import logging
import os
from collections.abc import Mapping
from typing import Any

import click
from celery.concurrency.thread import TaskPool
from click.core import ParameterSource

from app.messaging.unsupported import NO_CONTROL, NO_EVENTS, NO_RESULTS, Unsupported

_OPTIONS = {
    "worker": (
        *("queues", "exclude_queues", "concurrency", "loglevel", "hostname", "pool"),
        *("without_gossip", "without_mingle", "without_heartbeat"),
    ),
    "beat": ("loglevel", "schedule"),
}
_COMMANDS = (*_OPTIONS, "call", "report", "shell")
_REASONS = {
    **dict.fromkeys(("inspect", "control", "status"), NO_CONTROL),
    **dict.fromkeys(("events", "flower"), NO_EVENTS),
    "result": NO_RESULTS,
    "purge": "It would lose accepted scans.",
}
_CELERY_VARIABLES = {
    "CELERY_BROKER_URL": "--broker",
    "CELERY_BROKER_READ_URL": "--broker",
    "CELERY_BROKER_WRITE_URL": "--broker",
    "CELERY_RESULT_BACKEND": "--result-backend",
    "CELERY_CONFIG_MODULE": "--config",
    "CELERY_LOADER": "--loader",
}
_SETTINGS = {"concurrency": "worker_concurrency", "loglevel": "log_level", "schedule": "schedule_file"}
"""Maps options to the fields in app/settings.py that they override."""


def drop_defaults(options: Mapping[str, Any]) -> dict[str, Any]:
    """Removes the options that the running ``celery`` command, if any, has filled with its own defaults."""
    context = click.get_current_context(silent=True)
    if context is None:
        return dict(options)
    return {
        name: value
        for name, value in options.items()
        if context.get_parameter_source(name) in (ParameterSource.COMMANDLINE, ParameterSource.ENVIRONMENT)
    }


def options_to_settings(options: Mapping[str, Any]) -> dict[str, Any]:
    settings = {field: options[name] for name, field in _SETTINGS.items() if name in options}
    if isinstance(settings.get("log_level"), int):
        settings["log_level"] = logging.getLevelName(settings["log_level"])
    return settings


def _check_command(context: click.Context, *_: object) -> None:
    for variable, flag in _CELERY_VARIABLES.items():
        if os.environ.get(variable):
            raise Unsupported(f"{flag} and {variable} are not supported. The settings are in app/settings.py.")
    command = str(context.command.name)
    if command not in _COMMANDS:
        reason = _REASONS.get(command, f"Supported commands: {', '.join(_COMMANDS)}.")
        raise Unsupported(f"The command {command} is not supported. {reason}")
    if command in _OPTIONS:
        flags = {str(option.name): max(option.opts, key=len) for option in context.command.params}
        _check_options(command, drop_defaults(context.params), flags)


def _check_options(command: str, options: Mapping[str, Any], flags: Mapping[str, str]) -> None:
    if refused := [flags[name] for name in options if name not in _OPTIONS[command]]:
        taken = ", ".join(flags[name] for name in _OPTIONS[command])
        raise Unsupported(f"The {command} does not support {', '.join(refused)}. It takes {taken}.")
    if options.get("pool", TaskPool) is not TaskPool:
        raise Unsupported("The only pool is threads: tasks share the worker's connections, metrics and heartbeat.")
    if not isinstance(options.get("concurrency", 1), int):
        raise Unsupported("--concurrency takes a number of threads, 1 or more.")


CHECK = click.Option(["--check-support"], hidden=True, callback=_check_command)
"""Celery appends preload options to every subcommand, so this callback sees all other options before the command runs.
"""
