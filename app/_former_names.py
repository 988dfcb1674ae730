"""An import hook for the released modules of ``app`` that have moved.

The images contain only this package, so it cannot use the hook in eco2/_top_level.py.
"""

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import CodeType, ModuleType

_MIGRATIONS = ("m0001_tables", "m0002_events", "m0003_erasures", "m0004_outbox_progress")

MOVED = {
    **{name: f"messaging.{name}" for name in ("amqp_io", "broker", "confirms", "fanout", "messages", "publishing")},
    **{name: f"runtime.{name}" for name in ("health", "logs", "startup")},
    **{name: f"api.{name}" for name in ("cancellation", "erasure")},
    **{name: f"domain.{name}" for name in ("problem", "users")},
    **{name: f"network.{name}" for name in ("addresses", "resolver")},
    **{f"api.photos.{name}": f"photos.{name}" for name in ("jpeg", "metadata", "pictures")},
    **{f"character.{name}": f"db.{name}" for name in ("database", "migrate", "migrations.env", "tables")},
    **{f"character.migrations.versions.{name}": f"db.migrations.versions.{name}" for name in _MIGRATIONS},
    **{f"savers.{name}": f"events.{name}" for name in ("batch", "saving")},
    **dict.fromkeys(("api.photos", "character.migrations", "character.migrations.versions"), ""),
    "api.metadata": "photos.jpeg photos.metadata",
    "api.pictures": "photos.pictures",
    "builtin_model.download": "photos.download",
    "celery_app": "messaging.configuration celery",
    "character.rewards": "domain.rewards",
    "steps.reward": "character.reward_step",
    "worker.tasks": "tasks",
    "model": "model_client.chat",
    "model_errors": "model_client.errors",
    "model_http": "model_client.transport",
}
"""Maps each former module to the modules that now define its names. A former package has none."""

_CURRENT = {f"{__package__}.{old}": [f"{__package__}.{name}" for name in new.split()] for old, new in MOVED.items()}


class FormerNameFinder:
    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        return ModuleSpec(name, self, is_package=not _CURRENT[name]) if name in _CURRENT else None  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        current = [import_module(name) for name in _CURRENT[module.__name__]]
        if len(current) == 1:
            sys.modules[module.__name__] = current[0]
        for part in current:
            vars(module).update({name: value for name, value in vars(part).items() if not name.startswith("__")})

    def get_code(self, name: str) -> CodeType:
        """Serves ``python -m``."""
        return compile(f"import runpy; runpy.run_module({_CURRENT[name][-1]!r}, None, '__main__', True)", name, "exec")
