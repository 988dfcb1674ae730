"""An import hook for released module names. It serves imports and ``python -m``.

- The installed package has ``eco2.infra``, and a checkout has ``infra``. The hook provides the other spelling, unless
  the user has a package of that name. eco2.pth installs it at every start of Python, for programs of earlier releases.
- Modules of ``infra`` and ``lab`` that have moved keep their former names.
"""

import os
import sys
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from types import CodeType, ModuleType

from . import _FOLDER, _ROOT

_FOLDERS: tuple[str, ...]
if _ROOT == _FOLDER:
    _ALIASES = {"infra": "eco2.infra", "app.topology": "eco2.app.topology"}
    _FOLDERS = ("app", "lab", "policies")
else:
    _ALIASES = {"eco2.infra": "infra", "eco2.app": "app"}
    _FOLDERS = ("eco2.policies",)

_moves: dict[str, list[str]] = {}


def add_moves(package: str, moved: dict[str, str]) -> None:
    """Registers a package's former modules, each with a space-separated list of the modules that now define its names.

    If two of them define the same name, the later one wins. ``python -m`` runs the last one. A former package has an
    empty list. Names are relative to the package, unless they start with ``eco2.``.
    """
    for old, new in moved.items():
        _moves[f"{package}.{old}"] = [name if name.startswith("eco2.") else f"{package}.{name}" for name in new.split()]


def list_moves(old: str, new: str, modules: str) -> dict[str, str]:
    """Returns the rows of modules that have moved from one package to another under the same name."""
    return {f"{old}.{module}".lstrip("."): f"{new}.{module}" for module in modules.split()}


class _TopLevel:
    def find_spec(self, name: str, path: list[str] | None = None, target: None = None) -> ModuleSpec | None:
        if name in (*_ALIASES, *_FOLDERS) and _is_user_package(name, path):
            return None
        if name in _FOLDERS:
            return PathFinder.find_spec(name, [_ROOT])
        current = _find_current_names(name)
        return None if current is None else ModuleSpec(name, self, is_package=not current)  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        """Makes an alias, not a copy: objects from both names have to work with each other."""
        current = [import_module(name) for name in _find_current_names(module.__name__) or ()]
        for part in current:
            vars(module).update({name: value for name, value in vars(part).items() if not name.startswith("__")})
        if len(current) == 1:
            sys.modules[module.__name__] = current[0]

    def get_code(self, name: str) -> CodeType:
        last = (_find_current_names(name) or [])[-1]
        return compile(f"import runpy; runpy.run_module({last!r}, None, '__main__', alter_sys=True)", name, "exec")


def _find_current_names(name: str) -> list[str] | None:
    """Returns the modules that ``name`` stands for, or None if it is an ordinary name."""
    if name in _ALIASES:
        return [_ALIASES[name]]
    for alias, package in _ALIASES.items():
        if name.startswith(f"{alias}.") and package in sys.modules and sys.modules.get(alias) is sys.modules[package]:
            from importlib.util import find_spec  # At the top, it would slow every start of Python.

            current = package + name.removeprefix(alias)
            return [current] if find_spec(current) else None
    return _moves.get(name)


def _is_user_package(name: str, path: list[str] | None) -> bool:
    """Returns whether the user has a package of this name. A folder without modules does not count."""
    if path is not None:
        return not any(folder.startswith(_FOLDER) for folder in path)
    specs = (finder.find_spec(name, None) for finder in sys.meta_path if not isinstance(finder, _TopLevel))
    spec = next(filter(None, specs), None)
    return spec is not None and (bool(spec.origin) or any(map(_has_modules, spec.submodule_search_locations or ())))


def _has_modules(folder: str) -> bool:
    return any(file.endswith(".py") and file != "__main__.py" for _, _, files in os.walk(folder) for file in files)


# It comes first. Otherwise, Python would import the folder lab/tools as a package.
sys.meta_path.insert(0, _TopLevel())  # type: ignore[arg-type]
