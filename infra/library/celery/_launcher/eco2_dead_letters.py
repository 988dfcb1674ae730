"""The commands that show dead letters and send them again. They need Celery, but do not import the user's app.

``eco2 dead-letters`` runs ``letters`` in a worker's pod. ``dead-letters`` is the command of earlier releases.
"""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from typing import Any

import click
import eco2_settings  # type: ignore[import-not-found]
from celery import Celery

_UNROUTED = "unrouted"
_BROKER_HEADER_PREFIXES = ("x-death", "x-first-death-", "x-last-death-", "x-delivery-count", "x-acquired-count")
"""The prefixes of the headers in which the broker counts deliveries and dead-letterings."""
_LIMIT = click.IntRange(1, 10_000)
_ROW = "{:<16}  {:<36}  {:<14}  {:<20}  {}"


@dataclass(frozen=True)
class _DeadLetter:
    queue: str
    message: Any

    def get_header(self, name: str) -> Any:
        return (self.message.headers or {}).get(name)

    @property
    def summary(self) -> dict[str, str]:
        deaths = self.get_header("x-death")
        facts = {
            "queue": self.queue,
            "task_id": self.get_header("id"),
            "reason": _UNROUTED if self.queue == _UNROUTED else self.get_header("x-last-death-reason"),
            "died_at": deaths and f"{deaths[0]['time']:%Y-%m-%dT%H:%M:%SZ}",
            "task": self.get_header("task"),
        }
        # A message must not be able to send control codes to a terminal.
        return {
            name: "".join(character if character.isprintable() else "?" for character in str(value or "-"))
            for name, value in facts.items()
        }

    @property
    def row(self) -> str:
        return _ROW.format(*self.summary.values())

    @property
    def body(self) -> Any:
        """Only JSON is decoded, because loading a pickle would run its code."""
        body = self.message.body
        with suppress(ValueError):
            return json.loads(body)
        return {"base64": b64encode(body.encode() if isinstance(body, str) else body).decode()}

    def move_message(self, queue: str) -> None:
        """Removes the letter only after the broker has confirmed its copy."""
        message = self.message
        target = eco2_settings.QUEUES[queue]
        headers = {
            key: value for key, value in (message.headers or {}).items() if not key.startswith(_BROKER_HEADER_PREFIXES)
        }
        # A worker would discard a task that has expired.
        message.properties["application_headers"] = {**headers, "expires": None}
        message.properties.pop("expiration", None)
        try:
            message.channel.basic_publish(message, exchange=target["exchange"], routing_key=target["routing_key"])
        except Exception as error:
            raise click.ClickException(
                f"The queue {queue} did not accept the task, so it remains a dead letter: {error!r}"
            ) from None
        message.channel.basic_ack(message.delivery_tag)


def _read_letters(queues: list[str]) -> Iterator[_DeadLetter]:
    """Yields the oldest letters first. Those that are not moved return to their queue when the command ends."""
    connection = Celery().connection_for_write()
    context = click.get_current_context()
    for queue in queues:
        source = f"dlq.{queue}"
        try:
            channel = connection.connect().channel()
            context.call_on_close(channel.close)
            # Count the messages first, so that a retried task that fails again is not read twice.
            for _ in range(channel.queue_declare(source, passive=True).message_count):
                if (message := channel.basic_get(source)) is None:
                    break
                yield _DeadLetter(queue, message)
        except connection.connection_errors + connection.channel_errors as error:
            raise click.ClickException(f"{source} cannot be read: {error}") from None


def _select_letters(queue: str | None, **wanted: str | None) -> Iterator[_DeadLetter]:
    queues = [*eco2_settings.QUEUES, _UNROUTED]
    if queue is not None:
        queues = [_require_known_queue(queue.removeprefix("dlq."), queues)]
    for letter in _read_letters(queues):
        if all(value in (None, letter.summary[name]) for name, value in wanted.items()):
            yield letter


def _require_known_queue(queue: str, queues: list[str]) -> str:
    if queue not in queues:
        raise click.ClickException(f"The app has no queue {queue}; it has {', '.join(queues)}.")
    return queue


def _filter_options(command: Callable[..., None]) -> Callable[..., None]:
    for name in ("--queue", "--task-id", "--task", "--reason"):
        command = click.option(name)(command)
    return command


@click.group()
def letters() -> None:
    """The part of `eco2 dead-letters` that runs in a pod."""


@letters.command("list")
@_filter_options
@click.option("--limit", type=_LIMIT, default=100)
def _list(limit: int, **filters: Any) -> None:
    count = 0
    for count, letter in enumerate(islice(_select_letters(**filters), limit), start=1):
        if count == 1:
            click.echo(_ROW.format("QUEUE", "TASK ID", "REASON", "DIED AT", "TASK"))
        click.echo(letter.row)
    if count == limit:
        click.echo(f"These are the first {limit}. Use --limit to see more.", err=True)
    _exit_if_none(count)


@letters.command("show")
@_filter_options
@click.option("--limit", type=_LIMIT, default=1)
def _show(limit: int, **filters: Any) -> None:
    count = 0
    for letter in islice(_select_letters(**filters), limit):
        count += 1
        parts = {"headers": letter.message.headers, "body": letter.body}
        click.echo(json.dumps({**letter.summary, **parts}, indent=2, default=str))
    _exit_if_none(count)


@letters.command("retry")
@_filter_options
@click.option("--limit", type=_LIMIT)
@click.option("--to")
@click.option("--all", "everything", is_flag=True)
@click.option("--yes", is_flag=True)
def _retry(limit: int | None, to: str | None, everything: bool, yes: bool, **filters: Any) -> None:
    if not everything and not any(filters.values()):
        raise click.UsageError("Choose dead letters with a filter such as --task-id, or with --all.")
    if to is not None:
        _require_known_queue(to, list(eco2_settings.QUEUES))
    moved = left = 0
    for letter in islice(_select_letters(**filters), limit):
        target = to or letter.queue
        if target == _UNROUTED:
            left += 1
            click.echo(f"{letter.row}  stays: choose its queue with --to")
            continue
        if yes:
            letter.move_message(target)
        moved += 1
        click.echo(f"{letter.row}  -> {target}")
    _exit_if_none(moved + left)
    click.echo(f"Sent again: {moved}." if yes else f"Would send again: {moved}. Add --yes to do it.")
    if left:
        click.get_current_context().exit(2)


def _exit_if_none(count: int) -> None:
    """Exits with code 1 and no message if nothing matched, as Eco²'s own command does."""
    if not count:
        click.get_current_context().exit(1)


@click.command("dead-letters")
@click.argument("queue")
@click.option("--send-to", metavar="QUEUE", help="Move the tasks to this queue, where they run again.")
@click.option("--limit", type=_LIMIT, default=100, show_default=True, help="The maximum number of tasks.")
def dead_letters(queue: str, send_to: str | None, limit: int) -> None:
    """List the oldest dead letters of QUEUE, one per line: id, task and reason."""
    if send_to is not None:
        _require_known_queue(send_to, list(eco2_settings.QUEUES))
    for letter in islice(_read_letters([queue]), limit):
        click.echo("{task_id} {task} {reason}".format(**letter.summary))
        if send_to is not None:
            letter.move_message(send_to)


COMMANDS = {command.name: command for command in (letters, dead_letters)}
