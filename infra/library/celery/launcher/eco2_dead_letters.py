"""The commands that show, retry and discard dead letters. They need Celery, but do not import the user's app.

``eco2 dead-letters`` runs ``letters`` in a worker's pod.
"""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime, timezone
from operator import itemgetter
from typing import Any

import click
import eco2_call_limits  # type: ignore[import-not-found]
import eco2_printing  # type: ignore[import-not-found]
import eco2_reading  # type: ignore[import-not-found]
import eco2_selection  # type: ignore[import-not-found]
import eco2_settings  # type: ignore[import-not-found]
from celery import Celery

_UNROUTED = "unrouted"
_BROKER_HEADER_PREFIXES = ("x-death", "x-first-death-", "x-last-death-", "x-delivery-count", "x-acquired-count")
"""The prefixes of the headers in which the broker counts deliveries and dead-letterings."""
_LIMIT = click.IntRange(1, 10_000)
_INCOMPLETE = 2
_ROW = "{:<16}  {:<36}  {:<14}  {:<20}  {}"


@dataclass(frozen=True)
class _DeadLetter:
    queue: str
    message: Any

    def get_header(self, name: str) -> Any:
        return (self.message.headers or {}).get(name)

    @property
    def died_at(self) -> datetime | None:
        """An unrouted message has no time, and its publisher can put anything into this header."""
        with suppress(LookupError, TypeError, AttributeError):
            time: datetime = self.get_header("x-death")[0]["time"].replace(tzinfo=timezone.utc)  # noqa: UP017
            return time
        return None

    @property
    def summary(self) -> dict[str, str]:
        facts = {
            "queue": self.queue,
            "task_id": self.get_header("id"),
            "reason": _UNROUTED if self.queue == _UNROUTED else self.get_header("x-last-death-reason"),
            "died_at": self.died_at and f"{self.died_at:%Y-%m-%dT%H:%M:%SZ}",
            "task": self.get_header("task"),
        }
        # A message must not be able to send control codes to a terminal.
        return {
            name: "".join(character if character.isprintable() else "?" for character in str(value or "-"))
            for name, value in facts.items()
        }

    @property
    def key(self) -> Any:
        properties = dict(self.message.properties)
        headers = properties.pop("application_headers", None) or {}
        name = str(self.get_header("id"))
        return eco2_selection.build_key(self.queue, self.died_at, name, self.message.body, properties, headers)

    @property
    def row(self) -> str:
        return _ROW.format(*self.summary.values())

    @property
    def body(self) -> Any:
        """Only JSON is decoded, because loading a pickle would run its code."""
        with suppress(ValueError, RecursionError):
            return json.loads(self.message.body)
        return {"base64": b64encode(self.message.body).decode()}

    @property
    def details(self) -> str:
        parts = {"headers": self.message.headers, "body": self.body}
        return str(eco2_printing.format_json({**self.summary, **parts}, indent=2, default=str))


class _Search:
    """Reads the dead letters that match. Those that are not deleted return to their queue when it is closed."""

    def __init__(self, queues: list[str], wanted: dict[str, str | None]) -> None:
        self.gaps: list[str] = []
        self._sources = {f"dlq.{queue}": queue for queue in queues}
        self._wanted = wanted
        self._connection = Celery().connection_for_write()
        self._reader: Any = None
        self._publisher: Any = None

    def __enter__(self) -> _Search:
        return self

    def __exit__(self, *_: object) -> None:
        for gap in self.gaps:
            click.echo(f"warning: {gap}", err=True)
        self._close_reader()

    def read(self) -> Iterator[_DeadLetter]:
        self._close_reader()
        self._reader = eco2_reading.Reader(self._connection, self._sources, self._count)
        self.gaps = self._reader.gaps
        with self._explain_errors("The dead letters cannot be read"):
            for source, message in self._reader:
                letter = _DeadLetter(self._sources[source], message)
                if all(value in (None, letter.summary[name]) for name, value in self._wanted.items()):
                    yield letter

    def is_rest_large(self) -> bool:
        return bool(self._reader.is_rest_large())

    def read_oldest(self, limit: int | None, selection: Any, *, is_dry_run: bool) -> Iterator[_DeadLetter]:
        """With a limit, reads the queues twice. The bodies might not fit into the worker's memory."""
        if (limit := selection.count if selection else limit) is None:
            yield from self.read()
            return
        keys = eco2_selection.choose_oldest((letter.key for letter in self.read()), lambda key: key, limit)
        if selection or not is_dry_run:
            try:
                eco2_selection.require_same_as_dry_run(keys, selection, self.gaps)
            except eco2_selection.SelectionError as error:
                raise click.ClickException(str(error)) from None
        gaps = [] if selection else self.gaps
        chosen = eco2_selection.Chosen(keys)
        letters = self.read()
        while chosen.missing and (letter := next(letters, None)):
            if chosen.take(letter.key):
                yield letter
        self.gaps = gaps + chosen.list_gaps()

    def delete(self, letter: _DeadLetter) -> None:
        with self._explain_errors("The connection to the broker has failed"):
            self._reader.delete(f"dlq.{letter.queue}", letter.message.channel, letter.message.delivery_tag)

    def move(self, letter: _DeadLetter, queue: str) -> None:
        """Removes the letter only after the broker has confirmed its copy."""
        message = letter.message
        route = {name: eco2_settings.QUEUES[queue][name] for name in ("exchange", "routing_key")}
        headers = {
            key: value for key, value in (message.headers or {}).items() if not key.startswith(_BROKER_HEADER_PREFIXES)
        }
        # The task's own limits may have been raised since it was sent.
        headers["timelimit"] = eco2_call_limits.read_call_limits(headers)
        # A worker would discard a task that has expired.
        message.properties["application_headers"] = {**headers, "expires": None}
        message.properties.pop("expiration", None)
        try:
            if self._publisher is None:
                self._publisher = self._connection.clone()
                eco2_reading.require_unblocked(self._publisher, **route)
            self._publisher.default_channel.basic_publish(message, mandatory=True, **route)
        except eco2_reading.Blocked as error:
            raise click.ClickException(str(error)) from None
        except Exception as error:
            raise click.ClickException(
                f"The queue {queue} did not accept the task, so it remains a dead letter: {error!r}"
            ) from None
        self.delete(letter)

    def _count(self, source: str) -> tuple[int, int]:
        with self._explain_errors(f"{source} cannot be read"):
            # default_channel alone would try to connect forever.
            self._connection.connect()
            state = self._connection.default_channel.queue_declare(source, passive=True)
        return state.message_count, state.consumer_count

    def _close_reader(self) -> None:
        reader, self._reader = self._reader, None
        if reader is not None:
            with self._explain_errors("The connection to the broker has failed"):
                reader.close()

    @contextmanager
    def _explain_errors(self, problem: str) -> Iterator[None]:
        try:
            yield
        except self._connection.connection_errors + self._connection.channel_errors as error:
            raise click.ClickException(f"{problem}: {error}") from None


def _open_search(queue: str | None, **wanted: str | None) -> _Search:
    queues = [*eco2_settings.QUEUES, _UNROUTED]
    if queue is not None:
        queues = [_require_known_queue(queue.removeprefix("dlq."), queues)]
    return _Search(queues, wanted)


def _require_known_queue(queue: str, queues: list[str]) -> str:
    if queue not in queues:
        raise click.ClickException(f"The app has no queue {queue}; it has {', '.join(queues)}.")
    return queue


def _filter_options(command: Callable[..., None]) -> Callable[..., None]:
    for name in ("--queue", "--task-id", "--task", "--reason"):
        command = click.option(name)(command)
    return command


def _change_options(command: Callable[..., None]) -> Callable[..., None]:
    for option in (
        click.option("--limit", type=_LIMIT),
        click.option("--selection", type=eco2_selection.Selection.parse),
        click.option("--all", "everything", is_flag=True),
        click.option("--yes", is_flag=True),
    ):
        command = option(command)
    return _filter_options(command)


@click.group()
def letters() -> None:
    """The part of `eco2 dead-letters` that runs in a pod."""


@letters.command("list")
@_filter_options
@click.option("--limit", type=_LIMIT, default=100)
def _list(limit: int, **filters: Any) -> None:
    rows = _render_letters(lambda letter: letter.row, limit, filters)
    click.echo("\n".join([_ROW.format("QUEUE", "TASK ID", "REASON", "DIED AT", "TASK"), *rows]))
    if len(rows) == limit:
        click.echo(f"These are the first {limit}. Use --limit to see more.", err=True)


@letters.command("show")
@_filter_options
@click.option("--limit", type=_LIMIT, default=1)
def _show(limit: int, **filters: Any) -> None:
    click.echo("\n".join(_render_letters(lambda letter: letter.details, limit, filters)))


def _render_letters(render: Callable[[_DeadLetter], str], limit: int, filters: dict[str, Any]) -> list[str]:
    with _open_search(**filters) as search:
        entries = ((letter.key, render(letter)) for letter in search.read())
        chosen, notice = eco2_selection.choose_for_listing(entries, itemgetter(0), limit, search.is_rest_large)
    _exit_if_none(len(chosen), search)
    if notice:
        click.echo(notice, err=True)
    return [text for _, text in chosen]


@letters.command("retry")
@_change_options
@click.option("--to")
def _retry(to: str | None, **options: Any) -> None:
    if to is not None:
        _require_known_queue(to, list(eco2_settings.QUEUES))

    def retry(search: _Search, letter: _DeadLetter) -> bool:
        target = to or letter.queue
        if target == _UNROUTED:
            click.echo(f"{letter.row}  stays: choose its queue with --to")
            return False
        if options["yes"]:
            search.move(letter, target)
        click.echo(f"{letter.row}  -> {target}")
        return True

    _change_letters(retry, "Would send again", "Sent again", **options)


@letters.command("discard")
@_change_options
def _discard(**options: Any) -> None:
    def discard(search: _Search, letter: _DeadLetter) -> bool:
        # Print first, so that an interruption deletes no letter that the output lacks.
        click.echo(f"{letter.row}  -> discard")
        if options["yes"]:
            search.delete(letter)
        return True

    _change_letters(discard, "Would discard", "Discarded", **options)


def _change_letters(
    change: Callable[[_Search, _DeadLetter], bool],
    planned: str,
    finished: str,
    *,
    limit: int | None,
    selection: Any,
    everything: bool,
    yes: bool,
    **filters: Any,
) -> None:
    """``change`` returns False for a letter that stays. ``planned`` and ``finished`` begin the last line."""
    if not everything and not any(filters.values()):
        raise click.UsageError("Choose dead letters with a filter such as --task-id, or with --all.")
    keys = []
    done = 0
    with _open_search(**filters) as search:
        for letter in search.read_oldest(limit, selection, is_dry_run=not yes):
            keys.append(letter.key)
            done += change(search, letter)
    _exit_if_none(len(keys), search)
    if not yes and not selection:
        click.echo(eco2_selection.describe_dry_run(keys), err=True)
    click.echo(f"{finished}: {done}." if yes else f"{planned}: {done}. Add --yes to do it.")
    if done < len(keys) or search.gaps:
        click.get_current_context().exit(_INCOMPLETE)


def _exit_if_none(count: int, search: _Search) -> None:
    """Exits with code 1 and no message if nothing matched, as Eco²'s own command does."""
    if not count:
        click.get_current_context().exit(_INCOMPLETE if search.gaps else 1)
