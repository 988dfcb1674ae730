"""Compares the code and the settings of a project's policy packs."""

import os
from pathlib import Path
from typing import Any

from eco2._base.errors import CliError
from eco2._cli.preview.differences import diff_values, format_value
from eco2._cli.preview.report import Report, Section, summarize_files
from eco2._cli.preview.sides import has_changed
from eco2._project.policy_packs import find_packs, read_configuration
from eco2._project.stack_file import list_stacks

_GENERATED_FOLDERS = ("__pycache__", "node_modules", "venv")


def add_changes(report: Report, base: Path, project: Path, stack: str) -> None:
    """Adds the differences between the two projects' files. Raises ``CliError``."""
    new_packs = _read_packs(project, stack)
    try:
        old_packs = _read_packs(base, stack)
    except CliError as error:
        reason = str(error).removeprefix(f"{base}{os.sep}")
        report.add(Section.NOT_COMPARED, "the policies, because the base's configuration is invalid", [reason])
        return
    for pack in old_packs.keys() - new_packs.keys():
        report.add(Section.SAFEGUARDS, f"remove the policy pack {pack}")
    settings_files = {f"{name}.json" for folder in (base, project) for name in list_stacks(folder)}
    for pack, rules in new_packs.items():
        old_rules = old_packs.get(pack, {})
        for rule in old_rules.keys() | rules.keys():
            _add_rule(report, rule, _rule_settings(old_rules.get(rule)), _rule_settings(rules.get(rule)))
        if pack not in old_packs:
            report.add(Section.OTHER, f"add the policy pack {pack}")
            continue
        files = sorted(
            file for file in _list_code(base, pack) | _list_code(project, pack) if file.name not in settings_files
        )
        if changed := [file for file in files if has_changed(base / file, project / file)]:
            report.add(Section.SAFEGUARDS, f"change the code of the policy pack {pack}", summarize_files(changed))


def _list_code(project: Path, pack: Path) -> set[Path]:
    files = set()
    for folder, subfolders, names in os.walk(project / pack):
        subfolders[:] = [name for name in subfolders if not name.startswith(".") and name not in _GENERATED_FOLDERS]
        files |= {Path(folder, name) for name in names if not name.startswith(".") and not name.endswith(".md")}
    return {file.relative_to(project) for file in files}


def _add_rule(report: Report, rule: str, old: dict[str, Any], new: dict[str, Any]) -> None:
    for change in diff_values(old, new):
        if change.path.startswith("exempt.") and change.old is None:
            title = f"exempt {change.path.removeprefix('exempt.')} from the policy {rule}"
            report.add(Section.SAFEGUARDS, title, [f"reason: {format_value(change.new)}"])
        else:
            report.add(Section.SAFEGUARDS, f"update the policy {rule}", change.format_lines())


def _rule_settings(entry: object) -> dict[str, Any]:
    return {"exempt": {}, **(entry if isinstance(entry, dict) else {"enforcementLevel": entry})}


def _read_packs(project: Path, stack: str) -> dict[Path, dict[str, Any]]:
    packs = find_packs(project, stack)
    return {folder.relative_to(project): read_configuration(file) for folder, file in packs.items()}
