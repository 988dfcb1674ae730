"""Makes the base import its own code, and records the files and variables that a program reads."""

import inspect
import os
import sys
from collections.abc import Collection
from typing import Any

from .process import JOURNAL, OPTIONS, is_installed, is_within


def import_from_base() -> None:
    """Redirects editable packages and PYTHONPATH from the working tree to the base's files."""
    sys.path[:] = map(_relocate, sys.path)
    for name, module in sys.modules.items():
        # setuptools installs some editable packages through an import hook.
        if name.startswith("__editable__") and (folders := getattr(module, "MAPPING", None)):
            folders.update({package: _relocate(folder) for package, folder in folders.items()})
        # A .pth file may already have imported a package.
        search_path = inspect.getattr_static(module, "__path__", None)
        if isinstance(search_path, list) and name != __package__:
            search_path[:] = map(_relocate, search_path)


def _relocate(path: str) -> str:
    real = os.path.realpath(path)
    if is_installed(path) or is_within(real, OPTIONS.base) or not is_within(real, OPTIONS.working_tree):
        return path
    return os.path.normpath(os.path.join(OPTIONS.base, os.path.relpath(real, OPTIONS.working_tree)))


def record_reads() -> None:
    def record_file(event: str, arguments: tuple[Any, ...]) -> None:
        if event == "open" and isinstance(arguments[0], str | os.PathLike):
            path = os.path.abspath(os.fsdecode(arguments[0]))
            is_read = not arguments[2] & (os.O_WRONLY | os.O_RDWR)
            if is_read and not (is_installed(path) or path.endswith((".py", ".pyc")) or path in JOURNAL.files):
                JOURNAL.files.append(path)

    class RecordingEnvironment(type(os.environ)):  # type: ignore[misc]
        def __getitem__(self, name: str) -> Any:
            if name not in JOURNAL.variables:
                JOURNAL.variables.append(name)
            return super().__getitem__(name)

    sys.addaudithook(record_file)
    os.environ.__class__ = RecordingEnvironment


def list_modules(preloaded: Collection[str]) -> list[str]:
    modules = [module for name, module in sys.modules.items() if name not in preloaded]
    # Reading an attribute in the usual way would load the lazy modules of Pulumi's SDKs.
    files = (inspect.getattr_static(module, "__file__", None) for module in modules)
    paths = (os.path.abspath(file) for file in files if isinstance(file, str))
    return sorted({os.path.realpath(path) for path in paths if not is_installed(path)})
