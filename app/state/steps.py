"""The worker's side of the state: leases on steps, their stored outputs, and the changes that they make to a record."""

import json
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, cast

from redis import Redis, TimeoutError
from redis.commands.core import Script

from app._languages import DEFAULT_LANGUAGE, Language, stored_language
from app.state.connection import LOST, script
from app.state.record import (
    LANGUAGE_FIELD,
    QUARANTINE,
    WORKED_STEPS,
    Ending,
    Step,
    erased_key,
    photo_key,
    step_key,
    task_key,
    worker_key,
)
from app.state.replicas import NotReplicated

LEASE_SECONDS = 120
"""Above the longest step (a model call of 60 s): for a thread that hangs while its process shows signs of life."""

SIGN_OF_LIFE_SECONDS = 6
"""A process that shows none for so long has lost its leases. Six times the interval at which it shows them."""

SUSPICIOUS_LOSSES = 2
"""A step that so many workers were lost with may be what kills them, or just one of the many that they had in hand.
Such steps start one by one, ``QUARANTINE_SECONDS`` apart, so that a killer hardly ever takes others along."""

QUARANTINE_SECONDS = 0.5

_OUTPUT_PATIENCE_SECONDS = 15
_PAUSE_SECONDS = 0.5
"""For so long, and so far apart, a step's output is offered to a Redis that does not answer: it may have cost a model
call, which would be made again. Redis itself stands still for seconds when its disk does."""

Change = Mapping[str, str | int]
"""Fields of a record and their new values; ``partial_result``, ``result``, ``reward`` and ``error`` are JSON texts."""


class Beginning(StrEnum):
    """What a copy of a step's message finds. The values are the script's answers."""

    BEGUN = "begun"
    """The lease is the caller's."""
    BUSY = "busy"
    """Another copy runs."""
    SUSPECT = "suspect"
    """Workers were lost with this step, and another such step has just started."""
    DONE = "done"
    """The output is stored."""
    FAILED = "failed"
    """The scan has failed for good."""
    GONE = "gone"
    """The record has expired."""


@dataclass(frozen=True, kw_only=True)
class Given:
    """What a step works with: what ``user`` gave, and the outputs of the steps before, as far as there are any.

    The photo (JPEG) is there for the first step alone. If there is no address either, it has expired.
    """

    user: str
    photo: bytes | None = None
    image_url: str | None = None
    user_input: str | None = None
    language: Language = DEFAULT_LANGUAGE
    outputs: Mapping[Step, dict[str, Any]]


@dataclass(frozen=True, kw_only=True)
class Lease:
    """The right to run a step of a scan.

    ``fence`` grows with each lease: who has an older one can store nothing. ``losses`` counts the worker processes that
    ended while they ran the step.
    """

    task_id: str
    step: Step
    fence: int
    losses: int = 0
    given: Given


class StepStore:
    """Steps in Redis, for threads. All calls raise ``redis.RedisError`` when Redis is away or full."""

    def __init__(self, redis: Redis, *, owner: str, ttl_seconds: int) -> None:
        self._redis = redis
        self._owner = owner
        self._ttl_seconds = ttl_seconds
        self._lock = threading.Lock()
        self._running: set[tuple[str, Step]] = set()
        self._begin = redis.register_script(script("begin"))
        self._finish = redis.register_script(script("finish"))
        self._wait = redis.register_script(script("wait"))
        self._fail_scan = redis.register_script(script("fail_scan"))

    @contextmanager
    def lease(self, task_id: str, step: Step, progress: int) -> Iterator[Lease | Beginning]:
        """Takes the step's lease for a ``with`` block and shows the step in the record, or says why not.

        All that the step works with comes along: a step takes two calls of Redis, this one and ``finish``.
        """
        with self._lock:
            runs_here = (task_id, step) in self._running
            self._running.add((task_id, step))
        if runs_here:
            yield Beginning.BUSY
            return
        try:
            yield self._take_lease(task_id, step, progress)
        finally:
            self._running.discard((task_id, step))

    def _take_lease(self, task_id: str, step: Step, progress: int) -> Lease | Beginning:
        before = WORKED_STEPS[: WORKED_STEPS.index(step)]
        answer = self._begin(
            keys=[
                task_key(task_id),
                step_key(task_id, step),
                QUARANTINE,
                "-" if before else photo_key(task_id),
                *(step_key(task_id, one) for one in before),
            ],
            args=[
                self._owner,
                LEASE_SECONDS * 1000,
                self._ttl_seconds,
                step,
                progress,
                SUSPICIOUS_LOSSES,
                int(QUARANTINE_SECONDS * 1000),
            ],
        )
        beginning = Beginning(answer[0].decode())
        if beginning is not Beginning.BEGUN:
            return beginning
        _, fence, losses, texts, photo, *outputs = answer
        user, image_url, user_input, language = (text.decode() if text else None for text in texts)
        given = Given(
            user=user or "",
            photo=photo,
            image_url=image_url,
            user_input=user_input,
            language=stored_language(language),
            outputs={one: json.loads(output) for one, output in zip(before, outputs, strict=True) if output},
        )
        return Lease(task_id=task_id, step=step, fence=int(fence), losses=int(losses), given=given)

    def finish(
        self, lease: Lease, output: Mapping[str, Any], changes: Sequence[Change], *, drops_photo: bool = False
    ) -> Ending:
        """Stores the step's output and makes the changes that come with it, if the lease is still the caller's.

        A Redis that is away for a moment is asked again: the script gives a repeated call the same answer.
        """
        give_up = time.monotonic() + _OUTPUT_PATIENCE_SECONDS
        while True:
            try:
                return self._end(
                    self._finish, lease, _json(output), self._ttl_seconds, _json(changes), "1" if drops_photo else ""
                )
            except (*LOST, TimeoutError, NotReplicated):
                if time.monotonic() > give_up:
                    raise
                time.sleep(_PAUSE_SECONDS)

    def release(self, lease: Lease) -> None:
        """Gives the lease back without an output, for the next try."""
        self._end(self._wait, lease, "", self._ttl_seconds, 0)

    def wait(self, lease: Lease, seconds: float, notice: Mapping[str, str]) -> Ending:
        """Gives the lease back for a try after ``seconds`` and shows ``notice`` until then.

        It is too late if the scan's deadline comes first: ``ttl_seconds`` after it was accepted or opened again.
        """
        return self._end(self._wait, lease, _json(notice), self._ttl_seconds, int(seconds * 1000))

    def fail(self, lease: Lease, error: Mapping[str, str]) -> Ending:
        """Fails the scan, if the lease is still the caller's."""
        return self._end(self._fail_scan, lease, _json(error), self._ttl_seconds)

    def _end(self, run: Script, lease: Lease, *args: str | int) -> Ending:
        keys = [task_key(lease.task_id), step_key(lease.task_id, lease.step), photo_key(lease.task_id)]
        return Ending(run(keys=keys, args=[lease.fence, *args]).decode())

    def output(self, task_id: str, step: Step) -> dict[str, Any] | None:
        """A step's stored output; None when there is none, or none any more."""
        output = cast(bytes | None, self._redis.hget(step_key(task_id, step), "output"))
        return json.loads(output) if output is not None else None

    def is_erased(self, task_id: str) -> bool:
        """Whether the scan was erased with its user."""
        return bool(self._redis.exists(erased_key(task_id)))

    def show_life(self) -> None:
        """Keeps this process' leases valid for another ``SIGN_OF_LIFE_SECONDS``."""
        self._redis.set(worker_key(self._owner), 1, ex=SIGN_OF_LIFE_SECONDS)


class RewardStore:
    """Rewards in the records of scans, for threads. Calls raise ``redis.RedisError`` when Redis is away or full."""

    def __init__(self, redis: Redis, *, ttl_seconds: int) -> None:
        self._redis = redis
        self._ttl_seconds = ttl_seconds
        self._set_reward = redis.register_script(script("set_reward"))

    def language_of(self, task_id: str) -> Language:
        """Returns the scan's language, or the default if its record has expired."""
        return stored_language(self._redis.hget(task_key(task_id), LANGUAGE_FIELD))

    def show(self, task_id: str, reward: Mapping[str, Any]) -> bool:
        """Shows the reward in the scan's record; whether it is news. A record that has expired stays so."""
        return bool(self._set_reward(keys=[task_key(task_id)], args=[_json(reward), self._ttl_seconds]) == b"stored")


def _json(document: object) -> str:
    return json.dumps(document, ensure_ascii=False)
