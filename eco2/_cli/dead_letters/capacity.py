"""Tells whether a retry fits into a queue that would make room by dropping its oldest messages.

The room is checked before each batch, so other publishers can still fill the queue in between.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass

from eco2._cli.broker_pod import BrokerPod, list_settings
from eco2._engine.kubectl import Object

COLUMNS = ("type", "arguments", "effective_policy_definition", "messages_ready", "message_bytes_ready", "exclusive")
"""The columns of `rabbitmqctl list_queues` that a retry needs."""


@dataclass
class Capacity:
    max_length: float
    max_bytes: float
    measure: Callable[[], tuple[int, int]]
    """Returns the number of ready messages, and their bytes. It takes seconds, so it is called once."""
    is_measured: bool = False
    _length: int = 0
    _size: float = 0

    def update(self, length: int, typical_size: int) -> None:
        """Takes a new count of the ready messages, and estimates the size of those that others have added."""
        if not self.is_measured and length and self.max_bytes < math.inf:
            self._length, self._size = self.measure()
        self.is_measured = True
        mean_size = self._size / self._length if self._length else 0
        self._size = self._size + max(0, length - self._length) * max(mean_size, typical_size) if length else 0
        self._length = length

    def reserve(self, size: int) -> bool:
        """Counts one more message if it fits, and returns whether it does."""
        if self._length + 1 > self.max_length or self._size + size > self.max_bytes:
            return False
        self._length += 1
        self._size += size
        return True


def find_capacity(server: BrokerPod, vhost: str, queue: Object) -> Capacity | None:
    """Returns None if the queue has no limit, or if the broker refuses what does not fit. The default is drop-head."""

    def measure() -> tuple[int, int]:
        if queue["type"] == "quorum":
            return server.measure_quorum_queue(vhost, queue["name"])
        return queue["messages_ready"] or 0, queue["message_bytes_ready"] or 0

    limits = [min(list_settings(queue, key), default=math.inf) for key in ("max-length", "max-length-bytes")]
    refuses = set(list_settings(queue, "overflow")) == {"reject-publish"}
    if refuses or min(limits) == math.inf or queue["type"] == "stream":
        return None
    return Capacity(limits[0], limits[1], measure)
