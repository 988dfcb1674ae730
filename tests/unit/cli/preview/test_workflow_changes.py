"""Tests which edits of a repository's workflows the report flags."""

import shutil
from pathlib import Path

import pytest

from eco2._cli.preview import workflows
from eco2._cli.preview.report import Report
from tests.common.clients import ROOT

CHECK = ".github/workflows/pull-request.yml"
GENERATED = ".github/workflows/eco2-preview.yml"


def describe_edit(tmp_path: Path, name: str, old: str, new: str | None) -> str:
    """Edits a copy of our own workflows. None removes the file."""
    base = tmp_path / "base"
    shutil.copytree(ROOT / ".github", base / ".github")
    (base / GENERATED).write_text((ROOT / "eco2" / "_project" / "eco2-preview.yml").read_text())
    (base / ".github" / "CODEOWNERS").write_text("/policies/ @platform\n")
    file = shutil.copytree(base, tmp_path / "head") / name
    text = file.read_text()
    assert old in text
    if new is None:
        file.unlink()
    else:
        file.write_text(text.replace(old, new, 1), newline="")
    workflows.add_changes(report := Report("stack dev"), base, tmp_path / "head")
    return report.text()


@pytest.mark.parametrize(
    ("name", "old", "new", "expected"),
    [
        (CHECK, "- id: preview", "- continue-on-error: true\n        id: preview", 'continue-on-error: added "true"'),
        (CHECK, "  merge_group:\n", "", "on.merge_group: removed"),
        (CHECK, "jobs:", "jobs: [", f"change the check's workflow {CHECK}"),
        (GENERATED, "eco2 preview", "true", "jobs.preview.steps[4].run"),
        (GENERATED, "", None, f"remove the check's workflow {GENERATED}"),
        (".github/workflows/deploy.yml", "environment: prod\n", "environment: dev\n", '"prod" -> "dev"'),
        (".github/actions/setup/action.yml", "shell: bash", "shell: sh", '"bash" -> "sh"'),
        (".github/CODEOWNERS", "/policies/", "/docs/", "change the required reviewers"),
    ],
)
def test_edit_of_the_check_needs_a_review(tmp_path: Path, name: str, old: str, new: str | None, expected: str) -> None:
    report = describe_edit(tmp_path, name, old, new)
    assert report.startswith("Review carefully")
    assert expected in report


@pytest.mark.parametrize(
    ("name", "old", "new"),
    [
        (CHECK, "# Required checks", "\ufeff# The required checks"),
        (CHECK, "jobs:\n", "jobs:\r\n"),
        (".github/workflows/audit.yml", "ubuntu-24.04", "ubuntu-26.04"),
        (".github/dependabot.yml", "version: 2", "version: 3"),
    ],
)
def test_comment_or_unrelated_workflow_is_no_change(tmp_path: Path, name: str, old: str, new: str) -> None:
    assert describe_edit(tmp_path, name, old, new).startswith("No changes")


def test_edit_of_workflow_in_utf16_is_flagged(tmp_path: Path) -> None:
    for side, command in (("base", "eco2 preview"), ("head", "exit")):
        (file := tmp_path / side / CHECK).parent.mkdir(parents=True)
        file.write_text(f"run: {command}\n", "utf-16", newline="\r\n")
    workflows.add_changes(report := Report("stack dev"), tmp_path / "base", tmp_path / "head")
    assert '"eco2 preview" -> "exit"' in report.text()
