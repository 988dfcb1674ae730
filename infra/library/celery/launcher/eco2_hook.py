"""Applies ``eco2_settings`` when a process imports Celery.

Every Python process of a pod loads this module. It imports neither Celery nor sockets or threads, so that other
programs start as fast as before and gevent can still patch first.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import module_from_spec
from types import ModuleType

_OLDEST_CELERY = (5, 5)
"""The first version that delays tasks in quorum queues."""


def install() -> None:
    if "ECO2_CELERY_SETTINGS" in os.environ and not is_installed():
        sys.meta_path.insert(0, _Finder)


def is_installed() -> bool:
    return _Finder in sys.meta_path


def import_shadowed_module(name: str) -> None:
    """Imports the image's own ``sitecustomize`` or ``usercustomize``, which comes after ours on ``sys.path``."""
    has_hook = [os.path.exists(os.path.join(folder, "eco2_hook.py")) for folder in sys.path]
    later = [folder for index, folder in enumerate(sys.path) if any(has_hook[:index]) and not has_hook[index]]
    spec = PathFinder.find_spec(name, later)
    if spec is not None and spec.loader is not None:
        sys.modules[name] = module_from_spec(spec)
        spec.loader.exec_module(sys.modules[name])


class _Finder:
    @staticmethod
    def find_spec(name: str, path: Sequence[str] | None = None, target: object = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path) if name == "celery.app" else None
        if spec is None or spec.loader is None:
            return None
        execute = spec.loader.exec_module

        def execute_and_configure(module: ModuleType) -> None:
            _check_version()
            execute(module)
            import eco2_settings  # type: ignore[import-not-found]

            eco2_settings.install_settings()

        spec.loader.exec_module = execute_and_configure  # type: ignore[method-assign]
        return spec


def _check_version() -> None:
    import celery

    if celery.VERSION[:2] < _OLDEST_CELERY:
        oldest = ".".join(map(str, _OLDEST_CELERY))
        raise SystemExit(f"The image has Celery {celery.__version__}: install Celery {oldest} or later in it.")
