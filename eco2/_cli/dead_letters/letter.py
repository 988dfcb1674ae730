"""A dead letter of a ``Vhost``: where it failed, how it is printed, and what its copy keeps."""

import math
from base64 import b64encode
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from typing import Any

from app.deadletters import printing
from app.deadletters import selection as selecting
from eco2._base.console import replace_control_characters
from eco2._cli.dead_letters.properties import Properties
from infra.library.rabbitmq.queue_defaults import retry_queue

_ROW = "{:<16}  {:<36}  {:<14}  {:<20}  {}"
HEADING = _ROW.format("QUEUE", "MESSAGE ID", "REASON", "DIED AT", "ROUTING KEY")

_BROKER_HEADERS = (b"x-death", b"x-delivery-count", b"x-acquired-count")
_BROKER_HEADER_PREFIXES = (b"x-first-death-", b"x-last-death-")


@dataclass(frozen=True, kw_only=True)
class Letter:
    owner: str
    """The queue whose dead-letter queue holds the message. Other queues can send their dead letters there too."""
    channel: object
    """The channel to which the delivery tag belongs."""
    delivery_tag: int
    delivery_key: str
    properties: Properties
    body: bytes

    @cached_property
    def _death(self) -> dict[str, Any]:
        """The broker's record of the last failure. A message that a client has published here may have none."""
        match self.properties.decode_headers().get("x-death"):
            case [{"queue": str(queue), "reason": str(), "time": datetime(), "routing-keys": [str(), *_]} as death, *_]:
                # A message leaves a retry queue by expiring, which is no failure.
                return {} if queue == retry_queue(self.owner) else dict(death)
        return {}

    @property
    def queue(self) -> str:
        """The queue in which the message failed."""
        return str(self._death.get("queue", self.owner))

    @property
    def routing_key(self) -> str:
        """The key before the failure, which a ``dead-letter-routing-key`` replaces."""
        return str(self._death["routing-keys"][0]) if self._death else self.delivery_key

    @property
    def died_at(self) -> datetime | None:
        return self._death["time"].replace(tzinfo=UTC) if self._death else None

    @cached_property
    def summary(self) -> dict[str, Any]:
        return {
            "queue": self.queue,
            "message_id": self.properties.decode_fields().get("message_id"),
            "reason": self._death.get("reason"),
            "died_at": self.died_at and f"{self.died_at:%Y-%m-%dT%H:%M:%SZ}",
            "routing_key": self.routing_key,
        }

    @cached_property
    def key(self) -> selecting.Key:
        headers = {name.decode("latin-1"): value for name, value in self.properties.headers.items()}
        name = self.summary["message_id"] or ""
        return selecting.build_key(self.owner, self.died_at, name, self.body, self.properties.fields, headers)

    @property
    def size(self) -> int:
        """The bytes of a copy. From RabbitMQ 4.3, a quorum queue also counts the properties towards its limit."""
        return len(self.body) + len(self.copy_properties().encode())

    def format_row(self) -> str:
        return replace_control_characters(_ROW.format(*(value or "-" for value in self.summary.values())))

    def format_details(self) -> str:
        details = {"properties": self.properties.decode_fields(), "headers": self.properties.decode_headers()}
        return printing.format_json(_to_json({**self.summary, **details, "body": self.body}), indent=2)

    def copy_properties(self) -> Properties:
        """Drops the broker's counts of failures, and ``user_id``, which the broker accepts only from that user."""
        fields = {name: value for name, value in self.properties.fields.items() if name != "user_id"}
        headers = {
            name: value
            for name, value in self.properties.headers.items()
            if name not in _BROKER_HEADERS and not name.startswith(_BROKER_HEADER_PREFIXES)
        }
        return Properties(fields, headers)


def _to_json(value: object) -> object:
    match value:
        case dict():
            return {str(key): _to_json(item) for key, item in value.items()}
        case list():
            return [_to_json(item) for item in value]
        case bytes():
            with suppress(UnicodeDecodeError):
                return value.decode()
            return {"base64": b64encode(value).decode()}
        case float() if math.isfinite(value):
            return value
        case int() | None:
            return value
    return str(value)
