"""Replacements for Celery's result backend and remote control, which explain why these are off."""

from typing import Any, NoReturn

from celery.app.control import Control
from celery.backends.base import DisabledBackend

from app.messaging.unsupported import NO_CONTROL, NO_RESULTS, Unsupported


class NoResults(DisabledBackend):
    """Rejects requests for results. Celery's own error suggests configuring a backend, which would stay empty."""

    def _raise_unsupported(self, *_: Any, **__: Any) -> NoReturn:
        raise Unsupported(NO_RESULTS)

    get_task_meta = wait_for_pending = get_many = forget = ensure_chords_allowed = _raise_unsupported


class NoControl(Control):
    """Rejects commands for workers, which would never arrive."""

    def _raise_unsupported(self, *_: Any, **__: Any) -> NoReturn:
        raise Unsupported(NO_CONTROL)

    broadcast = inspect = purge = discard_all = _raise_unsupported
