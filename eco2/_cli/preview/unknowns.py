"""Names what a comparison has replaced with placeholders, and reports the changes that concern it."""

from pathlib import Path

from eco2._cli.preview.injected.eco2_offline.protocol import Journal
from eco2._cli.preview.report import Report, Section
from eco2._cli.preview.sides import Side, has_changed
from eco2._engine.events import Events
from eco2._engine.markers import UNKNOWN
from eco2._project.stack_file import read_stack_file

ALTERNATIVE = "compare with the deployed stack, as docs/how-to/ci-and-gitops.md#compare-with-the-deployed-stack shows"
_LISTED_LOOKUPS = 4


def describe_lookups(journal: Journal, *, has_failed: bool) -> str:
    names = sorted({journal.origins[lookup] for lookup in journal.lookups})
    # "url of the stack platform" says more than "the stack platform".
    names = [name for name in names if not any(other.endswith(f" of {name}") for other in names)]
    more = len(names) - _LISTED_LOOKUPS
    listed = "; ".join(names[:_LISTED_LOOKUPS]) + (f"; and {more} more" if more > 0 else "")
    if has_failed:
        return f"The program got placeholders for {listed}: if it needs the real values, {ALTERNATIVE}."
    return f"These values are unknown, so they were not compared: {listed}."


def add_changes(report: Report, old: Journal, new: Journal) -> None:
    for lookup in set(new.lookups) - set(old.lookups):
        report.add(Section.NOT_COMPARED, f"a new or changed look-up: {new.origins[lookup]}")
    for digest in new.functions.keys() - old.functions.keys():
        report.add(Section.NOT_COMPARED, f"a new or changed function at {new.functions[digest]}")


def add_hidden_code_changes(
    report: Report, events: Events, journal: Journal, base: Side, head: Side, *, has_esc: bool
) -> None:
    """An edit without a visible effect may be in a branch that only the real values take."""
    if report.has_program_changes:
        return
    if has_esc or journal.lookups or any(UNKNOWN in str(step.new) for step in events.steps.values()):
        for file in {_find_entry_point(head.project), *map(Path, journal.modules)}:
            if file.is_relative_to(head.root) and has_changed(_find_in_base(file, base, head), file):
                name = file.relative_to(head.root)
                report.add(Section.NOT_COMPARED, f"{name} has changed, and its effect may depend on unknown values")


def _find_entry_point(project: Path) -> Path:
    main = (project / str(read_stack_file(project / "Pulumi.yaml").get("main", "."))).resolve()
    return main if main.is_file() else main / "__main__.py"


def _find_in_base(file: Path, base: Side, head: Side) -> Path:
    if file.is_relative_to(head.project):
        return base.project / file.relative_to(head.project)
    return base.root / file.relative_to(head.root)
