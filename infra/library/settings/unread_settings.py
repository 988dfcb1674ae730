"""Refuses the ``eco2:`` settings that nothing reads. Pulumi accepts them silently, although they have no effect."""

import os
import re
import shlex
import sys
import traceback
from collections.abc import Collection, Iterator, Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import Any

import pulumi
import yaml

from eco2._libyaml import SafeLoader

from ..engine.errors import SettingsError
from ..engine.rollback import REPLACED_IMAGES, ROLLED_BACK_AT, ROLLED_BACK_TO
from ..kubernetes.manifests import find_project_root
from .keys import declarations

_PROJECT = "eco2"
"""In a project of this name, the program's own settings share Eco²'s namespace."""
_PREFIX = f"{_PROJECT}:"
_WRITTEN_BY_COMMANDS = (ROLLED_BACK_TO, ROLLED_BACK_AT, REPLACED_IMAGES)
_ARGUMENTS = {
    "backup|awsBackups": "pass backups=Backups(...) to PostgreSQL",
    "restore": "pass restore=Restore(...) to PostgreSQL",
    "alert(Webhook|Slack|Receiver)": "pass receivers=AlertReceivers(...) to Monitoring",
    "highAvailability": "pass high_availability=True to Redis, and instances=3 to PostgreSQL",
    "rabbitmq": "use the arguments of RabbitMQ",
    "redis": "use the arguments of Redis",
    "postgresImage": "set eco2:postgresClusterImage",
    "postgres": "use the arguments of PostgreSQL",
    "": "use the components' arguments",
}
"""What replaces a setting of Eco²'s own stack in another program, by the start of its name."""
_NO_REQUEST = ("", "false", "none")
"""A setting with one of these values asks for nothing that a program could miss."""
_MIN_SIMILARITY = 0.85
_READS_ALL = re.compile(r"\bsettings\.(load|read)\(|\binfra\.config\.settings\b")
_OPENS_NAMESPACE = re.compile(r"""Config\((name=)?["']eco2["']""")


def refuse_unread_settings(read_names: Collection[str]) -> None:
    """Checks the running program's settings, of which Eco² reads ``read_names``. Raises ``SettingsError``."""
    given = {**pulumi.runtime.get_config_env(), **pulumi.runtime.config.CONFIG.get()}
    root = find_project_root()
    stack = pulumi.get_stack()
    project = _read_yaml(root / "Pulumi.yaml")
    file = root / project.get("stackConfigDir", ".") / f"Pulumi.{stack}.yaml"
    # An inline program can run in the folder of another project.
    is_own_folder = project.get("name") == pulumi.get_project()
    chosen = (_read_yaml(file).get("config") or {}) if is_own_folder and file.is_file() else given
    if errors := list_unread_settings(root if is_own_folder else None, stack, chosen, given, read_names):
        raise SettingsError("\n".join(errors))


def list_unread_settings(
    root: Path | None, stack: str, chosen: Mapping[str, Any], given: Collection[str], read_names: Collection[str]
) -> list[str]:
    """Returns an error for each setting that neither Eco² nor the program of the project in ``root`` reads.

    ``chosen`` has the values in the stack's file. The other ``given`` keys only have to exist: previews and the lab add
    settings to every project, and projects can share an ESC environment.
    """
    project = _read_yaml(root / "Pulumi.yaml") if root else {}
    in_project = project.get("config") or {}
    own_declarations = in_project if project.get("name") == _PROJECT else {}
    values = {key: entry.get("value") if isinstance(entry, dict) else entry for key, entry in in_project.items()}
    values |= chosen
    errors = {}
    for key in sorted({*given, *values}.difference(_WRITTEN_BY_COMMANDS)):
        name = key.removeprefix(_PREFIX)
        if name == key or name in read_names:
            continue
        removal = _describe_removal(name, stack, is_in_project=key not in chosen and bool({key, name} & {*in_project}))
        if name not in declarations():
            if name not in own_declarations:
                errors[name] = f"{key} is not a setting.{suggest_setting(name)} {removal}"
        elif str(values.get(key)).lower() not in _NO_REQUEST:
            remedy = next(text for start, text in _ARGUMENTS.items() if re.match(start, name))
            errors[name] = f"{key} has no effect, because only Eco²'s own stack reads it. Instead, {remedy}. {removal}"
    if not errors:
        return []
    code = "\n".join([*(_read_program(root / project.get("main", ".")) if root else ()), *_read_running_code()])
    return [error for name, error in errors.items() if not _is_read_by(code, name)]


def _describe_removal(name: str, stack: str, *, is_in_project: bool) -> str:
    if not is_in_project:
        return f"To remove it, run: pulumi config rm --stack {shlex.quote(stack)} {_PREFIX}{name}"
    return "Remove it from Pulumi.yaml."


def suggest_setting(name: str) -> str:
    """Returns a question that follows an error, or "" if no setting has a very similar name."""
    known = {setting.lower(): setting for setting in declarations()}
    matches = get_close_matches(name.lower(), known, 1, _MIN_SIMILARITY)
    return f" Did you mean {_PREFIX}{known[matches[0]]}?" if matches else ""


def _is_read_by(code: str, name: str) -> bool:
    """Returns whether the code has the name in quotes, or loads the settings of Eco²'s own stack."""
    is_named = re.search(rf"""(["']|get_config\(["']{_PREFIX}){re.escape(name)}["']""", code)
    return bool(is_named or (name in declarations() and _READS_ALL.search(code)))


def _read_program(main: Path) -> Iterator[str]:
    """Yields the code in the program's folder."""
    for folder, subfolders, files in os.walk(main.parent if main.is_file() else main):
        subfolders[:] = [name for name in subfolders if _may_hold_program(Path(folder, name))]
        yield from (_read_code(Path(folder, name)) for name in files if name.endswith(".py"))


def _read_running_code() -> Iterator[str]:
    """Yields the other code that opens Eco²'s settings, as a shared package or an inline program can."""
    if pulumi.get_project() == _PROJECT:
        callers = (_read_code(Path(frame.filename)) for frame in traceback.extract_stack())
        yield from (code for code in callers if re.search(r"pulumi\.Config\(\)", code))
    imported = (str(getattr(module, "__dict__", {}).get("__file__")) for module in list(sys.modules.values()))
    sources = (_read_code(Path(file)) for file in imported if file.endswith(".py"))
    yield from filter(_OPENS_NAMESPACE.search, sources)


def _may_hold_program(folder: Path) -> bool:
    return folder.name.isidentifier() and folder.name != "node_modules" and not os.path.exists(folder / "pyvenv.cfg")


def _read_code(file: Path) -> str:
    try:
        return file.read_text("utf-8", "replace")
    except OSError:
        return ""


def _read_yaml(file: Path) -> dict[str, Any]:
    return (yaml.load(file.read_bytes(), SafeLoader) or {}) if file.is_file() else {}
