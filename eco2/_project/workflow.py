"""Writes the GitHub workflow that previews a project's pull requests."""

import json
from importlib import metadata
from pathlib import Path

from eco2._project.stack_file import list_stacks, read_stack_file

FILE = Path(".github/workflows/eco2-preview.yml")


def write_workflow(project: Path) -> list[Path]:
    """Writes the workflow unless it exists, and returns the written files."""
    if (project / FILE).exists():
        return []
    text = Path(__file__).with_name(FILE.name).read_text("utf-8")
    for placeholder, value in {
        "__STACKS__": ", ".join(list_stacks(project)),
        "__PROJECT__": read_stack_file(project / "Pulumi.yaml")["name"],
        "__PULUMI__": metadata.version("pulumi"),
        "__FOLDER__": json.dumps(
            project.resolve().relative_to(find_repository_root(project)).as_posix(), ensure_ascii=False
        ),
    }.items():
        text = text.replace(placeholder, value)
    (project / FILE).parent.mkdir(parents=True, exist_ok=True)
    (project / FILE).write_text(text, "utf-8")
    return [FILE]


def find_repository_root(project: Path) -> Path:
    """Returns the root of the surrounding Git repository, or the project's folder if there is none."""
    project = project.resolve()
    return next((folder for folder in (project, *project.parents) if (folder / ".git").exists()), project)
