"""The state of the program's process."""

import json
import os
import sys

from .protocol import VARIABLE, Journal, Options

OPTIONS = Options(**json.loads(os.environ[VARIABLE]))
JOURNAL = Journal()
ROOT = OPTIONS.base or OPTIONS.working_tree or os.getcwd()
_INSTALLED = (sys.prefix, sys.base_prefix, os.path.dirname(__file__))
_LAUNCHER = "pulumi-language-python-exec"
"""This script comes with the Pulumi CLI, which may be installed inside the repository."""


def is_within(path: str, folder: str) -> bool:
    return f"{path}{os.sep}".startswith(os.path.join(folder, ""))


def is_installed(path: str) -> bool:
    """Returns whether a file belongs to Python, to Pulumi, to an installed package or to this one."""
    if "site-packages" in path or path.startswith("<") or path.endswith(_LAUNCHER):
        return True
    return any(is_within(path, folder) for folder in _INSTALLED)


def format_location(frames: list[tuple[str, int]]) -> str:
    """Returns the last of the files and lines that belongs to the program, or else the last one."""
    file, line = next((frame for frame in reversed(frames) if not is_installed(frame[0])), frames[-1])
    return f"{os.path.relpath(file, ROOT) if is_within(file, ROOT) else os.path.basename(file)}:{line}"
