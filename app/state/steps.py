"""Stores the leases and outputs of steps, and their changes to a scan's record, for the workers."""

import json
import logging
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, cast

from redis import Redis, RedisError, TimeoutError

from app.domain.languages import DEFAULT_LANGUAGE, Language, get_stored_language
from app.state.connection import LOST, LuaScript
from app.state.record import (
    INTERRUPTED_STEPS,
    LANGUAGE_FIELD,
    NEXT_TURN,
    QUARANTINE,
    WORKER_STEPS,
    FinishResult,
    Status,
    erased_scan_key,
    photo_key,
    step_key,
    task_key,
    worker_heartbeat_key,
)
from app.state.replicas import NotReplicated

logger = logging.getLogger(__name__)

LEASE_SECONDS = 120
"""The default length of a lease. It outlasts the longest step, and expires only if a thread hangs in a live process."""

HEARTBEAT_TTL_SECONDS = 6
"""A process loses its leases after this long without a heartbeat. This is six heartbeat intervals."""

SUSPICIOUS_LOSSES = 2
"""A step that was running when this many workers died may be the cause, or just a bystander. Such steps start one at a
time, ``QUARANTINE_SECONDS`` apart, so that a crashing step rarely takes others with it."""

QUARANTINE_SECONDS = 0.5

MAX_INTERRUPTIONS = 4
"""A step fails when this many of its calls were interrupted. A photo that crashes the model's server also interrupts
the calls of bystanders, so interrupted steps take turns (lua/turns.lua)."""

_OUTPUT_PATIENCE_SECONDS = 15
_PAUSE_SECONDS = 0.5
"""Storing an output is retried for this long and at this interval, because losing it would repeat a model call. Redis
can stall for seconds when its disk does."""

Change = Mapping[str, str | int]
"""Fields of a record and their new values; ``partial_result``, ``result``, ``reward`` and ``error`` are JSON texts."""


class LeaseResult(StrEnum):
    """The result of trying to take a step's lease. The script returns these values."""

    BEGUN = "begun"
    """The lease is the caller's."""
    BUSY = "busy"
    """Another copy of the message is running the step."""
    SUSPECT = "suspect"
    """Workers died while running this step, and another suspect step has just started."""
    NOT_ITS_TURN = "not its turn"
    """The step was interrupted repeatedly, and has to let other such steps go first."""
    DONE = "done"
    """The output is stored."""
    FAILED = "failed"
    """The scan has failed for good."""
    GONE = "gone"
    """The record has expired."""


@dataclass(frozen=True, kw_only=True)
class StepInput:
    """A step's input: the user's request, and the outputs of the earlier steps that have not expired.

    Only a step with ``needs_photo`` gets the photo (a JPEG). If it gets neither that nor a URL, the photo has expired.
    """

    user: str
    photo: bytes | None = None
    image_url: str | None = None
    user_input: str | None = None
    language: Language = DEFAULT_LANGUAGE
    outputs: Mapping[str, dict[str, Any]]


@dataclass(frozen=True, kw_only=True)
class Lease:
    """The right to run a step of a scan.

    ``fence`` increases with each lease, and the holder of an older one cannot fail the scan. ``losses`` counts the
    workers that died or hung while running the step. The other counts say how its earlier attempts have ended,
    and ``probed`` how many of the interruptions were followed by a successful probe.
    """

    task_id: str
    step: str
    fence: int
    losses: int = 0
    retries: int = 0
    waits: int = 0
    interruptions: int = 0
    probed: int = 0
    has_input_expired: bool = False
    """Whether the photo and the question may be deleted already."""
    given: StepInput


class StepStore:
    """Steps in Redis, for threads. All calls raise ``redis.RedisError`` if Redis is unavailable or full."""

    def __init__(self, redis: Redis, *, owner: str, ttl_seconds: int, lease_seconds: int = LEASE_SECONDS) -> None:
        self._redis = redis
        self._owner = owner
        self._lease_seconds = lease_seconds
        self._ttl_seconds = ttl_seconds
        self._lock = threading.Lock()
        self._running: dict[tuple[str, str], float] = {}
        """When the lease expires, in monotonic seconds, for each scan and step that this process is running."""
        self._begin = LuaScript(redis, "turns", "begin")
        self._finish = LuaScript(redis, "finish")
        self._wait = LuaScript(redis, "wait")
        self._fail_scan = LuaScript(redis, "fail_scan")

    @contextmanager
    def lease(
        self, task_id: str, step: str, progress: int, *, with_photo: bool = False
    ) -> Iterator[Lease | LeaseResult]:
        """Yields the step's lease and shows the step in the record, or yields the reason why it cannot start.

        The lease includes the step's input, so a step needs only two Redis calls: this one and ``finish``.
        """
        key = (task_id, step)
        now = time.monotonic()
        expiry = now + self._lease_seconds
        with self._lock:
            runs_here = self._running.get(key, now) > now
            if not runs_here:
                self._running[key] = expiry
        if runs_here:
            yield LeaseResult.BUSY
            return
        try:
            yield self._take_lease(task_id, step, progress, with_photo)
        finally:
            with self._lock:
                if self._running.get(key) == expiry:
                    del self._running[key]

    def _take_lease(self, task_id: str, step: str, progress: int, with_photo: bool) -> Lease | LeaseResult:
        before = WORKER_STEPS[: WORKER_STEPS.index(step)]
        answer = self._begin(
            {
                "task": task_key(task_id),
                "step": step_key(task_id, step),
                "earlier_steps": [step_key(task_id, earlier_step) for earlier_step in before],
                "photo": photo_key(task_id) if with_photo else None,
                "quarantine": QUARANTINE,
                "turns": INTERRUPTED_STEPS,
                "next_turn": NEXT_TURN,
            },
            owner=self._owner,
            lease_ms=self._lease_seconds * 1000,
            ttl=self._ttl_seconds,
            name=step,
            progress=progress,
            suspicious_losses=SUSPICIOUS_LOSSES,
            quarantine_ms=int(QUARANTINE_SECONDS * 1000),
            max_interruptions=MAX_INTERRUPTIONS,
        )
        beginning = LeaseResult(answer[0].decode())
        if beginning is not LeaseResult.BEGUN:
            return beginning
        _, fence, fields, texts, photo, *outputs = answer
        user, image_url, user_input, language = (text.decode() if text else None for text in texts)
        inputs = StepInput(
            user=user or "",
            photo=photo,
            image_url=image_url,
            user_input=user_input,
            language=get_stored_language(language),
            outputs={
                earlier_step: json.loads(output) for earlier_step, output in zip(before, outputs, strict=True) if output
            },
        )
        return Lease(task_id=task_id, step=step, fence=fence, given=inputs, **json.loads(fields))

    def finish(
        self, lease: Lease, output: Mapping[str, Any], changes: Sequence[Change], *, drops_input: bool = False
    ) -> FinishResult:
        """Stores the step's output and applies its changes, unless another copy has stored its own.

        The call is retried during a short outage. The script is idempotent.
        """
        give_up = time.monotonic() + _OUTPUT_PATIENCE_SECONDS
        while True:
            try:
                return self._end_lease(
                    self._finish, lease, output=_to_json(output), changes=changes, drops_input=drops_input
                )
            except (*LOST, TimeoutError, NotReplicated):
                if time.monotonic() > give_up:
                    raise
                time.sleep(_PAUSE_SECONDS)

    def release(self, lease: Lease, *, uses_retry: bool = False) -> None:
        """Releases the lease without an output, so that a retry can start at once."""
        self._end_lease(self._wait, lease, counts={"retries": lease.retries + uses_retry})

    def wait(
        self, lease: Lease, seconds: float, notice: Mapping[str, str], *, has_called: bool, is_interrupted: bool
    ) -> FinishResult:
        """Releases the lease for ``seconds``, and shows ``notice`` until then. ``has_called`` means no probe is owed.

        Returns ``LATE`` if the scan's deadline comes first, which is when its photo expires.
        """
        counts = {
            "waits": lease.waits + 1,
            "interruptions": lease.interruptions + is_interrupted,
            "probed": lease.interruptions if has_called else lease.probed,
        }
        return self._end_lease(self._wait, lease, counts=counts, notice=_to_json(notice), seconds=seconds)

    def fail(self, lease: Lease, error: Mapping[str, str]) -> FinishResult:
        """Fails the scan, if the lease is still the caller's."""
        return self._end_lease(self._fail_scan, lease, error=_to_json(error))

    def _end_lease(self, script: LuaScript, lease: Lease, **args: Any) -> FinishResult:
        task_id = lease.task_id
        keys = {"task": task_key(task_id), "step": step_key(task_id, lease.step), "photo": photo_key(task_id)}
        return FinishResult(script(keys, fence=str(lease.fence), ttl=self._ttl_seconds, **args).decode())

    def output(self, task_id: str, step: str) -> dict[str, Any] | None:
        """Returns a step's stored output, or None if there is none or it has expired."""
        output = cast(bytes | None, self._redis.hget(step_key(task_id, step), "output"))
        return json.loads(output) if output is not None else None

    def has_ended(self, task_id: str) -> bool:
        """Whether the scan is completed or failed, or its record is gone."""
        status = cast(bytes | None, self._redis.hget(task_key(task_id), "status"))
        return status is None or status.decode() in (Status.COMPLETED, Status.FAILED)

    def is_erased(self, task_id: str) -> bool:
        """Whether the scan was erased with its user, or cancelled."""
        return bool(self._redis.exists(erased_scan_key(task_id)))

    def send_heartbeat(self) -> None:
        """Keeps this process' leases valid for another ``HEARTBEAT_TTL_SECONDS``."""
        self._redis.set(worker_heartbeat_key(self._owner), 1, ex=HEARTBEAT_TTL_SECONDS)

    def send_heartbeats(self) -> None:
        """Sends heartbeats until the process exits, and logs each outage once."""
        is_failing = False
        while True:
            try:
                self.send_heartbeat()
                is_failing = False
            except RedisError as error:
                if not is_failing:
                    logger.warning("cannot write the worker's heartbeat to Redis: %r", error)
                is_failing = True
            time.sleep(HEARTBEAT_TTL_SECONDS / 6)


class RewardStore:
    """Rewards in scan records, for threads. Calls raise ``redis.RedisError`` if Redis is unavailable or full."""

    def __init__(self, redis: Redis, *, ttl_seconds: int) -> None:
        self._redis = redis
        self._ttl_seconds = ttl_seconds
        self._set_reward = LuaScript(redis, "set_reward")

    def get_scan_language(self, task_id: str) -> Language:
        """Returns the scan's language, or the default if its record has expired."""
        return get_stored_language(self._redis.hget(task_key(task_id), LANGUAGE_FIELD))

    def store_reward(self, task_id: str, reward: Mapping[str, Any]) -> bool:
        """Stores the reward in the scan's record, unless that has expired. Returns whether the record changed."""
        return bool(self._set_reward({"task": task_key(task_id)}, reward=_to_json(reward), ttl=self._ttl_seconds))


def _to_json(document: object) -> str:
    return json.dumps(document, ensure_ascii=False)
