"""Measures how long a user waits for the steps and for the reply, with the design's model latencies."""

import statistics
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from tests.bench.photo import NOTE, photo
from tests.bench.pipeline import ANSWER_SECONDS, VISION_SECONDS
from tests.bench.record import Figure, single_figure
from tests.common.clients import Scans
from tests.containers.support.application import Application

STEPS = "time to the steps"
REPLY = "time to the reply"
SCANS = 3


def time_to_advice() -> Iterator[Figure]:
    with (
        tempfile.TemporaryDirectory() as folder,
        Application("eco2-bench-advice", Path(folder), for_tests=False) as app,
    ):
        upload = Path(folder, "photo.jpg")
        upload.write_bytes(photo())
        with app.model.set(vision_seconds=VISION_SECONDS, answer_seconds=ANSWER_SECONDS):
            scans = [_follow_scan(app.scans, upload) for _ in range(SCANS)]
    note = f"{NOTE}, model {VISION_SECONDS:g} s and {ANSWER_SECONDS:g} s"
    for name in (STEPS, REPLY):
        yield single_figure(name, "s", statistics.median(scan[name] for scan in scans), note=note)


def _follow_scan(scans: Scans, upload: Path) -> dict[str, float]:
    """Returns the seconds from the start of the upload to the first event with the steps, and with the reply."""
    started = time.monotonic()
    seconds: dict[str, float] = {}
    with scans.stream(scans.submit(upload)) as events:
        for event in events:
            if (event.data["partial_result"] or {}).get("disposal_steps"):
                seconds.setdefault(STEPS, time.monotonic() - started)
            if event.data["result"]:
                seconds.setdefault(REPLY, time.monotonic() - started)
    return seconds
