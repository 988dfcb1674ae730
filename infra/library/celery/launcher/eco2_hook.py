"""Applies ``eco2_settings`` and the patches of Celery when a process imports it.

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

OLDEST_CELERY = (5, 5)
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
        spec = PathFinder.find_spec(name, path) if name in _PATCHES else None
        if spec is None or spec.loader is None:
            return None
        execute = spec.loader.exec_module

        def execute_and_patch(module: ModuleType) -> None:
            _check_version()
            execute(module)
            _PATCHES[name](module)

        spec.loader.exec_module = execute_and_patch  # type: ignore[method-assign]
        return spec


def _install_settings(_: ModuleType) -> None:
    import eco2_settings  # type: ignore[import-not-found]

    eco2_settings.install_settings()


def _keep_limit_settings_local(module: ModuleType) -> None:
    """Leaves the time limits in the settings to the worker's pool. Celery 5.7 would send them with every task."""
    task = module.Task
    task.from_config = tuple(pair for pair in task.from_config if pair[0] not in ("time_limit", "soft_time_limit"))


_PATCHES = {"celery.app": _install_settings, "celery.app.task": _keep_limit_settings_local}
"""``_install_settings`` cannot import the second module, which needs others that may still be loading."""


def _check_version() -> None:
    import celery

    if celery.VERSION[:2] < OLDEST_CELERY:
        oldest = ".".join(map(str, OLDEST_CELERY))
        raise SystemExit(f"The image has Celery {celery.__version__}: install Celery {oldest} or later in it.")
