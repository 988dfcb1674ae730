"""Gives a checkout the import paths of the installed package, such as ``eco2.infra`` for ``infra``."""

import sys
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, ModuleType

_PACKAGES = ("eco2.app", "eco2.infra", "eco2.policies")


class _Aliases(MetaPathFinder, Loader):
    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        is_alias = ".".join(name.split(".")[:2]) in _PACKAGES and find_spec(name.removeprefix("eco2."))
        return ModuleSpec(name, self) if is_alias else None

    def exec_module(self, module: ModuleType) -> None:
        """Makes an alias, not a copy: objects from both names have to work with each other."""
        sys.modules[module.__name__] = import_module(module.__name__.removeprefix("eco2."))

    def get_code(self, name: str) -> CodeType:
        """Serves ``python -m``."""
        module = name.removeprefix("eco2.")
        return compile(f"import runpy; runpy.run_module({module!r}, run_name='__main__')", name, "exec")


def install_aliases() -> None:
    sys.meta_path.insert(0, _Aliases())
