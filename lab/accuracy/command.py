"""Sends the photos, and prints each one that is not right, then a table by category."""

import os
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from lab.accuracy.client import Client, ScanFailed
from lab.accuracy.labels import NO_WASTE, category, read_labels
from lab.console import say
from lab.containers import variables
from lab.layout import Checkout

_VERDICTS = ("right", "wrong", "unsure", "failed")
_SCANS_AT_A_TIME = 8
_PROGRESS_SECONDS = 10


def measure(checkout: Checkout, folder: Path, url: str | None) -> int:
    """The exit code is 1 where a scan has failed. Raises ``LabError``, after the table of what it has by then."""
    known = {NO_WASTE, *(category(rule.stem) for rule in (checkout.root / "app" / "rules").glob("categories/*"))}
    labels = read_labels(folder, known)
    client = Client((url or _own_url(checkout)).rstrip("/"), os.environ.get("TOKEN", "").strip())
    counts: dict[str, Counter[str]] = defaultdict(Counter)
    pool = ThreadPoolExecutor(_SCANS_AT_A_TIME)
    try:
        judged = pool.map(partial(_judge, client), labels, labels.values())
        for photo, (verdict, answer) in zip(_with_progress(list(labels)), judged, strict=True):
            label = "|".join(sorted(labels[photo]))
            counts[label][verdict] += 1
            if verdict != "right":
                say(f"{verdict:7}{os.path.relpath(photo, folder)} ({label}): {answer}")
    finally:
        client.closed.set()
        pool.shutdown(cancel_futures=True)
        if counts:
            say("\n".join(_table(counts)))
    return int(any(one["failed"] for one in counts.values()))


def _own_url(checkout: Checkout) -> str:
    ports = variables.ports(variables.read(checkout.folder / variables.NAME), checkout.root / "compose.yaml")
    return f"http://localhost:{ports['API_PORT']}"


def _judge(client: Client, photo: Path, accepted: Sequence[str]) -> tuple[str, str]:
    """The verdict, and what was answered."""
    try:
        answer = category(client.scan(photo) or NO_WASTE)
    except ScanFailed as failure:
        return "failed", str(failure)
    if answer in accepted:
        return "right", answer
    return "unsure" if answer == NO_WASTE else "wrong", answer


def _with_progress(photos: Sequence[Path]) -> Iterator[Path]:
    due = time.monotonic()
    for done, photo in enumerate(photos):
        if time.monotonic() >= due:
            sys.stderr.write(f"{done} of {len(photos)} photos ...\n")
            due = time.monotonic() + _PROGRESS_SECONDS
        yield photo


def _table(counts: Mapping[str, Counter[str]]) -> Iterator[str]:
    total = sum(counts.values(), Counter[str]())
    yield "".join(f"{title:>7}" for title in ("photos", *_VERDICTS)) + "  category"
    for label, one in (*sorted(counts.items()), ("all", total)):
        yield (
            "".join(f"{number:7}" for number in (one.total(), *(one[verdict] for verdict in _VERDICTS))) + f"  {label}"
        )
    if answered := total["right"] + total["wrong"]:
        yield f"{answered / total.total():.1%} answered, and {total['right'] / answered:.1%} of the answers right"
