"""docs/reference/benchmarks.md, and the table that docs/explanation/performance.md computes, written from the results of one run."""

import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from tests.bench import capacity
from tests.bench.chains import FASTSTREAM, PLAIN
from tests.bench.pipeline import SCANS_A_SECOND
from tests.bench.posts import BARE, POSTS_A_SECOND
from tests.bench.record import DISTURBED
from tests.bench.usage import COST, MACHINE, STACK
from tests.common.clients import ROOT

DOCS = ROOT / "docs"
COMPUTED = re.compile(r"(?<=<!-- computed -->\n).*(?=<!-- end -->)", re.DOTALL)
"""The part of capacity.md that is written anew."""
Entry = Mapping[str, Any]

ROWS = {
    SCANS_A_SECOND: "Scans: highest rate",
    "20 scans/s: overhead, p50": "Scans: delay at 20 per second, median",
    "20 scans/s: overhead, p95": "Scans: delay at 20 per second, 95th percentile",
    COST + STACK: "Scans: CPU time of one, all pods",
    COST + MACHINE: "Scans: CPU time of one, whole machine",
    "chain: burst of 1,000": "Chains: highest rate",
    "chain: overhead, p50": "Chains: delay, median",
    "chain: CPU of the whole machine": "Chains: CPU time of one, whole machine",
    POSTS_A_SECOND: "Uploads: highest rate",
}
"""The figures of the page, and what it calls them."""
RIVALS = {FASTSTREAM: "FastStream", PLAIN.name: "Celery with its defaults", BARE: BARE}

HEAD = """# Benchmarks

`make bench` writes this page; do not edit it. [profiles.md](profiles.md) says where the time goes, and
[capacity.md](capacity.md) what to run for more scans.
"""

METHOD = f"""## Method

- **A scan** is the whole product in the lab's dev stack, from the POST through the gateway to the answer and the
  reward. The same cores run Kubernetes, the clients and the model's stand-in; "whole machine" includes them.
- **A chain** is three tasks and nothing else, on the same broker for every framework. Every queue is a quorum queue,
  every publish waits for its confirm, and every message is acknowledged after the work on it.
- **An upload** is a POST while no worker runs. Eco² decodes, scales and stores the photo, and publishes its scan. The
  bare endpoint only reads the form.
- **Delay** is the time from the request to the answer, without the model's time.
- **Rounds.** A figure is the median of its rounds, with the minimum and the maximum in brackets. Eco² and its rivals
  take turns in each round. A round does not count if the machine's host gave more than {DISTURBED:g} % of the CPU time
  to others, unless that happened in all of them.
"""


def write(entries: Sequence[Entry], docs: Path = DOCS) -> bool:
    """Whether the pages were written. A run that lacks one of their figures leaves them as they are."""
    by_name = {entry["figure"]: entry for entry in entries}
    if not ROWS.keys() <= by_name.keys():
        return False
    shown = [by_name[name] for name in ROWS]
    (docs / "benchmarks.md").write_text("\n".join([HEAD, figures_table(shown), surroundings(shown), METHOD]))
    values = {name: entry["value"] for name, entry in by_name.items()}
    plans = plans_table(capacity.plan(a_day, values) for a_day in capacity.DAYS)
    page = docs / "capacity.md"
    page.write_text(COMPUTED.sub(lambda _: f"\n{plans}\n", page.read_text()))
    return True


def figures_table(entries: Iterable[Entry]) -> str:
    body = [
        (
            ROWS[entry["figure"]],
            entry["unit"],
            with_spread(entry),
            *(with_spread(entry["rivals"][name]) if name in entry["rivals"] else "" for name in RIVALS),
            entry["note"],
        )
        for entry in entries
    ]
    return table(("figure", "unit", "Eco²", *RIVALS.values(), "measured with"), body)


def plans_table(plans: Iterable[capacity.Plan]) -> str:
    """A row for each number of scans a day."""
    head = ("scans a day", "at the peak", "in flight", "API processes", "workers", "broker, cores", "Redis, cores")
    head += ("PostgreSQL, cores", "messages/s", "model calls/s")
    body = [
        (
            f"{plan.a_day:,}",
            f"{number(plan.a_second)}/s",
            f"{plan.in_flight:,}",
            f"{plan.apis:,}",
            f"{plan.workers:,}",
            *(number(cores) for cores in (plan.broker_cores, plan.redis_cores, plan.postgres_cores)),
            number(plan.messages_a_second),
            number(plan.model_calls_a_second),
        )
        for plan in plans
    ]
    return table(head, body)


def surroundings(entries: Sequence[Entry]) -> str:
    """On what the figures were measured."""
    first = entries[0]
    speed = ends([seconds for entry in entries for seconds in entry["core_seconds"]], "{:.2f}")
    stolen = ends([share for entry in entries for share in entry["stolen"]], "{:.0f}")
    rounds = ends([entry["rounds"] for entry in entries], "{}")
    versions = ", ".join(f"{name} {version}" for name, version in first["versions"].items())
    return (
        f"The machine has **{first['cores']} cores**, each of which took {speed} s for ten million additions in Python."
        f"\nIts host gave {stolen} % of the CPU time to others. Rounds: {rounds}. Commit: `{first['commit']}`.\n"
        f"Versions: {versions}.\n"
    )


def table(head: Sequence[str], body: Iterable[Sequence[str]]) -> str:
    return "".join(f"| {' | '.join(row)} |\n" for row in [head, ("---",) * len(head), *body])


def with_spread(measured: Entry) -> str:
    spread = f" ({number(measured['least'])}–{number(measured['most'])})" if measured["rounds"] > 1 else ""
    return number(measured["value"]) + spread


def ends(values: Sequence[float], form: str) -> str:
    """The least and the most."""
    return "–".join(dict.fromkeys(form.format(end) for end in (min(values), max(values))))


def number(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"
