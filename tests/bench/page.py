"""Writes docs/reference/benchmarks.md from the results of one run."""

import textwrap
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.bench import advice, capacity
from tests.bench.chains import FASTSTREAM, PLAIN
from tests.bench.pipeline import HALF_RATE, SCANS_A_SECOND
from tests.bench.posts import BASELINE, POSTS_A_SECOND
from tests.bench.previews import CONFIG_MAPS, LITERALS, PREVIEW
from tests.bench.recognition import MODEL_TIME, PHOTOS
from tests.bench.record import MAX_STEAL
from tests.bench.usage import COST, MACHINE, STACK
from tests.common.clients import ROOT

PAGE = ROOT / "docs" / "reference" / "benchmarks.md"
Entry = Mapping[str, Any]


@dataclass(frozen=True)
class Section:
    title: str
    method: str
    rows: Mapping[str, str]
    """The label of each figure, by the figure's name."""


SECTIONS = (
    Section(
        "Scans",
        "A scan runs through the lab's dev stack, with a stand-in for the model. Latency is the time from the POST to "
        "the answer, minus the model's time. The same cores also run Kubernetes and the clients.",
        {
            SCANS_A_SECOND: "Highest rate (scans/s)",
            f"{HALF_RATE}: overhead, p50": "Median latency at half that rate (ms)",
            f"{HALF_RATE}: overhead, p95": "95th percentile latency at half that rate (ms)",
            COST + STACK: "CPU time per scan, all pods (ms)",
            COST + MACHINE: "CPU time per scan, whole machine (ms)",
        },
    ),
    Section(
        "Time to the advice",
        f"A client uploads {advice.SCANS} photos, one at a time, to `make run` with a stand-in for the model.",
        {advice.STEPS: "Median time to the steps and warnings (s)", advice.REPLY: "Median time to the reply (s)"},
    ),
    Section(
        "Built-in model",
        f"Each round takes the median of {PHOTOS} calls, outside the cluster.",
        {MODEL_TIME: "Time per scan (s)"},
    ),
    Section(
        "Task chains",
        "All frameworks run three tasks with the same broker, quorum queues, publisher confirms and late "
        "acknowledgements. The Eco² column is the [application's worker](workers.md#optimizations), and does not "
        "apply to `CeleryApp`.",
        {
            "chain: burst of 1,000": "Highest rate (chains/s)",
            "chain: overhead, p50": "Median latency (ms)",
            "chain: publish → start, p99": "Publisher to consumer, 99th percentile (ms; the design's target is 100)",
            "chain: CPU of the whole machine": "CPU time per chain, whole machine (ms)",
        },
    ),
    Section(
        "Uploads",
        "Both servers decode, scale and encode the photo. The baseline uses Pillow's defaults, outside the cluster. "
        "Eco² runs behind the gateway, and also stores the photo and publishes the scan.",
        {POSTS_A_SECOND: "Highest rate (uploads/s)"},
    ),
    Section(
        "Pulumi",
        "`pulumi preview` plans the dev stack with the policy pack, from an empty state, with the lab's language "
        "host and an unchanged SDK. One baseline declares the same resources from literal values, and the other as "
        "many empty ConfigMaps.",
        {PREVIEW: "`pulumi preview` (CPU s)"},
    ),
)
FIGURES = [name for section in SECTIONS for name in section.rows]
RIVALS = {
    FASTSTREAM: "FastStream",
    PLAIN.name: "Celery with its defaults",
    BASELINE: "FastAPI with Pillow",
    LITERALS: "Literal values",
    CONFIG_MAPS: "Empty resources",
}


def write(entries: Sequence[Entry], page: Path = PAGE) -> bool:
    """Returns whether it wrote the page. A run that lacks one of the page's figures leaves the page unchanged."""
    by_name = {entry["figure"]: entry for entry in entries}
    if not by_name.keys() >= set(FIGURES):
        return False
    page.write_text(render(SECTIONS, by_name))
    return True


def render(sections: Sequence[Section], entries: Mapping[str, Entry]) -> str:
    shown = [entries[name] for section in sections for name in section.rows]
    blocks = [
        "# Benchmarks\n",
        paragraph(
            f"`make bench` generates this page. The figures were measured on a {shown[0]['cores']}-core machine. Each "
            "is the rounded median of its rounds, with the range in parentheses."
        ),
    ]
    for section in sections:
        blocks += [f"## {section.title}\n", paragraph(section.method), figures_table(section, entries)]
    return "\n".join([*blocks, *sizing(entries), "## Test environment\n", *environment(shown)])


def figures_table(section: Section, entries: Mapping[str, Entry]) -> str:
    rivals = [rival for rival in RIVALS if any(rival in entries[name]["rivals"] for name in section.rows)]
    body = [
        (
            label,
            with_range(entries[name]),
            *(with_range(theirs) if (theirs := entries[name]["rivals"].get(rival)) else "–" for rival in rivals),
            entries[name]["note"],
        )
        for name, label in section.rows.items()
    ]
    return table(("Figure", "Eco²", *(RIVALS[rival] for rival in rivals), "Conditions"), body)


def sizing(entries: Mapping[str, Entry]) -> list[str]:
    values = {name: entry["value"] for name, entry in entries.items()}
    plans = [capacity.plan(a_day, values) for a_day in capacity.DAYS]
    head = ("Scans per day", "Peak scans/s", "API pods", "Worker pods")
    body = [
        (
            *map(number, (plan.a_day, plan.a_second, plan.apis, plan.workers)),
            *map(cores, (plan.broker_cores, plan.redis_cores, plan.postgres_cores)),
        )
        for plan in plans
    ]
    method = (
        "These estimates are calculated from the CPU time of each component; they were not load-tested. They assume a "
        f"peak of {capacity.PEAK:g} times the daily average, cores that are at most {capacity.BUSY:.0%} busy, and a "
        f"hosted model that takes {capacity.MODEL_SECONDS:g} s per scan. They include neither idle load nor spare "
        "replicas."
    )
    disk = (
        "PostgreSQL grows by about 2.3 kB per scan, as measured once. `eventRetentionDays` bounds about half of that "
        "growth."
    )
    return [
        "## Sizing\n",
        paragraph(method),
        table((*head, "RabbitMQ cores", "Redis cores", "PostgreSQL cores"), body),
        paragraph(disk),
    ]


def environment(entries: Sequence[Entry]) -> list[str]:
    first = entries[0]
    speed = span([seconds for entry in entries for seconds in entry["core_seconds"]], "{:.1f}")
    stolen = span([share for entry in entries for share in entry["stolen"]], "{:.0f}")
    rows = {
        "Commit": f"`{first['commit']}`",
        "Rounds": span([entry["rounds"] for entry in entries], "{}"),
        "Core speed (ten million additions in Python)": f"{speed} s",
        "CPU steal time": f"{stolen}%",
        "Versions": ", ".join(f"{name} {version}" for name, version in first["versions"].items()),
    }
    method = (
        f"Eco² and the alternatives take turns in each round. A round with more than {MAX_STEAL:g}% CPU steal time is "
        "discarded, unless all rounds exceed that. Compare figures only within one run."
    )
    return [table(("Property", "Value"), rows.items()), paragraph(method)]


def paragraph(text: str) -> str:
    return textwrap.fill(text, 120, break_on_hyphens=False) + "\n"


def table(head: Sequence[str], body: Iterable[Sequence[str]]) -> str:
    return "".join(f"| {' | '.join(row)} |\n" for row in [head, ("---",) * len(head), *body])


def with_range(measured: Entry) -> str:
    value, least, most = (number(measured[key]) for key in ("value", "least", "most"))
    return value if least == most else f"{value} ({least}–{most})"


def span(values: Sequence[float], form: str) -> str:
    """Formats the minimum and the maximum, or one value if they look the same."""
    return "–".join(dict.fromkeys(form.format(end) for end in (min(values), max(values))))


def number(value: float) -> str:
    """Rounds to two significant digits."""
    rounded = float(f"{value:.2g}")
    return f"{rounded:,.0f}" if rounded >= 10 else f"{rounded:g}"


def cores(value: float) -> str:
    return "under 0.1" if value < 0.1 else number(round(value, 1))
