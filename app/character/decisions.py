"""Decides which character a scan has earned, and keeps each decision in PostgreSQL before anybody hears of it."""

import logging
from dataclasses import dataclass, fields, replace
from datetime import UTC, datetime

from sqlalchemy import Engine, RowMapping, column, exists, or_, select, text, true
from sqlalchemy.exc import InternalError

from app.character.catalogue.snapshot import Snapshot
from app.character.erasure import erase_user, last_erasure
from app.character.rewards import Character, Reward, RewardRequest, RewardStatus
from app.db.tables import events, reward_decisions
from app.events import Event, RewardGranted, ScanCompleted
from app.events.store import Recording, event_type
from app.rules import RECYCLABLE
from app.settings import EventBus
from app.tracing.spans import current_traceparent

logger = logging.getLogger(__name__)

_COLUMNS = ", ".join(column.name for column in reward_decisions.columns)

_MAKE = text(f"""
    INSERT INTO reward_decisions ({_COLUMNS})
    SELECT CAST(:task_id AS uuid), :user_id,
        CASE
            WHEN CAST(:code AS text) IS NULL THEN 'none'
            WHEN EXISTS (
                SELECT FROM reward_decisions WHERE user_id = :user_id AND character_code = :code AND status = 'granted'
            ) OR EXISTS (
                -- Perhaps from before there were decisions. This task's own is of a decision that a failover has lost.
                SELECT FROM character_ownerships
                WHERE user_id = :user_id AND character_code = :code AND task_id IS DISTINCT FROM CAST(:task_id AS uuid)
            ) THEN 'owned'
            ELSE 'granted'
        END,
        :code, :name, :type, :dialog, :catalogue_version, :decided_at
    ON CONFLICT DO NOTHING
    RETURNING {_COLUMNS}
""")
_MADE = _MAKE.columns(*(column(one.name) for one in reward_decisions.columns)).cte("made")
"""Has no row if somebody was quicker: with this task, or with another that has earned the same character. It waits
for a transaction that may be."""

_HAS_HAPPENED = exists().where(or_(event_type == ScanCompleted.type, _MADE.c.status == RewardStatus.GRANTED.value))

_TRIES = 2
"""The second one sees another task's grant."""


@dataclass(frozen=True, kw_only=True)
class Decision:
    """The answer to a request; ``is_repeated`` when the task had been decided before."""

    reward: Reward
    is_repeated: bool


class AnotherUsersTask(Exception):
    """The task has been decided for another user."""


def earned(request: RewardRequest, catalogue: Snapshot) -> Character | None:
    """The character that such a scan is worth: of recyclable waste with rules, to which nothing is left to be done."""
    seen = request.classification
    if seen.major_category != RECYCLABLE or not seen.middle_category:
        return None
    row = catalogue.match(seen.middle_category) if request.may_earn else None
    if row is None:
        return None
    return Character(code=row.code, name=row.name, type=row.type_label, dialog=row.dialog)


class Decisions:
    """The decisions that have been made, and their events.

    Raises ``sqlalchemy.exc.SQLAlchemyError`` when the database is away.
    """

    def __init__(self, database: Engine, bus: EventBus = EventBus.RABBITMQ) -> None:
        self._database = database
        self._deciding = Recording(database, bus, select(_MADE), _HAS_HAPPENED)
        # For an event that depends on no decision: there is nothing to ask, and it has always happened.
        self._recording = Recording(database, bus, select(true()), true())

    def decide(self, request: RewardRequest, catalogue: Snapshot) -> Decision:
        """The kept decision on this task; the first time, it is made by this catalogue and committed.

        Raises AnotherUsersTask.
        """
        try:
            return self._decided(request, catalogue)
        except InternalError:
            # A database that takes no changes still tells what was decided.
            if kept := self._kept(request):
                return kept
            raise

    def record_scan(self, request: RewardRequest) -> None:
        """Keeps the event of a completed scan, once. Its reward is decided when the event comes back."""
        self._recording.commit([self._completed(request, datetime.now(UTC))], {})

    def erase(self, user_id: str) -> None:
        """Deletes the user's decisions and events, and all that was made of them."""
        erase_user(self._database, user_id)

    def check(self) -> bool:
        """Whether decisions can be written now: the database answers, has the tables and is not read-only."""
        with self._database.connect() as connection:
            connection.execute(select(events.c.position).limit(0))
            takes_changes = connection.exec_driver_sql("SHOW transaction_read_only").scalar() == "off"
            if not takes_changes:
                # The next check may find the new primary at the same address.
                connection.invalidate()
            return takes_changes

    def _kept(self, request: RewardRequest) -> Decision | None:
        with self._database.connect() as connection:
            rows = select(reward_decisions).where(reward_decisions.c.task_id == request.task_id)
            found = connection.execute(rows).mappings().first()
            return None if found is None else _read(found, request, is_repeated=True)

    def _decided(self, request: RewardRequest, catalogue: Snapshot) -> Decision:
        character, now = earned(request, catalogue), datetime.now(UTC)
        values = {
            "task_id": request.task_id,
            "user_id": request.user_id,
            "catalogue_version": catalogue.version,
            "decided_at": now,
            **(dict.fromkeys(_TEXTS) if character is None else vars(character)),
        }
        possible = _possible_events(self._completed(request, now), character, now)
        for _ in range(_TRIES):
            if made := self._deciding.commit(possible, values):
                return self._unless_dropped(_read(made, request, is_repeated=False), request)
            if kept := self._kept(request):
                return kept
        raise AssertionError("nothing but its own task can stand in the way of a decision that grants nothing")

    def _unless_dropped(self, made: Decision, request: RewardRequest) -> Decision:
        """Withdraws a grant that PostgreSQL has silently dropped because the scan predates the user's erasure."""
        if made.reward.status is not RewardStatus.GRANTED or self._kept(request):
            return made
        erased_at = last_erasure(self._database, request.user_id)
        if erased_at is not None and erased_at > datetime.now(UTC):
            logger.warning(
                "The reward was dropped because the user's erasure is dated in the future (%s). "
                "Correct the clocks, then erase the user again.",
                erased_at.isoformat(timespec="seconds"),
            )
        return replace(made, reward=replace(made.reward, status=RewardStatus.NONE, character=None))

    def _completed(self, request: RewardRequest, now: datetime) -> ScanCompleted:
        # A message that does not say its time is of a release without erasures, and so older than any of them.
        completed_at = request.completed_at or last_erasure(self._database, request.user_id) or now
        return ScanCompleted(
            user_id=request.user_id,
            task_id=request.task_id,
            classification=request.classification,
            has_rules=request.has_rules,
            insufficient=request.insufficient,
            completed_at=completed_at,
            traceparent=current_traceparent(),
        )


_TEXTS = tuple(field.name for field in fields(Character))


def _read(found: RowMapping, request: RewardRequest, *, is_repeated: bool) -> Decision:
    if found["user_id"] != request.user_id:
        raise AnotherUsersTask
    texts = {name: found[f"character_{name}"] for name in _TEXTS}
    reward = Reward(
        status=RewardStatus(found["status"]),
        character=Character(**texts) if found["character_code"] is not None else None,
        catalogue_version=found["catalogue_version"],
        decided_at=found["decided_at"],
    )
    return Decision(reward=reward, is_repeated=is_repeated)


def _possible_events(completed: ScanCompleted, character: Character | None, now: datetime) -> list[Event]:
    """What a new decision tells of, if the user does not own the character yet.

    The scan comes first: of a user who was once erased, PostgreSQL takes a grant only after its scan.
    """
    if character is None:
        return [completed]
    granted = RewardGranted(
        user_id=completed.user_id,
        task_id=completed.task_id,
        character=character,
        granted_at=now,
        traceparent=completed.traceparent,
    )
    return [completed, granted]
