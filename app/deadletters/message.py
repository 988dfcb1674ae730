"""Parses a dead letter: its original queue, why it was dead-lettered, its scan, and whether a retry can succeed."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import cached_property
from typing import Any

from pydantic import ValidationError

from app import topology
from app.deadletters.selection import Key, build_key
from app.domain.rewards import RewardRequest
from app.events import RewardGranted, UnreadableEvent, read_event
from app.messaging.messages import check_message
from app.messaging.publishing import PUBLISHED_AT
from app.messaging.unsupported import Unsupported
from app.state.record import STEP_OF_QUEUE

REPLAYS = "eco2-replays"
"""The header that counts a message's replays. It is preserved across retries and further dead-lettering."""

REPLAYS_RUN = "eco2-replay-run"
"""The header with the id of the run that last replayed the message."""

WORK_QUEUE = "eco2-queue"
"""The header that records a moved message's work queue, in case its death headers do not."""

_UUID = re.compile("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")

_BODY_BYTES = 64 * 1024
"""Larger bodies are not parsed. The application's own messages are smaller than 2 KiB."""

_WORK_QUEUES = frozenset(queue.name for queue in topology.WORK_QUEUES)
_WORK_QUEUE_BY_NAME = {
    name: queue
    for queue in _WORK_QUEUES
    for name in (queue, topology.dead_letter_queue(queue), topology.archive_queue(queue))
}
"""Maps the name of a work queue, its dead-letter queue or its archive to the work queue."""


@dataclass(kw_only=True, eq=False)
class DeadLetter:
    """A dead letter as delivered from ``queue``. ``properties`` are the AMQP properties without the headers."""

    queue: str
    body: bytes
    properties: Mapping[str, Any]
    headers: Mapping[str, Any]
    routing_key: str
    channel: Any = None
    """The channel to which the delivery tag belongs."""
    delivery_tag: int = 0
    scan_error: str | None = None
    """The error code of the message's scan, if it was looked up."""

    @classmethod
    def read(cls, queue: str, message: Any) -> "DeadLetter":
        """Converts an ``amqp.Message``. Its channel must have ``auto_decode`` disabled."""
        properties = dict(message.properties)
        return cls(
            queue=queue,
            headers=properties.pop("application_headers", None) or {},
            properties=properties,
            # py-amqp returns an empty body as a str.
            body=bytes(message.body or b""),
            routing_key=message.delivery_info["routing_key"],
            channel=message.channel,
            delivery_tag=message.delivery_info["delivery_tag"],
        )

    @cached_property
    def work_queue(self) -> str | None:
        """The work queue that dead-lettered the message or that it never reached. None if that queue is unknown."""
        keys = self._last_death.get("routing-keys")
        # The original routing key, from before the message was dead-lettered or moved.
        key = keys[0] if isinstance(keys, list) and keys else self.headers.get(WORK_QUEUE, self.routing_key)
        names = (str(name) for name in (self._last_death.get("queue"), self.queue, key))
        return next((_WORK_QUEUE_BY_NAME[name] for name in names if name in _WORK_QUEUE_BY_NAME), None)

    @property
    def reason(self) -> str:
        """RabbitMQ's dead-letter reason, ``unrouted`` if the message reached no queue, or ``?`` if unknown."""
        if str(self._last_death.get("queue")) in _WORK_QUEUES:
            return str(self._last_death.get("reason"))
        return "?" if self.queue in _WORK_QUEUE_BY_NAME else "unrouted"

    @property
    def died_at(self) -> datetime | None:
        """When the message was dead-lettered. Falls back to its publish time, and then to None."""
        time = self._last_death.get("time")
        if isinstance(time, datetime):
            return time.replace(tzinfo=UTC)
        sent_at = self.headers.get(PUBLISHED_AT)
        return datetime.fromtimestamp(sent_at, UTC) if isinstance(sent_at, float) and 0 <= sent_at < 2**33 else None

    @property
    def key(self) -> Key:
        return build_key(self.queue, self.died_at, self.task_id or "", self.body, self.properties, self.headers)

    @property
    def age(self) -> timedelta | None:
        return datetime.now(UTC) - self.died_at if self.died_at else None

    @property
    def replays(self) -> int:
        """The number of automatic replays so far."""
        count = self.headers.get(REPLAYS)
        return count if isinstance(count, int) and not isinstance(count, bool) and count > 0 else 0

    @property
    def task(self) -> str | None:
        """The task name or the event type."""
        name = self.headers.get("task") or (self.document.get("type") if isinstance(self.document, dict) else None)
        return name if isinstance(name, str) else None

    @cached_property
    def task_id(self) -> str | None:
        """The scan's id, taken from the body or else from the headers."""
        match self.document:
            case [[{"task_id": found}, *_], *_] | [[found, *_], *_] | {"data": {"task_id": found}}:
                pass
            case _:
                found = None
        in_headers = (self.headers.get(name) for name in ("root_id", "id"))
        in_properties = (self.properties.get(name) for name in ("correlation_id", "message_id"))
        texts = (text for text in (found, *in_headers, *in_properties) if isinstance(text, str))
        return next(filter(_UUID.fullmatch, texts), None)

    @cached_property
    def document(self) -> Any:
        """The parsed JSON body, or None if the body is invalid or too large."""
        if len(self.body) > _BODY_BYTES:
            return None
        try:
            return json.loads(self.body)
        except (ValueError, RecursionError):
            return None

    @property
    def is_readable(self) -> bool:
        """Whether the queue's consumers can parse the message. If they cannot, replaying it is pointless."""
        try:
            match self.document:
                case [[str()], dict(), dict()]:
                    return self._is_task and self.work_queue in STEP_OF_QUEUE
                case [[dict() as request], dict(), dict()]:
                    RewardRequest.model_validate(request)
                    return self._is_task and self.work_queue == topology.REWARD_TASK.queue
                case dict():
                    read_event(self.body, self.properties.get("content_type"), RewardGranted)
                    return self.work_queue in (topology.SAVE_OWNERSHIP, topology.SAVE_CHARACTER)
        except (ValidationError, UnreadableEvent):
            pass
        return False

    @property
    def _is_task(self) -> bool:
        """Whether a worker can parse the message as a task."""
        # Tasks are named like their queues.
        if self.headers.get("task") != self.work_queue:
            return False
        try:
            check_message(self.headers, self.document)
        except Unsupported:
            return False
        return (
            self.properties.get("content_type") == "application/json"
            and self.properties.get("content_encoding") == "utf-8"
        )

    @cached_property
    def _last_death(self) -> Mapping[str, Any]:
        """The latest ``x-death`` entry from a work queue, or else the oldest entry. Retry queues add entries too."""
        deaths = self.headers.get("x-death")
        deaths = [death for death in deaths if isinstance(death, dict)] if isinstance(deaths, list) else []
        in_work_queues = [death for death in deaths if str(death.get("queue")) in _WORK_QUEUES]
        return next(iter(in_work_queues or deaths[-1:]), {})
