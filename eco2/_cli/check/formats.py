"""Prints a report as text, as JSON, or as the annotations of a GitHub workflow."""

import json
import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import asdict

from eco2._base.console import replace_control_characters
from eco2._cli.check.report import MISTAKE, Report
from eco2._cli.check.results import STANDARD_INPUT, Failure

_LINE = re.compile(r"line (\d+)")


def _format_text(report: Report) -> Iterator[str]:
    for record in report.records:
        yield from map(replace_control_characters, [*report.describe(record), ""])
    yield from (f"Note: {replace_control_characters(note)}" for note in report.notes)
    yield from report.summarize()


def _format_json(report: Report) -> Iterator[str]:
    results = report.results
    errors = [{"file": item.file or None, "line": _find_line(item), "message": item.message} for item in results.errors]
    document = {
        "findings": list(map(asdict, report.records)),
        "errors": errors,
        "notes": report.notes,
        "skipped": list(results.skipped),
        "checked": report.checked | {"series": [f"{major}.{minor}" for major, minor in report.series]},
        "totals": report.totals,
    }
    yield json.dumps(document, indent=2)


def _format_github(report: Report) -> Iterator[str]:
    """Every text from a file is inside a command, because the runner also looks for commands within other lines."""
    for error in report.results.errors:
        yield _annotate("error", [str(error)], error.file, _find_line(error))
    for record in report.records:
        level = "error" if record.level == MISTAKE else "warning"
        yield _annotate(level, report.describe(record), record.file, record.line, record.id)
    yield from (_annotate("notice", [note]) for note in report.notes)
    yield from report.summarize()


def _find_line(error: Failure) -> int | None:
    match = _LINE.match(error.message)
    return int(match[1]) if match else None


def _annotate(level: str, lines: Sequence[str], file: str = "", line: int | None = None, title: str = "") -> str:
    place = {"file": _locate_in_repository(file), "line": line} if file not in ("", STANDARD_INPUT) else {}
    properties = ",".join(
        f"{name}={_escape(str(value)).replace(':', '%3A').replace(',', '%2C')}"
        for name, value in (place | {"title": title or "eco2 check"}).items()
        if value
    )
    return f"::{level} {properties}::{'%0A'.join(map(_escape, lines))}"


def _escape(text: str) -> str:
    return replace_control_characters(text).replace("%", "%25")


def _locate_in_repository(file: str) -> str:
    """GitHub needs a path from the repository's root, even if the step has another working directory."""
    root = os.path.join(os.path.abspath(os.environ.get("GITHUB_WORKSPACE", "")), "")
    return os.path.abspath(file).removeprefix(root).replace(os.sep, "/")


FORMATS = {"text": _format_text, "json": _format_json, "github": _format_github}
