"""The two sides of a comparison, and how the working tree's project is found in the base.

Each side runs its own code, including path dependencies and submodules. The base has no files that Git ignores, so an
asset that Git ignores always counts as changed.
"""

import ast
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from eco2._base.errors import CliError
from eco2._cli.preview.commits import list_working_files
from eco2._project.stack_file import find_stack_file, list_stacks, read_stack_file

_PROJECT_FILE = "Pulumi.yaml"


class BrokenBase(CliError):
    """The base does not run, so nothing can be compared with it."""


@dataclass(frozen=True)
class Side:
    root: Path
    """The working tree, or the folder with the base's files."""
    project: Path

    @property
    def name(self) -> str:
        return str(read_stack_file(self.project / _PROJECT_FILE).get("name"))

    @property
    def location(self) -> Path:
        return self.project.relative_to(self.root)


def find_base(root: Path, head: Side, stack: str) -> Side | None:
    """Returns the base's project of the same name, or None if the stack is new. Raises ``CliError``."""
    file = root / head.location / _PROJECT_FILE
    same_folder = list(_read_projects(root, filter(Path.is_file, [file])))
    if file.is_file() and not same_folder:
        raise BrokenBase(f"{file} is not a valid project file")
    found = [side for side in same_folder if side.name == head.name and _has_stack(side, stack)]
    if not found:
        projects = _read_projects(root, root.rglob(_PROJECT_FILE))
        found = [side for side in projects if side.name == head.name and _has_stack(side, stack)]
        found = [side for side in found if not (head.root / side.location / _PROJECT_FILE).exists()] or found
    if len(found) > 1:
        folders = " and ".join(str(side.location) for side in found)
        raise CliError(f"the base has the project {head.name} in {folders}. Move one project in each pull request")
    return found[0] if found else None


def list_vanished_stacks(root: Path, head: Side) -> list[str]:
    """Returns the stacks that only the base has, each as PROJECT/STACK."""
    old = _read_projects(root, root.rglob(_PROJECT_FILE))
    new = [head, *_read_projects(head.root, list_working_files(head.root, f":(glob)**/{_PROJECT_FILE}"))]
    before, after = (
        {f"{side.name}/{name}" for side in sides for name in list_stacks(side.project)} for sides in (old, new)
    )
    return sorted(before - after)


def _has_stack(side: Side, stack: str) -> bool:
    return find_stack_file(side.project, stack).is_file()


def _read_projects(root: Path, files: Iterable[Path]) -> Iterator[Side]:
    """Skips files that are not valid projects, such as templates."""
    for file in sorted(files):
        with suppress(CliError, OSError):
            read_stack_file(file)
            yield Side(root, file.parent)


def has_changed(old: Path, new: Path) -> bool:
    """Returns whether two files differ. The comments and the layout of Python code do not count."""
    before, after = (file.read_bytes() if file.is_file() else None for file in (old, new))
    if before is not None and after is not None and before != after and new.suffix == ".py":
        with suppress(SyntaxError, ValueError):
            return ast.dump(ast.parse(before)) != ast.dump(ast.parse(after))
    return before != after
