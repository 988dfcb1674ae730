"""The actions and filters of the dead-letter command."""

import sys
import threading
import time
from argparse import Namespace
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field

from redis.exceptions import RedisError

from app import topology
from app.deadletters.broker import (
    Browse,
    QueueBrowser,
    copy_for_archive,
    copy_for_dead_letter_queue,
    copy_for_work_queue,
)
from app.deadletters.message import DeadLetter
from app.deadletters.selection import Chosen, choose_oldest, require_same_as_dry_run
from app.domain.scan_ids import shorten_scan_ids
from app.messaging.confirms import Publication
from app.state.record import STEP_OF_QUEUE
from app.state.reopening import ReopeningStore, ReopenResult

PAGE_SIZE = 100
"""The number of messages that are read and moved together. A killed process leaves at most this many duplicates."""

_PROGRESS_SECONDS = 2.0
_FEW = 4000
"""The number of messages that a listing reads beyond its limit to find the oldest."""

Page = tuple[QueueBrowser, list[DeadLetter]]
"""The browser that can move a page's messages, and the selected messages, which may be none."""

Reopen = Callable[[str], ReopenResult]
"""Reopens a failed scan. In a dry run, it only predicts the result."""

Decision = Publication | str | None
"""The message to publish, the reason for refusing, or None if the dead letter can be deleted."""


@dataclass(frozen=True)
class Action:
    past_participle: str
    purpose: str
    decide: Callable[[DeadLetter, Reopen], Decision]
    without_publication: str = ""
    """The dry-run text for a message that is deleted without being republished."""

    def plan(self, letter: DeadLetter, scans: ReopeningStore) -> str:
        """Describes what the action would do with the message."""
        match self.decide(letter, scans.preview_reopen):
            case Publication(routing_key=queue):
                return f"to {queue}"
            case str() as refusal:
                return f"refused: {refusal}"
            case None:
                return self.without_publication

    def execute(self, page: Page, scans: ReopeningStore) -> Iterator[tuple[DeadLetter, str | None]]:
        """Yields each processed message with the reason why it was refused, or with None.

        Raises ``BrokerUnavailable``. In that case no message is lost, but some may be duplicated.
        """
        browser, letters = page
        moves: list[tuple[DeadLetter, Publication]] = []
        for letter in letters:
            decision = self.decide(letter, scans.reopen)
            if isinstance(decision, Publication):
                moves.append((letter, decision))
                continue
            if decision is None:
                browser.delete([letter])
            yield letter, decision
        for (letter, _), is_taken in zip(moves, browser.move(moves), strict=True):
            yield letter, None if is_taken else "the target queue is full"


def _plan_retry(letter: DeadLetter, reopen: Reopen) -> Decision:
    """Decides how to retry a message.

    A failed scan is reopened at the failed step. Its dead letter is deleted, or the step would run twice.
    """
    if letter.work_queue is None:
        return "it was not sent to a known queue"
    if letter.work_queue in STEP_OF_QUEUE:
        if letter.task_id is None:
            return "it has no scan id"
        match reopen(letter.task_id):
            case ReopenResult.REOPENED:
                return None
            case ReopenResult.EXPIRED:
                return "input expired: the scan or its picture is gone"
            case ReopenResult.NOT_FAILED if not letter.is_readable:
                return "its scan has not failed, and the message is unreadable"
        # A duplicate of a finished step only publishes the next task, which a completed scan's reward may still need.
    return copy_for_work_queue(letter, letter.work_queue)


ACTIONS = {
    "retry": Action(
        "retried",
        "move messages back to their work queue, and reopen failed scans",
        _plan_retry,
        "reopens its scan",
    ),
    "discard": Action("discarded", "delete messages permanently", lambda *_: None, "discard"),
    "archive": Action(
        "archived", "move messages to the archive for 30 days", lambda letter, _: copy_for_archive(letter)
    ),
    "restore": Action(
        "restored",
        "move archived messages back to their dead-letter queue",
        lambda letter, _: copy_for_dead_letter_queue(letter),
    ),
}


def queues_to_search(args: Namespace) -> list[str]:
    """Returns the dead-letter queues or archives to search. Raises ``ValueError`` for an unknown queue."""
    known = [queue.name for queue in (topology.ARCHIVES if args.archived else topology.DEAD_LETTER_QUEUES)]
    matching = [queue for queue in known if args.queue in (None, *_list_queue_aliases(queue.partition(".")[2]))]
    if not matching:
        raise ValueError(f"no such queue: {args.queue} (choose from {', '.join(known)})")
    return matching


def _list_queue_aliases(source: str) -> tuple[str, ...]:
    """Returns the names by which ``--queue`` can select a work queue's dead letters."""
    return source, topology.dead_letter_queue(source), topology.archive_queue(source)


@dataclass
class Search:
    """Finds the messages that match the arguments. If ``stopping`` is set, it ends after the current page."""

    args: Namespace
    browse: Browse
    scans: ReopeningStore
    stopping: threading.Event
    gaps: list[str] = field(default_factory=list)
    """The reasons why some messages could not be read."""
    _unread: int = 0
    _knows_errors: bool = True

    def is_rest_large(self) -> bool:
        return self._unread > _FEW

    def read(self) -> Generator[Page, None, None]:
        """Yields all matches, regardless of the limit."""
        browsers = [self.browse(queue) for queue in queues_to_search(self.args)]
        self._unread = sum(browser.length for browser in browsers)
        try:
            for browser in browsers:
                with browser:
                    yield from self._read_queue(browser)
                if self.stopping.is_set():
                    return
        finally:
            self.gaps = [gap for browser in browsers for gap in browser.gaps]

    def read_oldest(self) -> Generator[Page, None, None]:
        """Yields the matches that an action selects. With a limit, it reads twice. Raises ``SelectionError``."""
        selection = self.args.selection
        if (limit := selection.count if selection else self.args.limit) is None:
            yield from self.read()
            return
        keys = choose_oldest((letter.key for _, letters in self.read() for letter in letters), lambda key: key, limit)
        if self.stopping.is_set():
            return
        if selection or self.args.yes:
            require_same_as_dry_run(keys, selection, self.gaps)
        gaps = [] if selection else self.gaps
        chosen = Chosen(keys)
        with closing(self.read()) as pages:
            while chosen.missing and (page := next(pages, None)):
                browser, letters = page
                yield browser, [letter for letter in letters if chosen.take(letter.key)]
        self.gaps = gaps if self.stopping.is_set() else gaps + chosen.list_gaps()

    def _read_queue(self, browser: QueueBrowser) -> Iterator[Page]:
        seen = 0
        told_at = time.monotonic()
        for page in browser.pages(PAGE_SIZE):
            if self.stopping.is_set():
                return
            if self._knows_errors:
                self._knows_errors = _look_up_errors(page, self.scans, is_needed=self.args.error is not None)
            seen += len(page)
            self._unread -= len(page)
            yield browser, [letter for letter in page if _is_selected(letter, self.args)]
            if time.monotonic() - told_at > _PROGRESS_SECONDS:
                told_at = time.monotonic()
                sys.stderr.write(f"{browser.queue}: {seen} of {browser.length} messages checked\n")


def _look_up_errors(page: Sequence[DeadLetter], scans: ReopeningStore, *, is_needed: bool) -> bool:
    """Sets ``scan_error`` on the messages. If Redis fails, raises if ``is_needed`` and otherwise returns False."""
    scan_letters = [letter for letter in page if letter.work_queue in STEP_OF_QUEUE]
    try:
        errors = scans.error_codes([letter.task_id or "" for letter in scan_letters])
    except RedisError as error:
        if is_needed:
            raise
        sys.stderr.write(f"cannot read the scans' error codes from Redis: {error}\n")
        return False
    for letter, code in zip(scan_letters, errors, strict=True):
        letter.scan_error = code
    return True


def _is_selected(letter: DeadLetter, args: Namespace) -> bool:
    """Returns whether the message matches all filters. A message of unknown age matches no age filter."""
    age = letter.age
    return (
        (args.task_id is None or _is_of_scan(letter, args.task_id))
        and (args.reason is None or letter.reason == args.reason)
        and (args.error is None or letter.scan_error == args.error)
        and (args.older_than is None or (age is not None and age >= args.older_than))
        and (args.newer_than is None or (age is not None and age <= args.newer_than))
    )


def _is_of_scan(letter: DeadLetter, task_id: str) -> bool:
    """Accepts the whole id, or the short one from the logs."""
    return letter.task_id is not None and task_id in (letter.task_id, shorten_scan_ids(letter.task_id))
