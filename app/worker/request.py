"""Makes sure that a task's message is always settled, and never acknowledged unless its work is done or resent."""

import logging
from typing import Any

from billiard.einfo import ExceptionInfo, ExceptionWithTraceback
from celery.exceptions import Ignore, Reject, Retry
from celery.worker.request import Request
from kombu.message import Message
from kombu.utils.encoding import str_to_bytes

from app import clients
from app.messaging.messages import check_message, drop_broker_headers, select_custom_headers
from app.messaging.routes import build_publish_options, fit_countdown, may_publish
from app.steps.base_tasks import StepTask
from app.steps.delivery import StepDelivery
from app.worker.returns import REDELIVERED
from app.worker.telemetry import EXPECTED_FAILURES, REJECTED

logger = logging.getLogger(__name__)


class SettlingRequest(Request):
    """Celery's record of one delivered message. The constructor raises ``Unsupported`` for an invalid message."""

    def __init__(self, message: Message, *args: Any, **kwargs: Any) -> None:
        super().__init__(message, *args, **kwargs)
        check_message(message.headers, message.payload, self.app.tasks)
        self.request_dict["retries"] = message.headers.get("retries") or 0
        # A retry copies these headers. Celery's own selection includes the broker's delivery count. With Sentry, it
        # lacks the count of replays.
        self.request_dict["headers"] = select_custom_headers(message.headers)
        is_step = isinstance(self.task, StepTask)
        self._step_delivery = StepDelivery(str(self.args[0])) if is_step and self.args else None
        self.request_dict["step_delivery"] = self._step_delivery
        if self.delivery_info["redelivered"]:
            REDELIVERED.add(self)

    def on_accepted(self, *args: Any, **kwargs: Any) -> None:
        REDELIVERED.discard(self)
        super().on_accepted(*args, **kwargs)

    def acknowledge(self) -> None:
        """Acknowledges the message, or dead-letters it if its scan would otherwise never end.

        If that check fails, the message is requeued. Its next delivery is deferred for as long as Redis is unavailable.
        """
        delivery = self._step_delivery
        if delivery is None:
            super().acknowledge()
            return
        try:
            is_safe = delivery.may_acknowledge(clients.step_store().has_ended)
        except Exception as error:
            logger.warning("requeuing a message of %s: cannot check whether its scan has ended: %r", self.type, error)
            self.reject(requeue=True)
            return
        if is_safe:
            super().acknowledge()
            return
        logger.error(
            "dead-lettering a message of %s: scan %.36s may not have ended, and no other message continues it. "
            "A step must run in a chain and return the scan's ID, or call self.retry() or self.defer().",
            self.type,
            delivery.scan_id,
        )
        REJECTED.inc()
        self.reject(requeue=False)

    def reject(self, requeue: bool = False) -> None:
        """Rejects the message. During shutdown, a redelivered message is resent instead of requeued."""
        if requeue and self.delivery_info["redelivered"] and self.app.publisher.going_down.is_set():
            self.acknowledged = True
            REDELIVERED.add(self)
        else:
            super().reject(requeue)

    def resend(self) -> None:
        """Replaces the message with a copy, if the worker has a route to its queue. Raises ``Reject``."""
        route = self.task.route
        exchange = build_publish_options(route, fit_countdown(route, 0))["exchange"]
        if may_publish(route.worker, exchange):
            headers = drop_broker_headers(self.message.headers)
            self.app.publisher.publish_copy(exchange, route.queue, str_to_bytes(self.message.body), headers)
            self.on_ack(logger, self.connection_errors)

    def on_retry(self, exc_info: ExceptionInfo) -> None:
        # Without a signature, the task has raised Retry itself, and nothing was published.
        if _get_exception(exc_info).sig is None:
            self._report_error("its task raised Retry instead of calling self.retry()", exc_info)
        else:
            super().on_retry(exc_info)

    def on_failure(self, exc_info: ExceptionInfo, *args: Any, **kwargs: Any) -> None:
        if self.acknowledged:
            return  # The pool is reporting an error that Celery raised in the first call.
        if not isinstance(_get_exception(exc_info), (Ignore, Reject, Retry, *EXPECTED_FAILURES)):
            self._report_error("its task raised an exception", exc_info)
        try:
            super().on_failure(exc_info, *args, **kwargs)
        finally:
            # This does nothing if the message is settled. Celery leaves it open after errors such as MemoryError.
            self.reject(requeue=False)

    def _report_error(self, reason: str, exc_info: ExceptionInfo) -> None:
        logger.error("dead-lettering a message of %s (%.8s): %s\n%s", self.type, self.id, reason, exc_info.traceback)
        REJECTED.inc()


def _get_exception(exc_info: ExceptionInfo) -> Any:
    exception = exc_info.exception
    return exception.exc if isinstance(exception, ExceptionWithTraceback) else exception
