"""Decides which character a scan has earned, and commits the decision to PostgreSQL before returning it."""

import logging
from dataclasses import dataclass, fields, replace
from datetime import UTC, datetime

from sqlalchemy import Engine, RowMapping, column, exists, or_, select, text, true
from sqlalchemy.exc import InternalError

from app.character.catalogue.snapshot import Snapshot
from app.character.erasure import erase_user, find_last_erasure
from app.db.tables import events, reward_decisions
from app.domain.rewards import Character, Reward, RewardRequest, RewardStatus
from app.events import Event, RewardGranted, ScanCompleted
from app.events.store import EventRecordingQuery, event_type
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
_MADE = _MAKE.columns(*(column(table_column.name) for table_column in reward_decisions.columns)).cte("made")
"""This has no row if a concurrent call decided the same task, or granted the same character, first. The insert waits
for any transaction that might conflict."""

_HAS_HAPPENED = exists().where(or_(event_type == ScanCompleted.type, _MADE.c.status == RewardStatus.GRANTED.value))

_TRIES = 2
"""The second attempt sees the other task's grant."""


@dataclass(frozen=True, kw_only=True)
class Decision:
    """A reward, and whether the task had already been decided."""

    reward: Reward
    is_repeated: bool


class AnotherUsersTask(Exception):
    """The task has been decided for another user."""


def find_earned_character(request: RewardRequest, catalogue: Snapshot) -> Character | None:
    """Returns the scan's character, if the item is recyclable, has a rule and needs no more preparation."""
    seen = request.classification
    if seen.major_category != RECYCLABLE or not seen.middle_category:
        return None
    row = catalogue.match(seen.middle_category) if request.may_earn else None
    if row is None:
        return None
    return Character(code=row.code, name=row.name, type=row.type_label, dialog=row.dialog)


class Decisions:
    """Stores decisions and their events.

    Methods raise ``sqlalchemy.exc.SQLAlchemyError`` if the database is unavailable.
    """

    def __init__(self, database: Engine, bus: EventBus = EventBus.RABBITMQ) -> None:
        self._database = database
        self._deciding = EventRecordingQuery(database, bus, select(_MADE), _HAS_HAPPENED)
        # This event depends on no decision, so its query and its condition are always true.
        self._recording = EventRecordingQuery(database, bus, select(true()), true())

    def decide(self, request: RewardRequest, catalogue: Snapshot) -> Decision:
        """Returns the task's stored decision, or makes and commits one with this catalogue.

        Raises AnotherUsersTask.
        """
        try:
            return self._make_decision(request, catalogue)
        except InternalError:
            # A read-only database can still return an earlier decision.
            if stored := self._read_stored_decision(request):
                return stored
            raise

    def record_scan(self, request: RewardRequest) -> None:
        """Stores a completed scan's event, once. The reward is decided when the event is consumed."""
        self._recording.commit([self._build_scan_completed_event(request, datetime.now(UTC))], {})

    def erase_user(self, user_id: str, last_completed_at: datetime | None = None) -> None:
        """Deletes the user's decisions, events and all rows derived from them."""
        erase_user(self._database, user_id, last_completed_at)

    def can_write(self) -> bool:
        """Whether decisions can be written now: the database answers, has the tables and is not read-only."""
        with self._database.connect() as connection:
            connection.execute(select(events.c.position).limit(0))
            takes_changes = connection.exec_driver_sql("SHOW transaction_read_only").scalar() == "off"
            if not takes_changes:
                # The next check may find the new primary at the same address.
                connection.invalidate()
            return takes_changes

    def _read_stored_decision(self, request: RewardRequest) -> Decision | None:
        with self._database.connect() as connection:
            rows = select(reward_decisions).where(reward_decisions.c.task_id == request.task_id)
            row = connection.execute(rows).mappings().first()
            return None if row is None else _decision_from_row(row, request, is_repeated=True)

    def _make_decision(self, request: RewardRequest, catalogue: Snapshot) -> Decision:
        character = find_earned_character(request, catalogue)
        now = datetime.now(UTC)
        # A worker's clock may be ahead. A grant that predated its scan could also predate an erasure, and be dropped.
        decided_at = max(now, request.completed_at or now)
        values = {
            "task_id": request.task_id,
            "user_id": request.user_id,
            "catalogue_version": catalogue.version,
            "decided_at": decided_at,
            **(dict.fromkeys(_TEXTS) if character is None else vars(character)),
        }
        possible = _build_possible_events(self._build_scan_completed_event(request, now), character, decided_at)
        for _ in range(_TRIES):
            if row := self._deciding.commit(possible, values):
                return self._withdraw_if_dropped(_decision_from_row(row, request, is_repeated=False), request)
            if stored := self._read_stored_decision(request):
                return stored
        raise AssertionError("a decision that grants nothing can conflict only with its own task")

    def _withdraw_if_dropped(self, decision: Decision, request: RewardRequest) -> Decision:
        """Withdraws a grant that PostgreSQL has silently dropped because the scan predates the user's erasure."""
        if decision.reward.status is not RewardStatus.GRANTED or self._read_stored_decision(request):
            return decision
        erased_at = find_last_erasure(self._database, request.user_id)
        if erased_at is not None and erased_at > datetime.now(UTC):
            logger.warning(
                "The reward was dropped because the user's erasure is dated in the future (%s). "
                "To repair it, see docs/how-to/erase-a-user.md.",
                erased_at.isoformat(timespec="seconds"),
            )
        return replace(decision, reward=replace(decision.reward, status=RewardStatus.NONE, character=None))

    def _build_scan_completed_event(self, request: RewardRequest, now: datetime) -> ScanCompleted:
        # A message without a time comes from a release without erasures, so it predates all of them.
        completed_at = request.completed_at or find_last_erasure(self._database, request.user_id) or now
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


def _decision_from_row(row: RowMapping, request: RewardRequest, *, is_repeated: bool) -> Decision:
    if row["user_id"] != request.user_id:
        raise AnotherUsersTask
    texts = {name: row[f"character_{name}"] for name in _TEXTS}
    reward = Reward(
        status=RewardStatus(row["status"]),
        character=Character(**texts) if row["character_code"] is not None else None,
        catalogue_version=row["catalogue_version"],
        decided_at=row["decided_at"],
    )
    return Decision(reward=reward, is_repeated=is_repeated)


def _build_possible_events(completed: ScanCompleted, character: Character | None, now: datetime) -> list[Event]:
    """Returns the events of a new decision, assuming that the user does not own the character yet.

    The scan comes first, because for a once-erased user PostgreSQL accepts a grant only after its scan.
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
