"""Summarizes the effects of a fault as a table."""

import itertools
import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, fields

from lab.chaos.clients import Scan

SATURATED_PERCENT = 90


@dataclass(frozen=True)
class FaultResult:
    """The result of one fault.

    ``post_gap_s`` is the longest time without an accepted POST, and ``completion_gap_s`` without a completed scan.
    ``recovered_s`` is the time from the start of the fault to full recovery, or infinity. The figures of rewards are
    None if PostgreSQL could not be read.
    """

    fault: str
    attempted: int
    accepted: int
    completed: int
    lost: int
    duplicated: int | None
    post_gap_s: float
    completion_gap_s: float
    recovered_s: float
    unrewarded: int | None
    """Completed scans whose reward is not in all tables of PostgreSQL."""
    reward_gap_s: float | None
    """The longest time without a reward, while the load ran."""
    slowest_reward_s: float | None
    """The longest time from a scan's POST to the decision on its reward."""
    refusing_s: float
    """The time from the first refused POST to the last."""
    slowest_refusal_s: float
    refusals: dict[str, int]
    """The number of refused POSTs, by reason."""
    cpu_percent: int = 0
    """How busy the machine's cores were, on average, from the fault until the recovery or the failure."""
    failure: str = ""
    """Why the fault could not be injected, or the stack did not recover."""

    @property
    def has_data_errors(self) -> bool:
        """Whether anything was lost or duplicated, or could not be counted."""
        return (self.lost, self.duplicated, self.unrewarded) != (0, 0, 0)

    @property
    def has_passed(self) -> bool:
        return not self.failure and not self.has_data_errors


@dataclass(frozen=True)
class Rewards:
    """The rewards in PostgreSQL. Scans are identified by their position."""

    decided: Mapping[int, float]
    """The time of each decision on the clients' clock, for rewards that are in all tables."""
    duplicated: int


COLUMNS = tuple(field.name for field in fields(FaultResult) if field.name not in ("fault", "refusals", "failure"))


def find_longest_gap(times: Iterable[float]) -> float:
    """Return the longest interval between consecutive times, or infinity if there are fewer than two."""
    ordered = sorted(times)
    return max((after - before for before, after in itertools.pairwise(ordered)), default=math.inf)


def summarize_fault_run(fault: str, scans: Sequence[Scan], rewards: Rewards | None, recovered_s: float) -> FaultResult:
    accepted = [scan for scan in scans if scan.task_id]
    completed = [scan for scan in accepted if scan.state == "completed"]
    refused = [scan for scan in scans if not scan.task_id]
    end = max((scan.posted for scan in scans), default=0)
    decided = rewards.decided if rewards else {}
    unrewarded = sum(scan.state == "completed" and n not in decided for n, scan in enumerate(scans))
    reward_gap_s = find_longest_gap([*(decided_at for decided_at in decided.values() if decided_at < end), end])
    slowest_reward_s = max((decided_at - scans[n].posted for n, decided_at in decided.items()), default=math.inf)
    return FaultResult(
        fault=fault,
        attempted=len(scans),
        accepted=len(accepted),
        completed=len(completed),
        lost=len(accepted) - len(completed),
        duplicated=rewards.duplicated if rewards else None,
        post_gap_s=round(find_longest_gap(scan.accepted for scan in accepted), 2),
        completion_gap_s=round(find_longest_gap(scan.ended for scan in completed), 2),
        recovered_s=round(recovered_s, 1),
        unrewarded=unrewarded if rewards else None,
        reward_gap_s=round(reward_gap_s, 2) if rewards else None,
        slowest_reward_s=round(slowest_reward_s, 1) if rewards else None,
        refusing_s=round(refused[-1].posted - refused[0].posted, 1) if refused else 0,
        slowest_refusal_s=round(max((scan.refused - scan.posted for scan in refused), default=0), 1),
        refusals=dict(Counter(scan.fault for scan in refused).most_common()),
    )


def format_refusals(result: FaultResult) -> str:
    return ", ".join(f"{count} x {reason}" for reason, count in result.refusals.items())


def list_remarks(result: FaultResult) -> list[str]:
    """Return what the table does not show, or what a reader could overlook in it."""
    remarks = []
    if result.failure:
        remarks.append(f"Failed: {result.failure}")
        losses = f"{result.lost} of {result.accepted} accepted scans did not complete in time."
        remarks.append(losses if result.attempted else "No scans could be counted.")
    if result.unrewarded is None:
        remarks.append("The rewards could not be counted, because PostgreSQL is unavailable.")
    if result.refusals:
        remarks.append(f"POST was not accepted: {format_refusals(result)}")
    if result.cpu_percent >= SATURATED_PERCENT:
        remarks.append(
            f"The machine was saturated ({result.cpu_percent}% CPU), which can fail probes and delay recovery. "
            "Lower the --rate of `eco2 lab chaos`, or use more cores."
        )
    return remarks


def _format_figure(figure: float | None) -> str:
    return "?" if figure is None else f"{figure:g}"


def format_table(results: Iterable[FaultResult]) -> str:
    rows = [
        ("fault", *COLUMNS),
        *((result.fault, *(_format_figure(getattr(result, name)) for name in COLUMNS)) for result in results),
    ]
    widths = [max(len(row[column]) for row in rows) for column in range(len(rows[0]))]
    return "\n".join(
        "  ".join(
            cell.rjust(width) if column else cell.ljust(width)
            for column, (cell, width) in enumerate(zip(row, widths, strict=True))
        )
        for row in rows
    )
