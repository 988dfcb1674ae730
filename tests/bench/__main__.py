"""Measures performance in the lab: `make bench`, or `make bench ONLY=chain,burst`.

Without names, it measures the figures of docs/reference/benchmarks.md and writes that page. It uses the running lab, or
starts one and leaves it running. Each round measures every requested figure once, so a slow minute affects at most one
round of a figure. If time runs short, figures whose rounds were disturbed by CPU steal go first.

It prints one line per figure, and writes .lab/bench.json: a list of {figure, value (the median), least, most, rounds,
unit, goal, verdict, rivals, note, core_seconds, stolen, command, cores, commit, versions}. A goal is met if every round
is within 1.05 times of it, and missed if every round is beyond 1.15 times. The output of the compared frameworks goes
to .lab/bench.log.
"""

import argparse
import signal
import sys
import time
import traceback
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace

from eco2._base.paths import Checkout
from tests.bench import (
    advice,
    chains,
    growth,
    lab,
    page,
    pipeline,
    posts,
    previews,
    recognition,
    savers,
    streams,
    usage,
)
from tests.bench.record import MAX_STEAL, Figure, line, save_entry
from tests.bench.speed import core_seconds, track_cpu_steal
from tests.common.processes import machine_seconds

FIGURES: dict[str, Callable[[], Iterator[Figure]]] = {
    "up": lab.warm_up,
    "idle": usage.idle,
    "start": usage.start,
    "load": usage.load,
    "program": lab.program,
    "preview": previews.preview,
    "builtin-model": recognition.builtin_model,
    "advice": advice.time_to_advice,
    "queues": lab.queues,
    "chain-burst": chains.burst,
    "chain": chains.steady,
    "hops": chains.hops,
    "steady": pipeline.steady,
    "rate": pipeline.rate,
    "burst": pipeline.burst,
    "flight": pipeline.flight,
    "rewards": pipeline.rewards,
    "posts": posts.posts,
    "savers": savers.savers,
    "streams": streams.streams,
    "sizes": growth.sizes,
    "workers": growth.workers,
    "up-prod": lab.warm_up_prod,
    "cold-tools": lab.cold_tools,
}
NEED_NO_LAB = ("up", "up-prod", "cold-tools", "queues", "builtin-model", "advice", "preview")
DEFAULT_BENCHMARKS = ("builtin-model", "advice", "preview", "load", "steady", "chain-burst", "chain", "posts")
"""The measurements for docs/reference/benchmarks.md."""
ONCE = ("workers", "cold-tools")
"""These take about 15 minutes each, which is long enough to average out slow periods."""
ROUNDS = 3
LIMIT_MINUTES = 16
"""This makes 20 minutes with the lab's startup.

A slow machine runs fewer than three rounds, unless a number of rounds is requested.
"""
MAX_ROUNDS = 5
"""The maximum number of rounds, including repeats of disturbed ones."""
REST_SECONDS = 60
IDLE_CORES = 0.5
"""An idle lab uses a third of a core."""


def main() -> int:
    parser = argparse.ArgumentParser(prog="make bench ONLY=", description=__doc__)
    parser.add_argument("only", nargs="?", default=",".join(DEFAULT_BENCHMARKS), help=f"any of {', '.join(FIGURES)}")
    parser.add_argument(
        "--rounds",
        type=int,
        help=f"how often each is measured (default: {ROUNDS}, or as often as {LIMIT_MINUTES} minutes allow)",
    )
    arguments = parser.parse_args()
    chosen = arguments.only.split(",")
    if unknown := set(chosen) - set(FIGURES):
        parser.error(f"unknown: {', '.join(unknown)}; there are {', '.join(FIGURES)}")
    if arguments.rounds is not None and arguments.rounds < 1:
        parser.error("--rounds must be 1 or more")
    # Clean up on SIGTERM in the same way as on Ctrl-C.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    figures: dict[str, Figure] = {}
    calm: Counter[str] = Counter()
    failed = False
    if not Checkout.locate_current().environment.exists() and not set(chosen) <= set(NEED_NO_LAB):
        lab.make("up")  # before the first round, whose duration is used to estimate the later ones
    try:
        for number, name in schedule(chosen, calm, arguments.rounds):
            sys.stderr.write(f"round {number}: {name} …\n")
            stolen = track_cpu_steal()
            failed |= not run_measurement(name, figures, stolen)
            calm[name] += stolen() <= MAX_STEAL
        if fewer := [name for name in chosen if name not in ONCE and calm[name] < (arguments.rounds or ROUNDS)]:
            sys.stderr.write(f"fewer rounds than wanted, or disturbed ones: {', '.join(fewer)} (see --rounds)\n")
    finally:
        sys.stdout.writelines(line(figure.result) + "\n" for figure in figures.values())
    if page.write([figure.entry("make bench") for figure in figures.values()]):
        sys.stderr.write("wrote docs/reference/benchmarks.md\n")
    return int(failed)


def schedule(chosen: list[str], calm: Mapping[str, int], asked: int | None = None) -> Iterator[tuple[int, str]]:
    """Yields the round number and name of each measurement: repeated ones round by round, then one-off ones.

    Unless ``asked`` sets the number of rounds, each measurement gets ROUNDS undisturbed (``calm``) rounds, or as many
    as fit into LIMIT_MINUTES, estimated from its last round. In each round, those with the fewest calm rounds go first.
    """
    start = time.monotonic()
    minutes = dict.fromkeys((name for name in chosen if name not in ONCE), 0.0)
    for number in range(1, (asked or MAX_ROUNDS) + 1):
        for name in sorted(minutes, key=lambda name: calm[name]):
            now = time.monotonic()
            is_late = number > 1 and (now - start) / 60 + minutes[name] > LIMIT_MINUTES
            if not asked and (is_late or calm[name] >= ROUNDS):
                continue
            yield number, name
            minutes[name] = (time.monotonic() - now) / 60
    yield from ((1, name) for name in chosen if name in ONCE)


def run_measurement(name: str, figures: dict[str, Figure], stolen: Callable[[], float]) -> bool:
    """Adds a round to the figures of this name. A failure is reported and does not stop the other measurements."""
    try:
        wait_until_idle()
        speed = core_seconds()  # while the machine is idle
        for figure in FIGURES[name]():
            this_round = replace(figure, core_seconds=(speed,), stolen=(stolen(),))
            figures[figure.name] = this_round.after(figures.get(figure.name))
            save_entry(figures[figure.name].entry(f"make bench ONLY={name}"))
    except Exception:
        # One failure must not abort the other measurements.
        sys.stderr.write(f"{name} could not be measured:\n{traceback.format_exc()}")
        return False
    return True


def wait_until_idle() -> None:
    """Waits up to a minute for the machine to become idle, so that one measurement does not affect the next."""
    for _ in range(REST_SECONDS // 2):
        before = machine_seconds()
        time.sleep(2)
        if machine_seconds() - before < 2 * IDLE_CORES:
            return


if __name__ == "__main__":
    sys.exit(main())
