"""Writes a project's GitHub workflows: one previews pull requests, and the others are those of Eco²'s checkout.

GitHub ends a job after six hours. With three brokers, the timeouts of Eco²'s own stack add up to less than five, and
each further broker adds 35 minutes.
"""

import json
from collections.abc import Mapping
from importlib import metadata
from pathlib import Path

from eco2._project.stack_file import list_stacks, read_stack_file

FOLDER = Path(".github/workflows")
_PREVIEW = "eco2-preview.yml"
_SHARED = ("deploy.yml", "drift.yml", "stack.yml")
_INSTALL = "(cd stacks && python3 -m venv .venv && .venv/bin/pip install --quiet --requirement requirements.txt)"


def write_workflows(root: Path, project: Path, image_key: str) -> list[Path]:
    """Writes the workflows that do not exist, and returns them. ``root`` is the folder of Eco²'s own files."""
    folder = json.dumps(project.resolve().relative_to(find_repository_root(project)).as_posix(), ensure_ascii=False)
    placeholders = {
        "__STACKS__": ", ".join(list_stacks(project)),
        "__PROJECT__": read_stack_file(project / "Pulumi.yaml")["name"],
        "__PULUMI__": metadata.version("pulumi"),
        "__FOLDER__": folder,
    }
    differences = {
        "workflows/stack.yml": "workflows/eco2-stack.yml",
        "working-directory: .": f"working-directory: {folder}",
        "make install": _INSTALL,
        "source .venv/": "source stacks/.venv/",
        "eco2:appImage": image_key,
    }
    texts = {_PREVIEW: _read_with_replacements(Path(__file__).with_name(_PREVIEW), placeholders)}
    texts |= {f"eco2-{name}": _read_with_replacements(root / FOLDER / name, differences) for name in _SHARED}
    missing = [name for name in texts if not (project / FOLDER / name).exists()]
    (project / FOLDER).mkdir(parents=True, exist_ok=True)
    for name in missing:
        (project / FOLDER / name).write_text(texts[name], "utf-8")
    return [FOLDER / name for name in missing]


def _read_with_replacements(file: Path, replacements: Mapping[str, str]) -> str:
    text = file.read_text("utf-8")
    for old, new in replacements.items():
        text = text.replace(old, new)
    return text


def find_repository_root(project: Path) -> Path:
    """Returns the root of the surrounding Git repository, or the project's folder if there is none."""
    project = project.resolve()
    return next((folder for folder in (project, *project.parents) if (folder / ".git").exists()), project)
