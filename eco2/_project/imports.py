"""Adapts the imports of a checkout's program and policy pack to the installed package, which has them in ``eco2``."""

import os
import re
from collections.abc import Collection, Iterator
from pathlib import Path

_IMPORT = re.compile(
    rb"(?m)^(?P<start>(?:\xef\xbb\xbf)?[ \t]*(?:from|import) )"
    rb"(?P<module>(?:app|infra|policies)(?:\.\w+)*)"
    rb"(?= import [(\s]*(?P<name>\w+|\*)| as )"
)
_PUBLIC = ("app.topology.", "infra.", "policies.")


def add_prefix(code: bytes, root: Path, own_files: Collection[Path] = ()) -> bytes:
    """Return the code with ``eco2.`` before each module that Eco² has in ``root``, and that no own file may be."""

    def is_own(module: str) -> bool:
        return any(f".{module}." in f".{'.'.join(file.parts)}" for file in own_files)

    def qualify(match: re.Match[bytes]) -> bytes:
        module = match["module"].decode()
        imported = f"{module}.{match['name'].decode()}" if match["name"] and "." not in module else module
        if not f"{imported}.".startswith(_PUBLIC) or is_own(imported):
            return match[0]
        if _has_module(root, imported):
            return match["start"] + b"eco2." + match["module"]
        # The other names of `infra` were the components.
        return match["start"] + b"eco2" if match["name"] and module == "infra" and not is_own(module) else match[0]

    return _IMPORT.sub(qualify, code)


def list_python_files(folder: Path) -> Iterator[Path]:
    """Yield the Python files below the folder, without those of environments and hidden folders."""
    for parent, subfolders, files in os.walk(folder):
        subfolders[:] = [name for name in subfolders if _may_hold_code(Path(parent, name))]
        yield from (Path(parent, name) for name in files if name.endswith(".py") and not name.startswith("."))


def _may_hold_code(folder: Path) -> bool:
    return not (folder.name.startswith(".") or folder.name == "node_modules" or os.path.exists(folder / "pyvenv.cfg"))


def _has_module(folder: Path, module: str) -> bool:
    path = folder.joinpath(*module.split("."))
    return path.is_dir() or path.with_suffix(".py").is_file()
