"""Adapts the imports of a checkout's program and policy pack to the installed package, which has them in ``eco2``."""

import re
from pathlib import Path

_IMPORT = re.compile(
    rb"(?m)^(?P<start>(?:\xef\xbb\xbf)?[ \t]*(?:from|import) )"
    rb"(?P<module>(?:app|infra|policies)(?:\.\w+)*)"
    rb"(?= import [(\s]*(?P<name>\w+|\*)| as )"
)
_PUBLIC = ("app.topology.", "infra.", "policies.")


def add_prefix(code: bytes, root: Path) -> bytes:
    """Return the code with ``eco2.`` before each public module that Eco² has in ``root``."""

    def qualify(match: re.Match[bytes]) -> bytes:
        module = match["module"].decode()
        imported = f"{module}.{match['name'].decode()}" if match["name"] and "." not in module else module
        if f"{imported}.".startswith(_PUBLIC) and _has_module(root, imported):
            return match["start"] + b"eco2." + match["module"]
        return match[0]

    return _IMPORT.sub(qualify, code)


def _has_module(folder: Path, module: str) -> bool:
    path = folder.joinpath(*module.split("."))
    return path.is_dir() or path.with_suffix(".py").is_file()
