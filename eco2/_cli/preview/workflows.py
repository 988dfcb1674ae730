"""Finds the edits with which a pull request changes its own check.

The pull request's own code writes the report, so a deliberate edit can also suppress these findings. Only a required
review prevents that.
"""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import yaml

from eco2._cli.preview.differences import diff_values
from eco2._cli.preview.report import Report, Section, summarize_files
from eco2._cli.preview.sides import has_changed

_FILES = (".github/workflows/*.y*ml", ".github/actions/**/*.y*ml")
_RUNS_CHECK = re.compile(r"\beco2\W+(preview|check|deploy|github-report)\b|\bmake\b.*\bpreview\b|\bpulumi[ /]")
_LOCAL_USE = re.compile(r"""\buses:\s*["']?\./([^\s"']+)""")
_OWNERS = ("CODEOWNERS", ".github/CODEOWNERS", "docs/CODEOWNERS")
_REPORT_CODE = Path(__file__).resolve().parents[1]


def add_changes(report: Report, base: Path, head: Path) -> None:
    """Compares two versions of a repository's root folder."""
    for name in sorted({*_list_workflows(base), *_list_workflows(head)}):
        old, new = (_read_yaml(root / name) for root in (base, head))
        if old != new:
            report.hide_secrets([old, new])
            verb = "add" if old is None else "remove" if new is None else "change"
            details = report.format_changes(diff_values(old, new)) if old and new else []
            report.add(Section.SAFEGUARDS, f"{verb} the check's workflow {name}", details)
    for owners in _OWNERS:
        if (base / owners).is_file() and has_changed(base / owners, head / owners):
            report.add(Section.SAFEGUARDS, f"change the required reviewers in {owners}")
    if changed := [name for name in _list_report_code(head) if has_changed(base / name, head / name)]:
        report.add(Section.SAFEGUARDS, "change the code of this report", summarize_files(changed))


def _list_workflows(root: Path) -> set[Path]:
    """Returns the workflows that run Eco² or Pulumi, with their callers and the local actions that they use."""
    texts = {file.relative_to(root): _read_text(file) for pattern in _FILES for file in root.glob(pattern)}
    uses = {name: [Path(path) for path in _LOCAL_USE.findall(text)] for name, text in texts.items()}
    checks = {name for name, text in texts.items() if _RUNS_CHECK.search(text)}
    callers = {name for name in texts if not checks.isdisjoint(uses[name])}
    used = [path for name in checks for path in uses[name]]
    return checks | callers | {name for name in texts if any(map(name.is_relative_to, used))}


def _list_report_code(head: Path) -> Iterator[Path]:
    """In a checkout, the pull request's own code writes the report."""
    if (head / "eco2" / "_cli").resolve() == _REPORT_CODE:
        files = (*_REPORT_CODE.glob("preview/**/*.py"), _REPORT_CODE / "github.py")
        yield from sorted(file.relative_to(head) for file in files)


def _read_text(file: Path) -> str:
    """Refuses no file, because a pull request cannot fix its base. Invalid bytes stay visible as escapes."""
    content = file.read_bytes() if file.is_file() else b""
    return content.decode(json.detect_encoding(content), "backslashreplace")


def _read_yaml(file: Path) -> object:
    """Returns the text of an invalid file. BaseLoader keeps the key ``on`` from becoming a boolean."""
    text = _read_text(file)
    with suppress(yaml.YAMLError):
        return yaml.load(text, Loader=yaml.BaseLoader)
    return text
