"""Makes a task that a hard time limit kills a dead letter. Celery would delete it, or run it again and again."""

from __future__ import annotations

import logging
import threading
from datetime import datetime, timezone
from typing import Any

import eco2_settings  # type: ignore[import-not-found]
from celery.exceptions import TimeLimitExceeded
from celery.worker.request import Request

_DEAD_LETTER_EXCHANGE = "dlx"
_COPIED_PROPERTIES = ("correlation_id", "reply_to", "priority")

log = logging.getLogger("eco2.worker")


def install_dead_lettering() -> None:
    """Rejects the message before Celery settles it. A request ignores every answer after its first."""
    handle_failure = Request.on_failure
    handle_timeout = Request.on_timeout

    def on_failure(request: Any, exc_info: Any, send_failed_event: bool = True, return_ok: bool = False) -> Any:
        # The prefork pool reports the kill here first. ``return_ok`` means that the task has raised the error itself.
        if not return_ok and issubclass(exc_info.type, TimeLimitExceeded):
            request.reject(requeue=False)
        return handle_failure(request, exc_info, send_failed_event, return_ok)

    def on_timeout(request: Any, soft: bool, timeout: float) -> Any:
        if not soft:
            log.error("Task %s[%s] has exceeded its time limit and becomes a dead letter.", request.name, request.id)
            if request.task.acks_late:
                request.reject(requeue=False)
            else:
                # The pool kills the task only after this call, which must therefore not wait for the broker.
                threading.Thread(target=_publish_dead_letter, args=(request,), daemon=True).start()
        return handle_timeout(request, soft, timeout)

    Request.on_failure = on_failure
    Request.on_timeout = on_timeout


def _publish_dead_letter(request: Any) -> None:
    """Sends a copy of a task that was acknowledged when it started, and that the broker therefore no longer has."""
    message = request.message
    key = message.delivery_info["routing_key"]
    queue = next(name for name in eco2_settings.QUEUES if f".{key}".endswith(f".{name}"))
    death = {"queue": queue, "reason": "rejected", "count": 1, "time": datetime.now(timezone.utc)}  # noqa: UP017
    headers = {**message.headers, "x-death": [death], "x-last-death-reason": death["reason"]}
    # kombu has already decompressed the body.
    headers.pop("compression", None)
    try:
        with request.app.connection_for_write() as connection:
            connection.Producer().publish(
                message.body,
                exchange=_DEAD_LETTER_EXCHANGE,
                routing_key=f"dlq.{queue}",
                content_type=message.content_type,
                content_encoding=message.content_encoding,
                headers=headers,
                delivery_mode="persistent",
                retry=True,
                **{name: message.properties[name] for name in _COPIED_PROPERTIES if name in message.properties},
            )
    except Exception as error:
        log.error("Task %s[%s] is lost, because dlq.%s has refused it: %r", request.name, request.id, queue, error)
