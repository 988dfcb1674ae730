"""Publishes messages and waits for the broker's confirm.

A task's message is acknowledged only after the next message is confirmed. A worker therefore retries a publish in the
task's thread until it succeeds. Blocking loses nothing, because no other publish could succeed meanwhile. If the
process shuts down first, the task's message is requeued.

An unroutable message also counts as a failure, so the worker waits until the missing queue or binding exists.
"""

import logging
import random
import re
import threading
import time
from collections.abc import Iterator
from typing import Any

from amqp import Message, serialization
from amqp.exceptions import AccessRefused, MessageNacked
from celery.exceptions import Reject
from kombu.entity import PERSISTENT_DELIVERY_MODE
from kombu.serialization import dumps

from app.messaging.broker import broker_connection
from app.messaging.confirms import FAILURES, Publication, PublisherPool
from app.messaging.messages import UNUSED_HEADERS
from app.messaging.routes import may_publish
from app.messaging.unsupported import Unsupported
from app.settings import BrokerSettings, WorkerSettings
from app.tracing.messages import publish_span, with_traceparent

logger = logging.getLogger(__name__)

PUBLISHED_AT = "eco2-published-at"
"""The header with a message's publish time, in seconds since the epoch."""

_FIRST_WAIT_SECONDS = 0.1
_LONGEST_WAIT_SECONDS = 5.0

_TOO_LARGE = re.compile(r"message size \d+ is larger than (?:configured )?max size (\d+)")
_HEADER_BYTES = 127 * 1024
"""The headers and a few short properties must fit into one frame of 128 KiB."""


class Publisher:
    """Takes the place of kombu's ``Producer`` for Celery. A failed publish raises one of ``FAILURES``.

    kombu's would need a connection for each thread, and would report an unroutable message as sent.
    """

    def __init__(self, settings: BrokerSettings, connections: int = 1) -> None:
        # Heartbeats are off, because no thread serves an idle connection.
        self.connection = broker_connection(settings, heartbeat_seconds=0, awaits_confirms=False)
        """The pool opens copies of this connection. Celery reads only its error classes."""
        self.going_down = threading.Event()
        self._pool = PublisherPool(self.connection.clone, connections)

    def publish(self, body: object, *, exchange: str, routing_key: str, retry: bool, **options: Any) -> None:
        """Publishes a task's message. Celery calls this between its two publish signals."""
        for name in ("eta", "expires"):
            if options["headers"].get(name):
                raise Unsupported(f"The header {name!r} is not supported. Check the handlers of before_task_publish.")
        content_type, _, text = dumps(body, "json")
        properties = {"content_type": content_type, "correlation_id": options["correlation_id"]}
        if seconds := options.get("expiration"):
            properties["expiration"] = str(int(seconds * 1000))
        headers = {name: value for name, value in options["headers"].items() if name not in UNUSED_HEADERS}
        with publish_span(exchange, routing_key) as span:
            message = _build_message(text.encode(), with_traceparent(headers, span), **properties)
            self._send(Publication(exchange, routing_key, message), retry=retry)

    def publish_copy(self, exchange: str, routing_key: str, body: bytes, headers: dict[str, Any]) -> None:
        """Publishes a task's message again, without Celery's signals."""
        message = _build_message(body, headers, content_type="application/json", correlation_id=headers["id"])
        self._send(Publication(exchange, routing_key, message), retry=True)

    def publish_event(self, exchange: str, body: bytes, *, content_type: str, message_id: str) -> None:
        """Publishes an event to a fanout exchange."""
        message = _build_message(body, {}, content_type=content_type, message_id=message_id)
        self._send(Publication(exchange, "", message), retry=True)

    def _send(self, publication: Publication, *, retry: bool) -> None:
        try:
            self._send_once(publication)
        except FAILURES as failure:
            if not retry:
                raise
            # The pooled connection may have broken while idle, because nothing reads from it between publishes.
            logger.info("retrying the publish on a new connection: %r", failure)
            self._send_once(publication)

    def _send_once(self, publication: Publication) -> None:
        publication.message.headers[PUBLISHED_AT] = time.time()
        try:
            self._pool.publish(publication)
        except FAILURES as failure:
            _check_size(publication, failure)
            raise


class WorkerPublisher(Publisher):
    """Retries until it succeeds. Once ``going_down`` is set, a repeated failure requeues the task's message.

    If ``waits_for_room`` is False, a full queue dead-letters the task's message instead.
    """

    def __init__(self, settings: WorkerSettings, *, waits_for_room: bool = True) -> None:
        super().__init__(settings, settings.broker_pool_size)
        self._waits_for_room = waits_for_room
        self._user = settings.rabbitmq_username

    def _send(self, publication: Publication, *, retry: bool) -> None:
        target = publication.routing_key or publication.exchange
        for attempt, wait in enumerate(_retry_delays(), start=1):
            try:
                return self._send_once(publication)
            except FAILURES as failure:
                if isinstance(failure, AccessRefused):
                    self._check_permission(publication.exchange)
                if isinstance(failure, MessageNacked) and not self._waits_for_room:
                    raise Reject(f"the queue of {target} is full", requeue=False) from failure
                if attempt == 3:
                    logger.warning("publishing to %s failed three times, still retrying: %r", target, failure)
                if self.going_down.wait(wait) and attempt > 1:
                    reason = f"the worker shut down before a message to {target} could be published"
                    raise Reject(reason, requeue=True) from failure

    def _check_permission(self, exchange: str) -> None:
        """Raises ``Unsupported`` if the topology does not grant the permission, because waiting would not help."""
        if not may_publish(self._user, exchange):
            raise Unsupported(f"{self._user} may not publish to {exchange}. Add it to `publishes` in app/topology.py.")


def _check_size(publication: Publication, failure: Exception) -> None:
    """Raises ``Unsupported`` if the message is too large. The failure may be due to another message of its batch."""
    message = publication.message
    sizes = [("headers", len(serialization.dumps("F", [message.headers])), _HEADER_BYTES)]
    if refusal := _TOO_LARGE.search(str(failure)):
        sizes.append(("arguments", len(message.body), int(refusal[1])))
    for part, size, limit in sizes:
        if size > limit:
            raise Unsupported(
                f"The {part} of {message.headers.get('task', publication.exchange)} take {size:,} bytes, "
                f"but the broker accepts {limit:,}. Store the data elsewhere, and send its key."
            ) from failure


def _build_message(body: bytes, headers: dict[str, Any], **properties: str) -> Message:
    return Message(
        body,
        content_encoding="utf-8",
        application_headers=headers,
        delivery_mode=PERSISTENT_DELIVERY_MODE,
        **properties,
    )


def _retry_delays() -> Iterator[float]:
    """Yields the delays between attempts. The first is 0, because an idle pooled connection may simply have broken."""
    yield 0.0
    wait = _FIRST_WAIT_SECONDS
    while True:
        yield random.uniform(wait / 2, wait)
        wait = min(wait * 2, _LONGEST_WAIT_SECONDS)
