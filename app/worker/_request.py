"""Makes sure that a task's message is always settled, and never acknowledged unless its work is done or resent."""

import logging
from typing import Any

from billiard.einfo import ExceptionInfo, ExceptionWithTraceback
from celery.exceptions import Ignore, Reject, Retry
from celery.worker.request import Request
from kombu.message import Message

from app.messaging.messages import check_message, select_custom_headers
from app.worker._telemetry import EXPECTED_FAILURES, REJECTED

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
        logger.error("dead-lettering a message of %s: %s\n%s", self.type, reason, exc_info.traceback)
        REJECTED.inc()


def _get_exception(exc_info: ExceptionInfo) -> Any:
    exception = exc_info.exception
    return exception.exc if isinstance(exception, ExceptionWithTraceback) else exception
