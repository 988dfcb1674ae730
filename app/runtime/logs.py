"""Structured logging: one JSON object per line on stderr, with the id of the current scan."""

import json
import logging
from contextvars import ContextVar
from datetime import UTC, datetime

from app.domain.scan_ids import shorten_scan_ids

current_task_id: ContextVar[str | None] = ContextVar("current_task_id", default=None)
"""The id of the scan that this thread or request is processing. Every log line includes its beginning."""

NOISY_LOGGERS = (
    "amqp",
    "celery.app.trace",
    "celery.pool",
    "celery.worker.strategy",
    "kombu",
    "opentelemetry",
    "py.warnings",
    "python_multipart",
)
"""Loggers that write a line for every message or call. app/worker/telemetry.py already logs each task."""


class JsonFormatter(logging.Formatter):
    """Formats a record as one line of JSON. It includes no local variables, extra fields or whole scan ids."""

    def format(self, record: logging.LogRecord) -> str:
        line = {
            "time": datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds"),
            "level": record.levelname,
            "logger": record.name,
            "message": record.getMessage(),
        }
        if task_id := current_task_id.get():
            line["task_id"] = task_id
        if record.exc_info:
            line["exception"] = self.formatException(record.exc_info)
        return shorten_scan_ids(json.dumps(line, ensure_ascii=False))


def configure_logging(level: str) -> None:
    """Sends all log records to stderr as JSON. Verbose libraries log only errors."""
    handler = logging.StreamHandler()
    handler.setFormatter(JsonFormatter())
    logging.basicConfig(level=level.upper(), handlers=[handler], force=True)
    for name in NOISY_LOGGERS:
        logging.getLogger(name).setLevel(logging.ERROR)
    logging.getLogger("celery.app.trace").addFilter(_hide_task_outcomes)


def _hide_task_outcomes(record: logging.LogRecord) -> bool:
    """Drops Celery's reports of how tasks ended, which can contain user data. Errors of hooks have no ``data``."""
    return record.levelno >= logging.CRITICAL or not hasattr(record, "data")
