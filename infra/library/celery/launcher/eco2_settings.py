"""Makes every Celery app of this process fit the vhost, whose quorum queues it may not declare.

The settings are overridden where Celery reads them. So it does not matter when or how the app sets its own: with a
namespace, by the names of Celery 3, by ``config_from_object``, by ``conf.update`` or in the environment.
"""

from __future__ import annotations

import json
import os
from typing import Any

import eco2_call_limits  # type: ignore[import-not-found]
import eco2_sending  # type: ignore[import-not-found]
from celery.app import defaults
from celery.app.utils import Settings

_GIVEN = json.loads(os.environ["ECO2_CELERY_SETTINGS"])
QUEUES: dict[str, dict[str, Any]] = _GIVEN.pop("task_queues")

OVERRIDES: dict[str, Any] = {
    # The broker URL alone determines the connection.
    "broker_transport": None,
    "broker_login_method": None,
    "broker_use_ssl": False,
    # The vhost has quorum queues only, and its users have no permissions for other names than these.
    "broker_native_delayed_delivery_queue_type": "quorum",
    "worker_detect_quorum_queues": True,
    "worker_direct": False,
    "control_exchange": "celery",
    "event_exchange": "celeryev",
    "event_queue_prefix": "celeryev",
    # Upper-case keys are copies, for programs that pass the variable to ``conf.update``.
    **{key: value for key, value in _GIVEN.items() if key.islower()},
}
OPTION_DEFAULTS: dict[str, dict[str, Any]] = {
    # Well below the 30 s after which gunicorn kills a process.
    "broker_transport_options": {"confirm_timeout": 10},
    "result_backend_transport_options": {},
}
"""These two settings are merged with the app's own."""


def install_settings() -> None:
    # RabbitMQ 4.3 refuses queues that are neither durable nor exclusive.
    change_defaults({"control_queue_exclusive": True, "event_queue_exclusive": True})
    _override_settings()
    _override_broker(os.environ.get("ECO2_BROKER_URL") or os.environ["CELERY_BROKER_URL"])
    eco2_sending.install_task_routing(QUEUES)
    eco2_call_limits.install_recording()


def change_defaults(changed: dict[str, Any]) -> None:
    """Replaces Celery's defaults, so the app's own settings win."""
    defaults.DEFAULTS.update(changed)
    # For apps that use the names of Celery 3.
    old_names = defaults._TO_OLD_KEY
    defaults._OLD_DEFAULTS.update({old_names.get(key, key): value for key, value in changed.items()})


def _override_settings() -> None:
    read = Settings.__getitem__

    def get_with_overrides(settings: Any, key: str) -> Any:
        if key not in OVERRIDES:
            return read(settings, key)
        if key not in OPTION_DEFAULTS:
            return OVERRIDES[key]
        app_value = read(settings, key)
        # In place, because apps also write ``app.conf.broker_transport_options["name"] = value``.
        options = app_value if isinstance(app_value, dict) else dict(app_value or {})
        options.update({**OPTION_DEFAULTS[key], **options, **OVERRIDES[key]})
        return options

    Settings.__getitem__ = get_with_overrides


def _override_broker(url: str) -> None:
    """Celery reads these three from the environment first, which the app or its entrypoint may have changed."""
    for name in ("broker_url", "broker_read_url", "broker_write_url"):
        setattr(Settings, name, property(lambda _: url))
