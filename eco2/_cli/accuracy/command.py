"""Scans the labelled photos, and prints each one that is not right, then a table by category."""

import os
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from pathlib import Path

from eco2._base.console import say
from eco2._base.paths import Checkout
from eco2._cli.accuracy.labels import NO_WASTE, category_of_rule, read_labels
from eco2._cli.scan.client import Client, DailyLimitReached, ScanFailed, connect_to_api

_VERDICTS = ("right", "wrong", "unsure", "failed")
_NO_WASTE_TAG = "쓰레기_아님"
"""The situation tag that tells "no waste" from "cannot tell". Neither answer has a rule."""
_PARALLEL_SCANS = 8
_PROGRESS_SECONDS = 10


def measure_accuracy(checkout: Checkout, folder: Path, url: str | None) -> int:
    """Returns the exit code, which is 1 if a scan failed. It prints the table so far before it raises ``CliError``."""
    known = {
        NO_WASTE,
        *(category_of_rule(rule.stem) for rule in (checkout.root / "app" / "rules").glob("categories/*")),
    }
    labels = read_labels(folder, known)
    client = connect_to_api(checkout, url, user="accuracy", language="en", report_wait=cache(_report_wait))
    counts: dict[str, Counter[str]] = defaultdict(Counter)
    try:
        for photo, verdict, answer in _evaluate_photos(client, labels):
            label = "|".join(sorted(labels[photo]))
            counts[label][verdict] += 1
            if verdict != "right":
                say(f"{verdict:7}{os.path.relpath(photo, folder)} ({label}): {answer}")
    finally:
        client.closed.set()
        if counts:
            say("\n".join(_format_table(counts)))
    return int(any(verdicts["failed"] for verdicts in counts.values()))


def _report_wait(reason: str) -> None:
    sys.stderr.write(f"waiting: {reason}\n")


def _evaluate_photos(client: Client, labels: Mapping[Path, Sequence[str]]) -> Iterator[tuple[Path, str, str]]:
    """Yields each photo with its verdict and answer. At the daily limit, it finishes the accepted scans first."""
    pool = ThreadPoolExecutor(_PARALLEL_SCANS)
    limit = None
    try:
        scans = {photo: pool.submit(_evaluate_photo, client, photo, accepted) for photo, accepted in labels.items()}
        for photo in _iter_with_progress(list(scans)):
            try:
                if not scans[photo].cancelled():
                    yield photo, *scans[photo].result()
            except DailyLimitReached as error:
                limit = error
                pool.shutdown(wait=False, cancel_futures=True)
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
    if limit:
        raise limit


def _evaluate_photo(client: Client, photo: Path, accepted: Sequence[str]) -> tuple[str, str]:
    """Returns the verdict and the answer."""
    try:
        *_, status = client.submit_and_poll(photo)
    except ScanFailed as failure:
        return "failed", f"{failure} ({failure.code})"
    result = status["result"]
    if not result["rule"] and _NO_WASTE_TAG not in result["situation_tags"]:
        return "unsure", "cannot tell"
    answer = category_of_rule(result["rule"] or NO_WASTE)
    return "right" if answer in accepted else "wrong", answer


def _iter_with_progress(photos: Sequence[Path]) -> Iterator[Path]:
    due = time.monotonic()
    for done, photo in enumerate(photos):
        if time.monotonic() >= due:
            sys.stderr.write(f"{done} of {len(photos)} photos ...\n")
            due = time.monotonic() + _PROGRESS_SECONDS
        yield photo


def _format_table(counts: Mapping[str, Counter[str]]) -> Iterator[str]:
    total = sum(counts.values(), Counter[str]())
    yield "".join(f"{title:>7}" for title in ("photos", *_VERDICTS)) + "  category"
    for label, verdicts in (*sorted(counts.items()), ("all", total)):
        yield (
            "".join(f"{number:7}" for number in (verdicts.total(), *(verdicts[verdict] for verdict in _VERDICTS)))
            + f"  {label}"
        )
    if answered := total["right"] + total["wrong"]:
        yield f"{answered / total.total():.1%} answered, and {total['right'] / answered:.1%} of the answers right"
