"""Adapts the imports of a checkout's program and policy pack to the installed package, which has them in ``eco2``."""

import re
from collections.abc import Sequence
from pathlib import Path

_IMPORT = re.compile(rb"(?<=from )(app|infra|policies)(\.\w+)+(?= import )")


def add_prefix(code: bytes, root: Path, own_folders: Sequence[Path] = ()) -> bytes:
    """Return the code with ``eco2.`` before each module that Eco² has in ``root``, and that no own folder has."""

    def qualify(match: re.Match[bytes]) -> bytes:
        module = match[0].decode()
        is_ours = _has_module(root, module) and not any(_has_module(folder, module) for folder in own_folders)
        return b"eco2." + match[0] if is_ours else match[0]

    return _IMPORT.sub(qualify, code)


def _has_module(folder: Path, module: str) -> bool:
    path = folder.joinpath(*module.split("."))
    return path.is_dir() or path.with_suffix(".py").is_file()
