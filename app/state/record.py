"""A scan's record as clients see it, and the Redis keys of a scan."""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, StrEnum
from typing import Any
from urllib.parse import quote

from app.domain.languages import DEFAULT_LANGUAGE, Language, Text
from app.topology import ANSWER, RULE, SCAN_TASKS, VISION

CHANGES_CHANNEL = "task-changes"
"""The scripts publish each change here as ``<task id> <version> <status> <status document as JSON>``."""

OUTBOX = "outbox"
"""The stream of accepted scans that have not been published to the broker yet."""

OUTBOX_FIELD = "task_id"

TRACE_PARENT_FIELD = "traceparent"
"""The field of a record or an outbox entry that holds the trace to continue."""

TRACE_LINK_FIELD = "trace_link"
"""The outbox field of a reopened scan that holds the earlier trace, to which the new one links."""

WEBHOOKS = "webhooks"
"""The stream of webhooks that have not been published yet. The script that ends a scan adds to it."""

CALLBACK_FIELD = "callback_url"
"""The record field with the webhook's URL."""

LANGUAGE_FIELD = "language"
"""The record field with the language of all texts for the user. Earlier releases ignore it, and write Korean."""

QUARANTINE = "quarantine"
"""A short lock, taken by a step that may have crashed workers, so that only one such step starts at a time."""

INTERRUPTED_STEPS = "interrupted-steps"
"""The set of the keys of steps that have a turn. It may include steps that have stopped."""

NEXT_TURN = "next-turn"
"""The creation time of the oldest scan that waits for a turn."""


def task_key(task_id: str) -> str:
    return f"task:{task_id}"


def photo_key(task_id: str) -> str:
    return f"photo:{task_id}"


def step_key(task_id: str, step: str) -> str:
    return f"step:{task_id}:{step}"


def erased_scan_key(task_id: str) -> str:
    """Returns the key that marks an erased or cancelled scan, whose messages may still be in flight."""
    return f"erased:{task_id}"


def idempotency_key(user: str, key: str) -> str:
    # The user is quoted, so that no combination of user and key collides with another user's.
    return f"idempotency:{quote(user, safe='')}:{key}"


def hash_user(user: str) -> str:
    """Returns what stands for the user's id in data that outlives an erasure."""
    return hashlib.sha256(user.encode()).hexdigest()


def user_limit_keys(user: str) -> tuple[str, str]:
    """Returns the keys of the user's possibly open scans (a set) and recent scan times (a list, newest first).

    These keys survive an erasure, which would otherwise reset the daily limit.
    """
    user_hash = hash_user(user)
    return f"open-scans:{user_hash}", f"day-scans:{user_hash}"


def user_webhooks_key(user_hash: str) -> str:
    """Returns the key of the hash with the user's encryption key for webhooks, and the mark of an erasure."""
    return f"user-webhooks:{user_hash}"


def last_completion_key(user: str) -> str:
    """Returns the key with the latest completion time of the user's erased scans."""
    return f"last-completion:{hash_user(user)}"


def worker_heartbeat_key(owner: str) -> str:
    """Returns a worker's heartbeat key. The worker's leases are void once it expires."""
    return f"worker:{owner}"


class Status(StrEnum):
    QUEUED = "queued"
    PROCESSING = "processing"
    COMPLETED = "completed"
    FAILED = "failed"


FINAL = frozenset({Status.COMPLETED, Status.FAILED})


class Step(StrEnum):
    """The built-in stages of a scan. The values appear in the API, as do the names of added steps."""

    PENDING = "pending"
    VISION = "scan"
    RULE = "analyze"
    ANSWER = "answer"
    COMPLETE = "complete"


_BUILT_IN_STEPS = {VISION.queue: Step.VISION, RULE.queue: Step.RULE, ANSWER.queue: Step.ANSWER}


def step_name(queue: str) -> str:
    """Returns the name under which a queue's step appears in the API, such as ``check`` for ``scan.check``."""
    return _BUILT_IN_STEPS.get(queue) or queue.removeprefix("scan.")


STEP_OF_QUEUE = {task.queue: step_name(task.queue) for task in SCAN_TASKS}
"""The step that each queue's messages ask for."""

WORKER_STEPS = tuple(STEP_OF_QUEUE.values())
"""The steps that workers run and whose outputs are stored."""

STAGES = (Step.PENDING, *WORKER_STEPS, Step.COMPLETE)
"""All stages that this release knows, in order."""
if len(set(STAGES)) < len(STAGES):
    raise ValueError(f"Two stages of a scan have the same name: {', '.join(STAGES)}. Rename one in app/topology.py.")


def list_later_stages(step: str) -> tuple[str, ...]:
    # Of a newer release's step, we know only that it precedes the answer.
    return STAGES[STAGES.index(step) + 1 :] if step in STAGES else (Step.ANSWER,)


class FinishResult(StrEnum):
    """The result of storing a step's output or failure, or of handling a dead letter. The scripts return these."""

    STORED = "stored"
    FAILED = "failed"
    FINAL = "final"
    """The scan had ended before."""
    GONE = "gone"
    """Its record has expired."""
    LOST = "lost"
    """Another copy of the message has taken the step, or Redis has lost the lease."""
    LATE = "late"
    """The wait would end after the scan's deadline."""
    BUSY = "busy"
    """Another copy of the dead letter is running the step, so its outcome has to be awaited."""
    PASSED = "passed"
    """Another copy of the dead letter has advanced the scan."""


class Reason(StrEnum):
    """Why a scan failed. The values appear as ``error.code``."""

    MODEL_UNAVAILABLE = "model_unavailable"
    MODEL_REJECTED = "model_rejected"
    MODEL_INTERRUPTED = "model_interrupted"
    """The model's server failed during several calls of one step. The photo may or may not be the cause."""
    INPUT_EXPIRED = "input_expired"
    WAITED_TOO_LONG = "waited_too_long"
    """No worker took the message within the queue's TTL, or the scan's own."""
    UNDELIVERABLE = "undeliverable"
    """Its message could not be read, was delivered or lost too often, or found no queue."""
    WORKERS_LOST = "workers_lost"
    """Several workers died while running a step of this scan."""
    INTERNAL = "internal_error"
    ERASED = "erased"
    """The user was erased. Only event streams that are open at that time report this."""
    CANCELLED = "cancelled"
    """An operator has cancelled the scan."""


_MESSAGES = {
    Reason.MODEL_UNAVAILABLE: Text(
        "지금은 답을 드릴 수 없어요. 잠시 뒤에 다시 시도해 주세요.",
        "No answer is available right now. Try again in a moment.",
    ),
    Reason.MODEL_REJECTED: Text(
        "이 사진은 분석할 수 없어요. 다른 사진으로 시도해 주세요.", "This photo cannot be analyzed. Try another photo."
    ),
    Reason.INPUT_EXPIRED: Text(
        "사진의 보관 시간이 지났어요. 사진을 다시 올려 주세요.", "The photo has expired. Upload it again."
    ),
    Reason.WAITED_TOO_LONG: Text(
        "차례가 너무 오래 오지 않았어요. 다시 시도해 주세요.", "The photo waited too long in the queue. Try again."
    ),
    Reason.UNDELIVERABLE: Text(
        "요청을 전달하지 못했어요. 다시 시도해 주세요.", "The request could not be delivered. Try again."
    ),
    Reason.WORKERS_LOST: Text(
        "이 사진은 처리할 수 없어요. 다른 사진으로 시도해 주세요.", "This photo cannot be processed. Try another photo."
    ),
    Reason.MODEL_INTERRUPTED: Text(
        "분석이 여러 번 중단됐어요. 잠시 뒤에 다시 시도하고, 그래도 안 되면 다른 사진을 올려 주세요.",
        "The analysis was interrupted several times. Try again in a moment, or try another photo if that fails too.",
    ),
    Reason.CANCELLED: Text("운영자가 이 분석을 취소했어요.", "The operator has cancelled this scan."),
    Reason.ERASED: Text("내 기록을 지워서 이 분석도 멈췄어요.", "This scan was stopped because you erased your data."),
    Reason.INTERNAL: Text(
        "처리하는 중에 문제가 생겼어요. 다시 시도해 주세요.",
        "Something went wrong while the photo was processed. Try again.",
    ),
}


class WaitCause(Enum):
    """Why a scan waits for the model. The values are the messages for its user."""

    BUSY = Text(
        "지금은 바로 답을 드릴 수 없어 기다리고 있어요. 가능해지면 자동으로 이어서 분석할게요.",
        "The model is busy. The scan will continue automatically.",
    )
    UNREACHABLE = Text(
        "모델에 연결할 수 없어 기다리고 있어요. 연결되면 자동으로 이어서 분석할게요.",
        "The model cannot be reached. The scan will continue when it is back.",
    )
    MISCONFIGURED = Text(
        "모델 설정에 문제가 있어요. 운영자가 설정을 고치면 자동으로 이어서 분석할게요.",
        "The model is not set up correctly. The scan will continue when the operator has fixed it.",
    )


def encode_error_field(reason: Reason, language: Language = DEFAULT_LANGUAGE) -> dict[str, str]:
    """Returns the status field ``error``."""
    return {"code": reason, "message": _MESSAGES[reason].to(language)}


def encode_waiting_notice(language: Language, cause: WaitCause) -> dict[str, str]:
    """Returns the status field ``waiting``, for a scan that waits for the model."""
    return {"code": Reason.MODEL_UNAVAILABLE, "message": cause.value.to(language)}


def translate_message(field: dict[str, str] | None, language: Language) -> dict[str, str] | None:
    """Returns the status field ``error`` or ``waiting`` in a language. Another release's wording stays."""
    for text in (*_MESSAGES.values(), *(cause.value for cause in WaitCause)):
        if field and field.get("message") in text:
            return field | {"message": text.to(language)}
    return field


REWARD_PENDING = {"status": "pending"}
"""The answer is delivered before its reward is decided."""


@dataclass(frozen=True, kw_only=True)
class Record:
    """A scan as stored in Redis. ``version`` counts its changes. ``progress`` is in percent and never decreases."""

    task_id: str
    version: int
    status: Status
    step: str
    """During an update, this may be a step that only a newer release knows."""
    progress: int
    partial_result: Any = None
    result: Any = None
    error: Any = None
    waiting: Any = None

    @property
    def is_final(self) -> bool:
        return self.status in FINAL

    @property
    def is_settled(self) -> bool:
        """Whether it has ended, and its reward is decided as well."""
        return self.is_final and (self.result or {}).get("reward") != REWARD_PENDING


def read_record(fields: Mapping[bytes, bytes]) -> Record:
    """Parses the Redis hash of a scan."""
    return Record(
        task_id=fields[b"id"].decode(),
        version=int(fields[b"version"]),
        status=Status(fields[b"status"].decode()),
        step=fields[b"step"].decode(),
        progress=int(fields[b"progress"]),
        partial_result=json.loads(fields.get(b"partial_result", b"null")),
        result=_result_with_reward(fields),
        error=json.loads(fields.get(b"error", b"null")),
        waiting=json.loads(fields.get(b"waiting", b"null")),
    )


def _result_with_reward(fields: Mapping[bytes, bytes]) -> Any:
    """Returns the result with its reward, which is stored separately because it is decided later."""
    result = json.loads(fields.get(b"result", b"null"))
    if result is None or b"reward" not in fields:
        return result
    return {**result, "reward": json.loads(fields[b"reward"])}
