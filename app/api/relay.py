"""Publishes scans from the outbox to the broker, so that clients never wait for the broker.

Every API process is a consumer in one group on the outbox stream. An entry is deleted and acknowledged after the broker
confirms it, and other processes claim the entries of a dead one. Each scan is therefore published at least once, oldest
first.
"""

import logging
import random
import socket
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from redis import Redis
from redis.exceptions import OutOfMemoryError, RedisError, ResponseError

from app.messaging.confirms import FAILURES
from app.state.record import OUTBOX, OUTBOX_FIELD, TRACE_LINK_FIELD, TRACE_PARENT_FIELD
from app.tasks import scan_chain
from app.tracing import names
from app.tracing.spans import SpanBlock, start_span

logger = logging.getLogger(__name__)

_GROUP = "relay"
_BATCH = 32
_BLOCK_MS = 1000
"""This is below the Redis command timeout. It is also how long a relay may take to notice a stop request."""
_CLAIM_SECONDS = 5
_LAST_BATCH_SECONDS = 5
_DEAD_MS = 20_000
"""An entry that has been idle for this long belongs to a dead process. A live one retries every few seconds."""

_CONSUMER_EXPIRY_MS = 3_600_000
_FIRST_WAIT_SECONDS = 0.1
_LONGEST_WAIT_SECONDS = 5.0

Entry = tuple[bytes, dict[bytes, bytes]]


class Relay:
    """Runs in its own thread, because on the event loop every entry would need a round trip to a thread.

    ``redis`` must not retry commands. Otherwise, entries whose response was lost would wait until they are claimed.
    """

    stream = OUTBOX
    kind = "scans"
    """The name of the stream's entries in log messages."""

    def __init__(self, redis: Redis, *, threads: int) -> None:
        self._redis = redis
        self._name = f"{socket.gethostname()}:{uuid.uuid4()}"
        self._threads = ThreadPoolExecutor(threads, thread_name_prefix="relay")
        self._has_own = True
        self._next_claim = 0.0
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._relay_until_stopped, name=f"relay of {self.kind}", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        """Waits for the current batch, whose entries would otherwise wait until another process claims them."""
        self._stopping.set()
        self._thread.join(_LAST_BATCH_SECONDS)
        self._threads.shutdown(wait=False, cancel_futures=True)

    def _relay_until_stopped(self) -> None:
        """Relays entries, and retries every few seconds while Redis or the broker is unavailable."""
        wait = _FIRST_WAIT_SECONDS
        while not self._stopping.is_set():
            try:
                self._ensure_consumer_group()
                while self._relay_batch():
                    if self._stopping.is_set():
                        return
                    wait = _FIRST_WAIT_SECONDS
                logger.warning("%s wait in the outbox: the broker is not accepting messages", self.kind)
            except RedisError as error:
                logger.warning("%s wait in the outbox: Redis: %r", self.kind, error)
            except Exception:
                logger.exception("the relay of %s failed and will retry", self.kind)
            self._has_own = True
            self._stopping.wait(random.uniform(wait / 2, wait))
            wait = min(2 * wait, _LONGEST_WAIT_SECONDS)

    def publish(self, task_id: str) -> None:
        """Publishes a scan and waits for the confirm. Raises one of ``app.messaging.confirms.FAILURES``."""
        scan_chain(task_id).apply_async(retry=False)

    def _ensure_consumer_group(self) -> None:
        """Creates the consumer group if it is missing, as on the first start or after Redis has lost its data."""
        try:
            self._redis.xgroup_create(self.stream, _GROUP, id="0", mkstream=True)
        except OutOfMemoryError:
            logger.warning("Redis is full; assuming that the relay's consumer group exists")
        except ResponseError as error:
            if "BUSYGROUP" not in str(error):
                raise

    def _relay_batch(self) -> bool:
        """Publishes a batch. Returns False if an entry failed, which then stays assigned to this process."""
        self._claim_abandoned_entries()
        entries = self._read_outbox_entries("0") if self._has_own else []
        if not entries:
            self._has_own = False
            entries = self._read_outbox_entries(">", block_ms=_BLOCK_MS)
        return self._publish_entries(entries)

    def _publish_entries(self, entries: list[Entry]) -> bool:
        """Skips the remaining entries after the first failure, because each would take up to 14 s to fail too."""
        is_refused = threading.Event()
        # Threads publish at the same time, so that their messages share a batch.
        map_entries = self._threads.map if len(entries) > 1 else map
        are_out = list(map_entries(lambda entry: self._try_publish_entry(entry, is_refused), entries))
        if done := [number for (number, _), is_out in zip(entries, are_out, strict=True) if is_out]:
            # Delete first: an entry that is acknowledged but not deleted would stay in the stream forever.
            pipeline = self._redis.pipeline(transaction=False)
            pipeline.xdel(self.stream, *done)
            pipeline.xack(self.stream, _GROUP, *done)
            pipeline.execute()
        return all(are_out)

    def _read_outbox_entries(self, start: str, block_ms: int | None = None) -> list[Entry]:
        """Reads this process's pending entries (``0``), or new ones (``>``)."""
        answer: Any = self._redis.xreadgroup(_GROUP, self._name, {self.stream: start}, count=_BATCH, block=block_ms)
        return [entry for _, entries in answer for entry in entries]

    def _try_publish_entry(self, entry: Entry, is_refused: threading.Event) -> bool:
        entry_id, fields = entry
        # An entry that was deleted, but not acknowledged, comes back without fields.
        if not fields:
            return True
        if is_refused.is_set():
            return False
        try:
            self.publish_entry(entry_id, {name.decode(): value.decode() for name, value in fields.items()})
        except FAILURES as error:
            logger.debug("%s wait: %r", self.kind, error)
            is_refused.set()
            return False
        return True

    def publish_entry(self, entry_id: bytes, fields: dict[str, str]) -> None:
        """Publishes one entry. Raises one of ``app.messaging.confirms.FAILURES``."""
        task_id = fields[OUTBOX_FIELD]
        with _create_relay_span(task_id, fields) as traced:
            self.publish(task_id)
            traced.set_outcome("published")

    def _claim_abandoned_entries(self) -> None:
        if time.monotonic() < self._next_claim:
            return
        self._next_claim = time.monotonic() + _CLAIM_SECONDS
        _, entries, _ = self._redis.xautoclaim(self.stream, _GROUP, self._name, _DEAD_MS, count=_BATCH)
        if entries:
            logger.info("claimed %d %s from a dead relay", len(entries), self.kind)
            self._has_own = True
        for consumer in self._redis.xinfo_consumers(self.stream, _GROUP):
            if not consumer["pending"] and consumer["idle"] > _CONSUMER_EXPIRY_MS:
                self._redis.xgroup_delconsumer(self.stream, _GROUP, consumer["name"])


def _create_relay_span(task_id: str, fields: dict[str, str]) -> SpanBlock:
    parent, link = (fields.get(field, "") for field in (TRACE_PARENT_FIELD, TRACE_LINK_FIELD))
    return start_span("relay", attributes={names.TASK_ID: task_id}, parent=parent, links=(link,))
